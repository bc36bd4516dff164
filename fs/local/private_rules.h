// Which new files may hold the content of a machine-local one, and for how long they are kept from
// the other machines (doc/design/local-paths.md). Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "kvcore/base/bytes.h"

namespace kvfs::fs {

// Returns the name of the file whose backup is called NAME~ or NAME.~NUMBER~, or nullopt.
std::optional<ByteView> OriginalOfBackup(ByteView name);
// Returns the names of the files whose swap, undo or backup file an editor would call `name`.
std::vector<Bytes> OriginalsOfEditorFile(ByteView name);
// Returns the names of the files whose next version a program would call `name`, such as rsync's
// .NAME.XXXXXX and NAME.tmp.
std::vector<Bytes> TargetsOfTemporary(ByteView name);

// A file that a program is making under a shared name.
struct NewSharedFile {
  ByteView name;
  uint32_t mode = 0;
  int flags = 0;                      // of open(2)
  bool is_beside_local_file = false;  // its directory has one
  bool has_local_target = false;      // one of TargetsOfTemporary() is local, or would be
};
// Whether the file shows the signs of a temporary one that may replace a local file.
bool MayBecomeLocal(const NewSharedFile& file);

// What decides when the content of a private file is shared. Times are monotonic.
struct PrivateHold {
  // The time that a program gets between closing a temporary file and renaming it.
  static constexpr int64_t kRenameMicros = 500'000;

  bool has_writer = true;
  int64_t closed_micros = 0;  // when its last writer closed it

  // Returns nullopt while the file is open, however slow its program is.
  std::optional<int64_t> EndMicros() const;
};

}  // namespace kvfs::fs
