// DirectoryPaths: finds the paths that directories had, from the directory upwards, and remembers
// them. Borrows the rows. Used by one thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <tuple>

#include "fs/history/moments/rows.h"

namespace kvfs::fs::moments {

struct DirectoryPath {
  Bytes path{};  // empty for the root
  // The topmost git directory or database directory at or above it, or 0. The files of that are
  // sound only together.
  Ino unit = 0;
};

class DirectoryPaths {
 public:
  DirectoryPaths(const Rows* rows, Credentials reader) : rows_(rows), reader_(reader) {}

  // Returns the path at `tag`; a directory that did not exist then has its name at `later_tag`.
  // Returns null if it existed at neither, is in the trash or a snapshot, or is closed to the
  // reader.
  Result<const DirectoryPath*> Find(Ino directory, int64_t tag, int64_t later_tag);

 private:
  Result<std::optional<DirectoryPath>> Load(Ino directory, int64_t tag, int64_t later_tag);

  const Rows* const rows_;
  const Credentials reader_;
  std::map<std::tuple<Ino, int64_t, int64_t>, std::optional<DirectoryPath>> known_;
};

// Whether the name is that of the trash or the snapshots, which history leaves alone.
bool IsOutsideOfHistory(Ino directory, ByteView name);

}  // namespace kvfs::fs::moments
