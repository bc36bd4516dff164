#include "tools/common/log/log.h"

#include <execinfo.h>
#include <fcntl.h>
#include <signal.h>
#include <spdlog/sinks/rotating_file_sink.h>
#include <spdlog/sinks/stdout_sinks.h>
#include <spdlog/spdlog.h>
#include <syslog.h>
#include <unistd.h>

#include <array>
#include <memory>

#include "tools/common/cli/printable.h"

namespace kvfs::tools {
namespace {

constexpr size_t kLogBytes = 4u << 20;
constexpr size_t kOldLogs = 3;

void TraceAndDie(int signal_number) {
  // backtrace_symbols_fd does not allocate; backtrace was called once before, so its library is
  // loaded.
  constexpr std::string_view kWords = "kvfs: killed by a fatal signal; stack trace:\n";
  [[maybe_unused]] ssize_t written = write(STDERR_FILENO, kWords.data(), kWords.size());
  std::array<void*, 64> frames{};
  const int count = backtrace(frames.data(), static_cast<int>(frames.size()));
  backtrace_symbols_fd(frames.data(), count, STDERR_FILENO);
  raise(signal_number);  // SA_RESETHAND: the default action now
}

}  // namespace

Status LogToFile(const std::string& path, LogFormat format) {
  try {
    auto sink = std::make_shared<spdlog::sinks::rotating_file_sink_mt>(path, kLogBytes, kOldLogs);
    auto logger = std::make_shared<spdlog::logger>("kvfs", std::move(sink));
    logger->flush_on(spdlog::level::info);
    logger->set_formatter(MakeLogFormatter(format));
    spdlog::set_default_logger(std::move(logger));
  } catch (const spdlog::spdlog_ex& error) {
    return Status::IoError("cannot open the log file " + path + ": " + error.what());
  }
  return Status::Ok();
}

void RedirectStderr(const std::string& path) {
  const int fd = open(path.c_str(), O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0600);
  if (fd >= 0) {
    dup2(fd, STDERR_FILENO);
    close(fd);
  }
}

void LogToStderr(LogFormat format) {
  auto sink = std::make_shared<spdlog::sinks::stderr_sink_mt>();
  auto logger = std::make_shared<spdlog::logger>("kvfs", std::move(sink));
  logger->set_formatter(MakeLogFormatter(format));
  spdlog::set_default_logger(std::move(logger));
}

void LogWith(spdlog::level::level_enum level, const std::string& text, const LogFields& fields) {
  const LogFieldScope scope(&fields);
  spdlog::log(level, "{}", text);
}

void AppendLogLine(const std::string& path, LogFormat format, const std::string& text) {
  const int fd = open(path.c_str(), O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0600);
  if (fd < 0) {  // the disk may be the very reason for what is to be said
    syslog(LOG_DAEMON | LOG_ERR, "kvfs: %s", Printable(text).c_str());
    return;
  }
  spdlog::memory_buf_t line;
  MakeLogFormatter(format)->format(spdlog::details::log_msg("kvfs", spdlog::level::warn, text),
                                   line);
  [[maybe_unused]] ssize_t written = write(fd, line.data(), line.size());
  close(fd);
}

void InstallCrashTrace() {
  std::array<void*, 1> frame{};
  backtrace(frame.data(), 1);
  struct sigaction action {};
  action.sa_handler = TraceAndDie;
  action.sa_flags = SA_RESETHAND | SA_NODEFER;
  for (int number : {SIGSEGV, SIGABRT, SIGBUS, SIGFPE, SIGILL}) {
    sigaction(number, &action, nullptr);
  }
}

}  // namespace kvfs::tools
