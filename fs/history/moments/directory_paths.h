// DirectoryPaths: finds the paths that directories had, from the directory upwards, and remembers
// them. Borrows the rows. Used by one thread.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <tuple>
#include <unordered_map>

#include "fs/history/moments/change_scan.h"
#include "fs/history/moments/rows.h"

namespace kvfs::fs::moments {

// What a directory's record says of its path.
struct DirectoryLink {
  Place place{};
  bool is_unit =
      false;  // a git directory or database directory, whose files are sound only together
  bool is_readable = false;
};

struct DirectoryPath {
  Bytes path{};  // empty for the root
  Ino unit = 0;  // the topmost one at or above it, or 0
};

class DirectoryPaths {
 public:
  DirectoryPaths(const Rows* rows, Credentials reader) : rows_(rows), reader_(reader) {}

  // Returns null if the directory did not exist at `tag`.
  Result<const DirectoryLink*> LinkAt(Ino directory, int64_t tag);
  // Returns the path at `tag`; a directory that did not exist then has its name at `later_tag`.
  // Returns null if it existed at neither, is in the trash or a snapshot, or is closed to the
  // reader.
  Result<const DirectoryPath*> Find(Ino directory, int64_t tag, int64_t later_tag);

 private:
  // By the last tag for which each holds.
  using Links = std::map<int64_t, std::optional<DirectoryLink>>;

  Result<Links> LoadLinks(Ino directory) const;
  Result<std::optional<DirectoryPath>> Load(Ino directory, int64_t tag, int64_t later_tag);

  const Rows* const rows_;
  const Credentials reader_;
  std::unordered_map<Ino, Links> links_;
  std::map<std::tuple<Ino, int64_t, int64_t>, std::optional<DirectoryPath>> known_;
};

// Returns the path of a directory that has this link in `parent`, unless history leaves it alone.
std::optional<DirectoryPath> PathBelow(const DirectoryPath& parent, Ino directory,
                                       const DirectoryLink& link);
// Whether the name is that of the trash or the snapshots, which history leaves alone.
bool IsOutsideOfHistory(Ino directory, ByteView name);

}  // namespace kvfs::fs::moments
