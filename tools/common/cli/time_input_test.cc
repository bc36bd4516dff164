#include "tools/common/cli/time_input.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <cstdlib>

namespace kvfs::tools {
namespace {

using ::testing::HasSubstr;

class TimeInput : public ::testing::Test {
 protected:
  TimeInput() { setenv("TZ", "CET-1CEST,M3.5.0,M10.5.0/3", 1); }
  ~TimeInput() override { unsetenv("TZ"); }

  static std::string Parsed(const std::string& text) {
    const Result<int64_t> time = ParsePastTime(text, kNow);
    return time.ok() ? FormatExactTime(*time) : time.status().message();
  }

  static constexpr int64_t kNow = 1'796'126'400'000'000;  // 2026-12-01 13:00 in that zone
};

TEST_F(TimeInput, AcceptsWhatPeopleType) {
  for (const char* const text :
       {"2h", "2 hours ago", " 2 Hrs  AGO\r\n", "1h60m", "an hour and 60 mins ago", "7200s",
        "1.5h 30min", "11:00", "11am", "today at 11:00\u202fAM", "2026-12-01 11:00",
        "2026/12/01 11:00:00", "2026-12-01T10:00:00Z", "20261201T100000Z",
        "2026-12-01 05:30:00,000-04:30", "2026-12-01 11:00:00.000000000 +0100", "10:00 UTC",
        "@1796119200"}) {
    EXPECT_EQ(Parsed(text), "2026-12-01T10:00:00.000Z") << text;
  }
  EXPECT_EQ(Parsed("yesterday 14:00"), "2026-11-30T13:00:00.000Z");
  EXPECT_EQ(Parsed("Yesterday"), "2026-11-30T12:00:00.000Z");
  EXPECT_EQ(Parsed("Monday"), "2026-11-29T23:00:00.000Z");
  EXPECT_EQ(Parsed("last tue at 14:00"), "2026-11-24T13:00:00.000Z");
  EXPECT_EQ(Parsed("wednesday 9am"), "2026-11-25T08:00:00.000Z");
  EXPECT_EQ(Parsed("last week"), "2026-11-24T12:00:00.000Z");
  EXPECT_EQ(Parsed("2026-07-01"), "2026-06-30T22:00:00.000Z");
  EXPECT_EQ(Parsed("12:00:00.25 am"), "2026-11-30T23:00:00.250Z");
}

TEST_F(TimeInput, RefusesWithTheReason) {
  EXPECT_THAT(Parsed("2026-10-25 02:30"), HasSubstr("clocks went back; add +0200 or +0100"));
  EXPECT_THAT(Parsed("2026-03-29 02:30"), HasSubstr("clocks went forward"));
  EXPECT_THAT(Parsed("03/04/2026 10:00"), HasSubstr("the day or the month"));
  EXPECT_THAT(Parsed("10"), HasSubstr("without a unit"));
  EXPECT_THAT(Parsed("10:00 IST"), HasSubstr("abbreviations"));
  EXPECT_THAT(Parsed("14:00"), HasSubstr("in the future"));
  EXPECT_THAT(Parsed("2026-02-30 10:00"), HasSubstr("does not exist"));
  EXPECT_THAT(Parsed("99999999999999999999999d"), HasSubstr("ten years"));
  for (const std::string& text :
       std::vector<std::string>{"", "soon", "5ms", "yesterday 9", std::string(1 << 20, '1')}) {
    EXPECT_THAT(Parsed(text), HasSubstr("is not a time"));
  }
}

TEST_F(TimeInput, PrintedTimesCanBeTypedAgain) {
  for (const int64_t time : {kNow, *ParsePastTime("2026-10-25 02:30+02", kNow)}) {
    EXPECT_EQ(Parsed(FormatLocalTime(time)), FormatExactTime(time));
  }
}

TEST_F(TimeInput, Periods) {
  EXPECT_EQ(FormatPeriod(*ParsePeriod("2 Weeks")), "14 days");
  EXPECT_EQ(FormatPeriod(*ParsePeriod("1.5h")), "90 minutes");
  EXPECT_EQ(*ParsePeriod("OFF"), 0);
  for (const char* const text : {"3m", "30", "-1d", "", "11y"}) {
    EXPECT_FALSE(ParsePeriod(text).ok()) << text;
  }
}

}  // namespace
}  // namespace kvfs::tools
