#include "tools/observe/process_admin.h"

#include <spdlog/spdlog.h>
#include <sys/resource.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <filesystem>
#include <fstream>
#include <string_view>

#include "tools/common/cli/version.h"

namespace kvfs::tools {
namespace {

struct LevelName {
  spdlog::level::level_enum level;
  std::string_view name;
};
constexpr std::array kLevels = std::to_array<LevelName>({{spdlog::level::err, "error"},
                                                         {spdlog::level::warn, "warning"},
                                                         {spdlog::level::info, "info"},
                                                         {spdlog::level::debug, "debug"}});

double ResidentBytes() {
  std::ifstream in("/proc/self/statm");
  uint64_t total = 0, resident = 0;
  in >> total >> resident;
  return static_cast<double>(resident) * static_cast<double>(sysconf(_SC_PAGESIZE));
}

double OpenFiles() {
  std::error_code error;
  double count = 0;
  for (auto at = std::filesystem::directory_iterator("/proc/self/fd", error);
       !error && at != std::filesystem::directory_iterator(); at.increment(error)) {
    ++count;
  }
  return count;
}

double Seconds(const timeval& time) {
  return static_cast<double>(time.tv_sec) + static_cast<double>(time.tv_usec) / 1e6;
}

std::string GetLevel() {
  for (const auto& [level, name] : kLevels) {
    if (level == spdlog::get_level()) {
      return std::string(name);
    }
  }
  return "";
}

Status SetLevel(const std::string& wanted) {
  for (const auto& [level, name] : kLevels) {
    if (name == wanted) {
      spdlog::info("log level set to {}", wanted);
      spdlog::set_level(level);
      return Status::Ok();
    }
  }
  return Status::InvalidArgument("'" + wanted +
                                 "' is not a log level; use error, warning, info or debug");
}

}  // namespace

ProcessAdmin::ProcessAdmin(std::string program, Options options)
    : program_(std::move(program)), options_(std::move(options)) {
  AddSetting({.name = "log_level", .get = GetLevel, .set = SetLevel});
}

Status ProcessAdmin::Set(const std::string& name, const std::string& value) {
  std::string names;
  for (const Setting& setting : settings_) {
    if (setting.name == name) {
      KVFS_RETURN_IF_ERROR(setting.set(value));
      spdlog::info("{} set to {}", name, setting.get());
      return Status::Ok();
    }
    names += (names.empty() ? "" : ", ") + setting.name;
  }
  for (const auto& option : options_) {
    if (option.first == name) {
      return Status::InvalidArgument(name + " cannot be changed while " + program_ +
                                     " is running; restart it with the new value");
    }
  }
  return Status::NotFound("unknown option '" + name + "'; the options that can be set are " +
                          names);
}

void ProcessAdmin::RegisterWith(ops::AdminService* service) {
  service->Register(ops::AdminCommand::kConfig, this);
  service->Register(ops::AdminCommand::kLogLevel, this);
  service->RegisterMetrics(this);
}

Task<ops::AdminResponse> ProcessAdmin::Handle(ops::AdminRequest request) {
  ops::AdminResponse response;
  if (request.has_log_level()) {
    const std::string& wanted = request.log_level().level();
    const Status set = wanted.empty() ? Status::Ok() : SetLevel(wanted);
    if (!set.ok()) {
      co_return ops::ErrorResponse(set);
    }
    response.mutable_log_level()->set_level(GetLevel());
    co_return response;
  }
  if (!request.config().name().empty()) {
    const Status set = Set(request.config().name(), request.config().value());
    if (!set.ok()) {
      co_return ops::ErrorResponse(set);
    }
  }
  for (const Setting& setting : settings_) {
    admin::ConfigOption* const option = response.mutable_config()->add_options();
    option->set_name(setting.name);
    option->set_value(setting.get());
    option->set_can_be_set(true);
  }
  for (const auto& [name, value] : options_) {
    if (std::ranges::contains(settings_, name, &Setting::name)) {
      continue;  // that is only its value at the start
    }
    admin::ConfigOption* const option = response.mutable_config()->add_options();
    option->set_name(name);
    option->set_value(value);
  }
  co_return response;
}

void ProcessAdmin::AddMetrics(ops::MetricList* list) {
  list->Gauge("kvfs_build_info", "Always 1; the labels give the program and its version.", 1,
              {{"program", program_}, {"version", kVersion}});
  list->Gauge("kvfs_uptime_seconds", "Seconds since the process started.",
              std::chrono::duration<double>(std::chrono::steady_clock::now() - started_).count());
  list->Gauge("process_resident_memory_bytes", "Resident memory of the process.", ResidentBytes());
  list->Gauge("process_open_fds", "Open file descriptors.", OpenFiles());
  rusage usage{};
  getrusage(RUSAGE_SELF, &usage);
  list->Counter("process_cpu_seconds_total", "User and system CPU time in seconds.",
                Seconds(usage.ru_utime) + Seconds(usage.ru_stime));
}

}  // namespace kvfs::tools
