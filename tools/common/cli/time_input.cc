#include "tools/common/cli/time_input.h"

#include <algorithm>
#include <array>
#include <cctype>
#include <cmath>
#include <ctime>
#include <optional>
#include <regex>
#include <set>
#include "kvcore/base/plural.h"

namespace kvfs::tools {
namespace {

constexpr int64_t kSecondMicros = 1'000'000;
constexpr int64_t kSecondsPerDay = 86'400;
constexpr int64_t kMaxSpanSeconds = 3650 * kSecondsPerDay;
constexpr size_t kMaxTimeText = 100;

struct TimeUnit {
  std::string_view name;  // any beginning of it will do
  int64_t seconds;
};
constexpr std::array<TimeUnit, 9> kTimeUnits{{{"second", 1},
                                              {"minute", 60},
                                              {"hour", 3600},
                                              {"day", kSecondsPerDay},
                                              {"week", 7 * kSecondsPerDay},
                                              {"month", 30 * kSecondsPerDay},
                                              {"year", 365 * kSecondsPerDay},
                                              {"hr", 3600},
                                              {"wk", 7 * kSecondsPerDay}}};

Status BadTime(std::string_view text, const std::string& why) {
  return Status::InvalidArgument("'" + std::string(text.substr(0, kMaxTimeText)) + "' " + why);
}

// Returns the words in lower case, with single spaces. Too long a text comes out empty.
std::string Normalized(std::string_view text) {
  static const std::regex kBlanks("(\\s|\u00a0|\u202f|\ufeff)+");
  std::string words = std::regex_replace(
      " " + std::string(text.size() > kMaxTimeText ? "" : text) + " ", kBlanks, " ");
  std::ranges::transform(words, words.begin(), [](unsigned char c) { return std::tolower(c); });
  return words.size() < 2 ? "" : words.substr(1, words.size() - 2);
}

// Returns the seconds of "1h 30 minutes".
std::optional<double> ParseSpan(std::string words) {
  static const std::regex kPart(
      R"((?:(\d+(?:\.\d+)?) ?|an? )([a-z]+?)s?(?![a-z]),? ?(?:and )?(.*))");
  double seconds = 0;
  for (std::smatch part; std::regex_match(words, part, kPart); words = part.str(3)) {
    const auto* const unit = std::ranges::find_if(
        kTimeUnits, [&](const TimeUnit& one) { return one.name.starts_with(part.str(2)); });
    if (unit == kTimeUnits.end() || std::string_view(&*part[2].first).starts_with("ms")) {
      break;
    }
    seconds += (part[1].matched ? std::stod(part.str(1)) : 1) * static_cast<double>(unit->seconds);
    if (part.length(3) == 0) {
      return seconds;
    }
  }
  return std::nullopt;
}

Result<int64_t> SpanMicros(std::string_view text, double seconds) {
  if (seconds > kMaxSpanSeconds) {
    return BadTime(text, "is more than ten years");
  }
  return std::llround(seconds * kSecondMicros);
}

std::tm LocalFields(std::time_t time) {
  std::tm fields{};
  tzset();
  localtime_r(&time, &fields);
  return fields;
}

// Returns the moments at which local clocks showed `shown`, which counts seconds as if it were UTC.
std::set<int64_t> MomentsShowing(int64_t shown) {
  std::set<int64_t> moments;
  for (const int64_t near : {shown - kSecondsPerDay, shown + kSecondsPerDay}) {
    const int64_t offset = LocalFields(near).tm_gmtoff;
    if (LocalFields(shown - offset).tm_gmtoff == offset) {
      moments.insert(shown - offset);
    }
  }
  return moments;
}

std::string FormatFields(const char* format, const std::tm& fields) {
  std::array<char, 64> text{};
  return {text.data(), std::strftime(text.data(), text.size(), format, &fields)};
}

int NumberOf(const std::ssub_match& digits) { return digits.matched ? std::stoi(digits.str()) : 0; }
int64_t FractionOf(const std::ssub_match& digits) {
  return std::stoi((digits.str() + "000000").substr(0, 6));
}

// A day of the week is the last one before today.
int DaysBack(std::string_view day, int weekday_today) {
  constexpr std::array<std::string_view, 7> kDays{"sun", "mon", "tue", "wed", "thu", "fri", "sat"};
  if (day.empty() || day == "today" || day == "yesterday") {
    return day == "yesterday" ? 1 : 0;
  }
  day.remove_prefix(day.starts_with("last ") ? day.find(' ') + 1 : 0);
  const auto weekday = static_cast<int>(std::ranges::find(kDays, day.substr(0, 3)) - kDays.begin());
  return (weekday_today - weekday + 6) % 7 + 1;
}

Result<int64_t> ParseCalendarTime(std::string_view text, const std::string& words, int64_t now) {
  enum Group : uint8_t {
    kYear = 1,
    kMonth,
    kDayOfMonth,
    kDayName,
    kHour,
    kMinute,
    kSeconds,
    kFraction,
    kHalf,
    kZone,
    kSign,
    kZoneHours,
    kZoneMinutes
  };
  static const std::regex kTime(
      R"((?:(?:(\d{4})[-/]?(\d\d)[-/]?(\d\d)|(today|yesterday|(?:last )?(?:mon|tues?|wed(?:nes)?|thu(?:rs)?|fri|sat(?:ur)?|sun)(?:day)?)))"
      R"((?:$|t|,? (?:at )?))?)"
      R"((?:(\d\d?)(?::?(\d\d)(?::?(\d\d)(?:[.,](\d+))?)?)? ?([ap]m)? ?)"
      R"((z|utc|gmt|([+-])(\d\d):?(\d\d)?)?)?)");
  std::smatch parts;
  if (words.empty() || !std::regex_match(words, parts, kTime) ||
      (parts[kHour].matched && !parts[kMinute].matched && !parts[kHalf].matched)) {
    return BadTime(text,
                   "is not a time; write it like '10 minutes ago', 2h, 'yesterday 14:00', "
                   "'2026-03-01 14:00' or 2026-03-01T14:00:00+01:00");
  }
  const std::tm today = LocalFields(now / kSecondMicros);
  const bool has_date = parts[kYear].matched;
  std::tm date{};
  date.tm_year = has_date ? NumberOf(parts[kYear]) - 1900 : today.tm_year;
  const int month = date.tm_mon = has_date ? NumberOf(parts[kMonth]) - 1 : today.tm_mon;
  date.tm_mday = has_date ? NumberOf(parts[kDayOfMonth]) : today.tm_mday;
  int64_t shown = timegm(&date) - DaysBack(parts.str(kDayName), today.tm_wday) * kSecondsPerDay;
  int64_t hour = NumberOf(parts[kHour]);
  if (date.tm_mon != month || hour > (parts[kHalf].matched ? 12 : 23) ||
      NumberOf(parts[kZoneHours]) > 14 ||
      std::max({NumberOf(parts[kMinute]), NumberOf(parts[kSeconds]),
                NumberOf(parts[kZoneMinutes])}) > 59) {
    return BadTime(text, "has a date or a time of day that does not exist");
  }
  if (parts[kHalf].matched) {
    hour = hour % 12 + (parts[kHalf] == "pm" ? 12 : 0);
  }
  shown += (hour * 60 + NumberOf(parts[kMinute])) * 60 + NumberOf(parts[kSeconds]);
  const int64_t east = (int64_t{NumberOf(parts[kZoneHours])} * 60 + NumberOf(parts[kZoneMinutes])) *
                       (parts[kSign] == "-" ? -60 : 60);
  const std::set<int64_t> moments =
      parts[kZone].matched ? std::set{shown - east} : MomentsShowing(shown);
  if (moments.empty()) {
    return BadTime(text, "did not occur here, because the clocks went forward");
  }
  if (moments.size() > 1) {
    return BadTime(text, "is ambiguous, because the clocks went back; add " +
                             FormatFields("%z", LocalFields(*moments.begin())) + " or " +
                             FormatFields("%z", LocalFields(*moments.rbegin())));
  }
  return *moments.begin() * kSecondMicros + FractionOf(parts[kFraction]);
}

Result<int64_t> ParseTime(std::string_view text, int64_t now) {
  const std::string words = Normalized(text);
  if (words == "now" || words == "yesterday") {
    return now - (words == "now" ? 0 : kSecondsPerDay * kSecondMicros);
  }
  std::string length = words.substr(0, words.size() - (words.ends_with(" ago") ? 4 : 0));
  if (std::regex_match(words, std::regex("last (hour|week|month|year)"))) {
    length = "a " + words.substr(words.find(' ') + 1);
  }
  if (const auto span = ParseSpan(length)) {
    KVFS_ASSIGN_OR_RETURN(const int64_t micros, SpanMicros(text, *span));
    return now - micros;
  }
  if (std::smatch parts; std::regex_match(words, parts, std::regex(R"(@(\d{1,11})(?:\.(\d+))?)"))) {
    return std::stoll(parts.str(1)) * kSecondMicros + FractionOf(parts[2]);
  }
  if (std::regex_match(words, std::regex(R"(\d+(\.\d+)?)"))) {
    return BadTime(text,
                   "is ambiguous without a unit; write 10min, 10h or 10:00, or put @ before "
                   "seconds since 1970");
  }
  if (std::regex_match(words, std::regex(R"(\d\d?[-/.]\d\d?([-/.]\d*)?( .*)?)"))) {
    return BadTime(text,
                   "is ambiguous, because either the day or the month may come first; write the "
                   "date like 2026-03-01");
  }
  if (std::regex_match(words, std::regex(R"(.*\d(| ?[ap]m) (?!gmt)[a-z]{2,3}t)"))) {
    return BadTime(text,
                   "is ambiguous, because zones share their abbreviations; write an offset such as "
                   "+01:00, or none for local time");
  }
  return ParseCalendarTime(text, words, now);
}

}  // namespace

Result<int64_t> ParsePastTime(std::string_view text, int64_t now) {
  KVFS_ASSIGN_OR_RETURN(const int64_t time, ParseTime(text, now));
  if (time > now) {
    return BadTime(text, "is in the future, since it is now " + FormatLocalTime(now) +
                             "; for an earlier day, add `yesterday` or a date");
  }
  return time;
}

Result<int64_t> ParsePeriod(std::string_view text) {
  const std::string words = Normalized(text);
  if (std::regex_match(words, std::regex(R"([\d.]+ ?m)"))) {  // the wrong guess would erase history
    return BadTime(text, "is ambiguous; write min for minutes, or months");
  }
  const std::optional<double> span = words == "off" || words == "0" ? 0 : ParseSpan(words);
  if (!span.has_value() || (*span > 0 && *span < 1)) {
    return BadTime(text, "is not a period; write it like 12h, 30d or '2 weeks', or off");
  }
  return SpanMicros(text, *span);
}

int64_t UtcOffsetNow() { return LocalFields(std::time(nullptr)).tm_gmtoff * kSecondMicros; }

std::string FormatLocalTime(int64_t time) {
  const std::tm fields = LocalFields(time / kSecondMicros);
  const bool is_ambiguous = MomentsShowing(time / kSecondMicros + fields.tm_gmtoff).size() > 1;
  return FormatFields(is_ambiguous ? "%F %T %z" : "%F %T", fields);
}

std::string FormatUtc(const char* format, int64_t time) {
  const std::time_t seconds = time / kSecondMicros;
  std::tm fields{};
  gmtime_r(&seconds, &fields);
  return FormatFields(format, fields);
}

std::string FormatExactTime(int64_t time) {
  return FormatUtc("%FT%T.", time) + std::to_string(1000 + time / 1000 % 1000).substr(1) + "Z";
}

std::string FormatPeriod(int64_t period) {
  const int64_t seconds = period / kSecondMicros;
  size_t unit = 3;  // days
  while (seconds % kTimeUnits[unit].seconds != 0) {
    --unit;
  }
  return Plural(seconds / kTimeUnits[unit].seconds, std::string(kTimeUnits[unit].name));
}

}  // namespace kvfs::tools
