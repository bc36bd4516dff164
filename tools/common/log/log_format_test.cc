#include "tools/common/log/log_format.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <spdlog/details/log_msg.h>

namespace kvfs::tools {
namespace {

std::string FormattedWarning(LogFormat format, const std::string& message) {
  spdlog::memory_buf_t line;
  MakeLogFormatter(format)->format(spdlog::details::log_msg("kvfs", spdlog::level::warn, message),
                                   line);
  return {line.data(), line.size()};
}

TEST(LogFormat, NameCannotForgeALine) {
  EXPECT_THAT(FormattedWarning(LogFormat::kText, "a\nb\033"),
              testing::EndsWith("] warning: a\\nb\\x1b\n"));
  EXPECT_THAT(FormattedWarning(LogFormat::kJson, "a\nb\033"),
              testing::HasSubstr(R"("message":"a\nb\u001b")"));
}

}  // namespace
}  // namespace kvfs::tools
