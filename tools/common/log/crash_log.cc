#include "tools/common/log/crash_log.h"

#include <cassert>
#include <chrono>
#include <cstring>
#include <fstream>

#include "tools/common/cli/time_input.h"
#include "tools/common/os/durable_files.h"

namespace kvfs::tools {
namespace {

constexpr int64_t kCrashKeptMillis = 86'400'000;
constexpr size_t kMostCrashes = 100;

// The file has one line for each crash: its time and its signal.
std::string CrashLogPath(const std::string& data_directory) {
  return data_directory + "/kvfs.crashes";
}

int64_t CrashClockMillis() {
  const auto now = std::chrono::system_clock::now().time_since_epoch();
  return std::chrono::duration_cast<std::chrono::milliseconds>(now).count();
}

}  // namespace

std::vector<Crash> RecentCrashes(const std::string& data_directory) {
  const int64_t now = CrashClockMillis();
  std::vector<Crash> crashes;
  std::ifstream in(CrashLogPath(data_directory));
  for (Crash crash; in >> crash.time_millis >> crash.signal;) {
    // The upper bound keeps a crash under a wrong clock from staying for years.
    if (crash.time_millis > now - kCrashKeptMillis && crash.time_millis < now + kCrashKeptMillis) {
      crashes.push_back(crash);
    }
  }
  return crashes;
}

std::string CrashesText(const std::vector<Crash>& crashes) {
  assert(!crashes.empty());
  const Crash& last = crashes.back();
  return "The daemon crashed " +
         (crashes.size() == 1 ? "" : std::to_string(crashes.size()) + " times, last ") + "at " +
         FormatLocalTime(last.time_millis * 1000) + " (signal " + std::to_string(last.signal) +
         ", " + strsignal(last.signal) + ").";
}

Status RecordCrash(const std::string& data_directory, int signal) {
  std::vector<Crash> crashes = RecentCrashes(data_directory);
  if (crashes.size() >= kMostCrashes) {
    crashes.erase(crashes.begin());
  }
  crashes.push_back({.time_millis = CrashClockMillis(), .signal = signal});
  std::string text;
  for (const Crash& crash : crashes) {
    text += std::to_string(crash.time_millis) + " " + std::to_string(crash.signal) + "\n";
  }
  return ReplaceFile(CrashLogPath(data_directory), text, 0600);
}

}  // namespace kvfs::tools
