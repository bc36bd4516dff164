#include "tools/observe/slow_log.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <spdlog/sinks/ostream_sink.h>
#include <spdlog/spdlog.h>

#include <nlohmann/json.hpp>
#include <sstream>
#include <vector>

#include "kvcore/env/request_scope.h"
#include "tests/support/step_env.h"
#include "tools/common/log/log.h"

namespace kvfs::tools {
namespace {

using ::testing::EndsWith;
using ::testing::HasSubstr;

// What is logged goes to a text meanwhile.
class SlowLogTest : public ::testing::Test {
 protected:
  SlowLogTest() : before_(spdlog::default_logger()) { LogAs(LogFormat::kText); }
  ~SlowLogTest() override { spdlog::set_default_logger(before_); }

  void LogAs(LogFormat format) {
    auto sink = std::make_shared<spdlog::sinks::ostream_sink_mt>(out_);
    auto logger = std::make_shared<spdlog::logger>("test", std::move(sink));
    logger->set_formatter(MakeLogFormatter(format));
    spdlog::set_default_logger(std::move(logger));
  }
  std::vector<std::string> TakeLines() {
    std::vector<std::string> lines;
    std::istringstream in(out_.str());
    for (std::string line; std::getline(in, line);) {
      lines.push_back(line);
    }
    out_.str("");
    return lines;
  }

  const std::shared_ptr<spdlog::logger> before_;
  std::ostringstream out_;
  testing::StepEnv steps_;
};

TEST_F(SlowLogTest, WhatIsSlowCanBeSetAndSwitchedOff) {
  SlowLog log(1000, steps_.env());
  EXPECT_TRUE(log.IsSlow(1'000'000));
  EXPECT_FALSE(log.IsSlow(999'999));
  const ProcessAdmin::Setting setting = log.Setting();
  EXPECT_TRUE(setting.set("1").ok());
  EXPECT_EQ(setting.get(), "1");
  EXPECT_TRUE(log.IsSlow(1000));
  EXPECT_TRUE(setting.set("0").ok());
  EXPECT_FALSE(log.IsSlow(INT64_MAX));
  for (const char* wrong : {"", "-1", "1s", "3600001", "soon"}) {
    EXPECT_EQ(setting.set(wrong).code(), Code::kInvalidArgument) << wrong;
  }
}

TEST_F(SlowLogTest, ALineNamesItsRequest) {
  SlowLog log(1000, steps_.env());
  log.Write(0xabc, "mkdir took long", {{"operation", "mkdir"}, {"micros", 5u}});
  ASSERT_THAT(TakeLines(), ::testing::ElementsAre(EndsWith(
                               " warning: slow: mkdir took long [request 0000000000000abc]")));
  LogAs(LogFormat::kJson);
  log.Write(0xabc, "mkdir of \"\xff\"\n took long", {{"operation", "mkdir"}, {"micros", 5u}});
  const auto lines = TakeLines();
  ASSERT_EQ(lines.size(), 1u);
  const auto line = nlohmann::json::parse(lines[0]);
  EXPECT_EQ(line["request"], "0000000000000abc");
  EXPECT_EQ(line["level"], "warning");
  EXPECT_EQ(line["operation"], "mkdir");
  EXPECT_EQ(line["micros"], 5);
  EXPECT_THAT(line["message"].get<std::string>(), HasSubstr("\"\n took long"));
  EXPECT_THAT(line["time"].get<std::string>(), EndsWith("Z"));
}

// Whoever warns need not think of it.
TEST_F(SlowLogTest, WhatIsLoggedForARequestNamesItByItself) {
  {
    const env::RequestScope scope(1);
    spdlog::warn("inside");
  }
  spdlog::warn("outside");
  const auto lines = TakeLines();
  EXPECT_THAT(lines.at(0), EndsWith("inside [request 0000000000000001]"));
  EXPECT_THAT(lines.at(1), EndsWith("outside"));
}

TEST_F(SlowLogTest, OfManyOnlyTheFirstAreWrittenAndTheOthersCounted) {
  SlowLog log(1000, steps_.env());
  for (uint32_t i = 0; i < SlowLog::kLines + 1000; ++i) {
    log.Write(i, "read", {});
  }
  EXPECT_EQ(TakeLines().size(), SlowLog::kLines);
  steps_.Advance(SlowLog::kPeriodMicros);
  EXPECT_THAT(TakeLines(),
              ::testing::ElementsAre(EndsWith("slow: 1000 more operations not logged")));
  log.Write(1, "read", {});
  EXPECT_EQ(TakeLines().size(), 1u);
  steps_.Advance(2 * SlowLog::kPeriodMicros);
  EXPECT_EQ(TakeLines().size(), 0u);
}

}  // namespace
}  // namespace kvfs::tools
