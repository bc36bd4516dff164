// How a line of the log is written: as text for people, or as one JSON object for programs
// (doc/reference/json.md lists its fields).
#pragma once

#include <spdlog/formatter.h>

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

#include "kvcore/base/status.h"

namespace kvfs::tools {

enum class LogFormat : uint8_t { kText, kJson };

// "text" or "json". kInvalidArgument.
Result<LogFormat> ParseLogFormat(std::string_view text);
const char* LogFormatName(LogFormat format);

using LogFields = std::vector<std::pair<const char*, std::variant<uint64_t, std::string>>>;

// The fields of what this thread logs while it lives; borrowed.
class LogFieldScope {
 public:
  explicit LogFieldScope(const LogFields* fields);
  LogFieldScope(const LogFieldScope&) = delete;
  LogFieldScope& operator=(const LogFieldScope&) = delete;
  ~LogFieldScope();
};

// Formats what the calling thread logs.
std::unique_ptr<spdlog::formatter> MakeLogFormatter(LogFormat format);

// As logs and kvfs-admin show the number of a request: 16 hexadecimal digits.
std::string FormatRequest(uint64_t request);

}  // namespace kvfs::tools
