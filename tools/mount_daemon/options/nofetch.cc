#include "tools/mount_daemon/options/nofetch.h"

#include <fnmatch.h>

#include <algorithm>
#include <filesystem>

#include "fs/fuse/caller/proc_file.h"

namespace kvfs::tools {
namespace {

// Returns the name of the thread's process, which for a script is that of the script. A thread may
// have a name of its own.
std::string ProcessNameOf(int32_t tid) {
  constexpr std::string_view kLabel = "\nTgid:\t";
  const std::string status = fs::ReadProcFile(tid, "status");
  const size_t at = status.find(kLabel);
  if (at == std::string::npos) {
    return "";
  }
  const auto process = fs::LeadingNumber(std::string_view(status).substr(at + kLabel.size()), 10);
  const std::string line = fs::ReadProcFile(process.value_or(tid), "comm");
  return line.substr(0, line.rfind('\n'));
}

// Reading cmdline instead could wait for a page fault of the process on this very mount.
std::string ExecutableNameOf(int32_t tid) {
  constexpr std::string_view kReplaced = " (deleted)";
  std::error_code error;  // leaves the name empty
  const std::string name =
      std::filesystem::read_symlink("/proc/" + std::to_string(tid) + "/exe", error).filename();
  return name.ends_with(kReplaced) ? name.substr(0, name.size() - kReplaced.size()) : name;
}

}  // namespace

std::vector<std::string> DefaultNofetch() {
  return {"*thumbnail*",   "tumblerd",    "tracker-extract*", "tracker-miner-*",
          "localsearch-*", "baloo_file*", "recollindex"};
}

Result<std::vector<std::string>> ParseNofetch(std::string_view list) {
  std::vector<std::string> patterns;
  while (!list.empty()) {
    const std::string_view name = list.substr(0, list.find_first_of(":,"));
    list.remove_prefix(std::min(name.size() + 1, list.size()));
    if (name.contains('/')) {
      return Status::InvalidArgument("nofetch= takes names of programs, not the path '" +
                                     std::string(name) + "'; leave out the directory");
    }
    if (name == "default") {
      std::ranges::move(DefaultNofetch(), std::back_inserter(patterns));
    } else if (!name.empty() && name != "none") {
      patterns.emplace_back(name);
    }
  }
  return patterns;
}

std::string FormatNofetch(const std::vector<std::string>& patterns) {
  std::string list;
  for (const std::string& pattern : patterns) {
    list += (list.empty() ? "" : ":") + pattern;
  }
  return list.empty() ? "none" : list;
}

bool IsListedProgram(const std::vector<std::string>& patterns, int32_t tid) {
  constexpr size_t kMaxProcessName = 15;  // the kernel cuts off the rest
  if (patterns.empty()) {
    return false;
  }
  const std::string process = ProcessNameOf(tid);
  const std::string executable = ExecutableNameOf(tid);
  const auto matches = [](const std::string& pattern, const std::string& name) {
    return !name.empty() && fnmatch(pattern.c_str(), name.c_str(), 0) == 0;
  };
  return std::ranges::any_of(patterns, [&](const std::string& pattern) {
    return matches(pattern, executable) || matches(pattern, process) ||
           (process.size() == kMaxProcessName && pattern.starts_with(process));
  });
}

}  // namespace kvfs::tools
