// Logging of the daemon, through spdlog's default logger. Lines are written by the thread that logs
// them, so each says by itself which request that thread works for (env::RequestScope).
#pragma once

#include <spdlog/common.h>

#include <string>

#include "kvcore/base/status.h"
#include "tools/common/log/log_format.h"

namespace kvfs::tools {

// To a file that is rotated at 4 MiB, three old ones kept.
Status LogToFile(const std::string& path, LogFormat format);
// Standard error goes to the end of that file from now on, so that the last words of a crash are
// found.
void RedirectStderr(const std::string& path);
// To stderr.
void LogToStderr(LogFormat format);

// A line whose words programs can have one by one: `fields` are told in JSON only, so `text` says
// the same.
void LogWith(spdlog::level::level_enum level, const std::string& text, const LogFields& fields);

// Appends one line, a warning, without the logger, for a process that does not own the file. To the
// system's log if the file cannot be opened.
void AppendLogLine(const std::string& path, LogFormat format, const std::string& text);

// On SIGSEGV, SIGABRT and their like: the stack to stderr, then the default action.
void InstallCrashTrace();

}  // namespace kvfs::tools
