// Which new files may hold the content of a machine-local one, and for how long they are kept from
// the other machines (doc/design/local-paths.md). Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "kvcore/base/bytes.h"

namespace kvfs::fs {

// Returns the names of the files whose swap, undo or backup file an editor would call `name`.
std::vector<Bytes> OriginalsOfEditorFile(ByteView name);
// Returns the names of the files whose next version rsync or GLib would call `name`.
std::vector<Bytes> TargetsOfTemporary(ByteView name);

// What decides when the content of a private file is shared. Times are monotonic.
struct PrivateHold {
  // The time that a program gets between closing a temporary file and renaming it.
  static constexpr int64_t kRenameMicros = 500'000;
  // An open file rests if it grows by less than kGrowthBytes in this time, as a log does.
  static constexpr int64_t kRestMicros = 5'000'000;
  static constexpr uint64_t kGrowthBytes = uint64_t{1} << 20;
  // Held content is written twice, which a large download or copy should not pay for.
  static constexpr uint64_t kMaxOrdinaryBytes = uint64_t{64} << 20;

  // It was made for its owner alone, as by mkstemp(3), so it is most likely a temporary file.
  bool is_owner_only = false;
  bool has_writer = true;
  uint64_t size = 0;
  int64_t grown_micros = 0;           // when it was made, or last passed a multiple of kGrowthBytes
  int64_t closed_micros = 0;          // when its last writer closed it
  int64_t wanted_micros = INT64_MAX;  // when a command such as `kvfs sync` stops waiting for it

  // Returns nullopt if only a close can end the hold.
  std::optional<int64_t> EndMicros() const;
};

}  // namespace kvfs::fs
