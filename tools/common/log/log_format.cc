#include "tools/common/log/log_format.h"

#include <spdlog/pattern_formatter.h>
#include <unistd.h>

#include <array>
#include <cassert>
#include <chrono>
#include <cstdio>
#include <ctime>
#include <nlohmann/json.hpp>

#include "kvcore/env/request_scope.h"
#include "tools/common/cli/printable.h"
#include "tools/common/cli/time_input.h"

namespace kvfs::tools {
namespace {

thread_local const LogFields* fields_of_line = nullptr;

// The message, escaped so that a file name cannot forge a log line or act on a terminal.
class MessageFlag final : public spdlog::custom_flag_formatter {
 public:
  void format(const spdlog::details::log_msg& line, const std::tm& /*time*/,
              spdlog::memory_buf_t& out) override {
    const std::string text = Printable({line.payload.data(), line.payload.size()});
    out.append(text.data(), text.data() + text.size());
  }
  std::unique_ptr<custom_flag_formatter> clone() const override {
    return std::make_unique<MessageFlag>();
  }
};

// Behind the words of a line, where it is about a request.
class RequestFlag final : public spdlog::custom_flag_formatter {
 public:
  void format(const spdlog::details::log_msg&, const std::tm&, spdlog::memory_buf_t& out) override {
    if (const uint64_t request = env::RequestScope::Current(); request != 0) {
      const std::string text = " [request " + FormatRequest(request) + "]";
      out.append(text.data(), text.data() + text.size());
    }
  }
  std::unique_ptr<custom_flag_formatter> clone() const override {
    return std::make_unique<RequestFlag>();
  }
};

// 2026-01-31T12:00:00.000001Z
std::string UtcTime(spdlog::log_clock::time_point time) {
  const auto micros =
      std::chrono::duration_cast<std::chrono::microseconds>(time.time_since_epoch()).count();
  std::array<char, 16> fraction{};
  std::snprintf(fraction.data(), fraction.size(), ".%06dZ", static_cast<int>(micros % 1'000'000));
  return FormatUtc("%FT%T", micros) + fraction.data();
}

class JsonFormatter final : public spdlog::formatter {
 public:
  void format(const spdlog::details::log_msg& line, spdlog::memory_buf_t& out) override {
    const auto level = spdlog::level::to_string_view(line.level);
    nlohmann::ordered_json object{
        {"time", UtcTime(line.time)},
        {"level", std::string(level.data(), level.size())},
        {"pid", getpid()},
        {"message", std::string(line.payload.data(), line.payload.size())}};
    if (const uint64_t request = env::RequestScope::Current(); request != 0) {
      object["request"] = FormatRequest(request);
    }
    if (fields_of_line != nullptr) {
      for (const auto& [name, value] : *fields_of_line) {
        std::visit([&, key = name](const auto& one) { object[key] = one; }, value);
      }
    }
    // Names of files are any bytes.
    const std::string text =
        object.dump(-1, ' ', false, nlohmann::ordered_json::error_handler_t::replace) + "\n";
    out.append(text.data(), text.data() + text.size());
  }
  std::unique_ptr<formatter> clone() const override { return std::make_unique<JsonFormatter>(); }
};

}  // namespace

Result<LogFormat> ParseLogFormat(std::string_view text) {
  for (const LogFormat format : {LogFormat::kText, LogFormat::kJson}) {
    if (text == LogFormatName(format)) {
      return format;
    }
  }
  return Status::InvalidArgument("'" + std::string(text) +
                                 "' is not a log format; use text or json");
}

const char* LogFormatName(LogFormat format) { return format == LogFormat::kJson ? "json" : "text"; }

LogFieldScope::LogFieldScope(const LogFields* fields) {
  assert(fields_of_line == nullptr);
  fields_of_line = fields;
}
LogFieldScope::~LogFieldScope() { fields_of_line = nullptr; }

std::unique_ptr<spdlog::formatter> MakeLogFormatter(LogFormat format) {
  if (format == LogFormat::kJson) {
    return std::make_unique<JsonFormatter>();
  }
  auto text = std::make_unique<spdlog::pattern_formatter>();
  text->add_flag<MessageFlag>('v').add_flag<RequestFlag>('*');
  text->set_pattern("%Y-%m-%d %H:%M:%S.%e [%P] %l: %v%*");
  return text;
}

std::string FormatRequest(uint64_t request) {
  std::array<char, 17> digits{};
  std::snprintf(digits.data(), digits.size(), "%016llx", static_cast<unsigned long long>(request));
  return digits.data();
}

}  // namespace kvfs::tools
