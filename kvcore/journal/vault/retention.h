// Retention: which of its earlier states a vault keeps (doc/design/vault.md). A value.
//
// A state needs only files that were written before it, and that no checkpoint before it has
// retired. So the vault keeps its states by keeping retired files.
#pragma once

#include <cstdint>

namespace kvfs::journal::vault {

inline constexpr int64_t kDayMillis = 86'400'000;
inline constexpr int64_t kDefaultKeepMillis = 30 * kDayMillis;
// A full vault gives up its oldest states by itself, except those of this period.
inline constexpr int64_t kProtectedMillis = 7 * kDayMillis;

struct Retention {
  int64_t horizon_millis = INT64_MAX;  // of each day from then on, the last state stays
  int64_t utc_offset_millis = 0;

  static Retention For(int64_t keep_millis, int64_t now_millis, int64_t utc_offset_millis) {
    return {keep_millis == 0 ? INT64_MAX : now_millis - keep_millis, utc_offset_millis};
  }

  int64_t StartOfDay(int64_t millis) const {
    return millis - ((millis + utc_offset_millis) % kDayMillis);
  }
  // A file that comes and goes within one day is not in the last state of that day.
  bool Needs(int64_t written_millis, int64_t retired_millis) const {
    return retired_millis > horizon_millis && written_millis < StartOfDay(retired_millis);
  }
};

}  // namespace kvfs::journal::vault
