// Times and periods as people type and read them. All are in microseconds.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include "kvcore/base/status.h"

namespace kvfs::tools {

// Parses a moment up to `now`: "10 minutes ago", "2h", "yesterday 14:00", "2026-03-01 2pm", ISO
// 8601 or "@SECONDS". Without a zone it is local time. The error says why it is invalid or
// ambiguous.
Result<int64_t> ParsePastTime(std::string_view text, int64_t now);
// Parses "30d", "2 weeks" or "1h 30min". "off" and "0" give 0.
Result<int64_t> ParsePeriod(std::string_view text);

// Returns how far the local time is ahead of UTC.
int64_t UtcOffsetNow();

// "2026-03-01 14:00:05", in local time, with its zone only where it would be ambiguous.
std::string FormatLocalTime(int64_t time);
// As strftime(3) does.
std::string FormatUtc(const char* format, int64_t time);
// "2026-03-01T13:00:05.250Z".
std::string FormatExactTime(int64_t time);
// "7 days", in the largest unit that divides it.
std::string FormatPeriod(int64_t period);

}  // namespace kvfs::tools
