// InodeView: what the facts of one inode come to, before its names meet those of others. Pure.
#pragma once

#include <functional>
#include <optional>
#include <set>
#include <vector>

#include "fs/tree/subject.h"

namespace kvfs::fs::derive {

struct InodeView {
  std::optional<Subject> self;         // absent if the inode does not exist
  std::vector<Subject> copies;         // its losing contents
  std::vector<VersionStamp> absorbed;  // its contents that are not shown at all
  std::vector<pb::Claim> claims;
  bool is_alive = false;     // of a directory: it is shown even without entries
  std::set<Ino> companions;  // that any content lists

  // Directories only.
  std::vector<pb::Claim> places;  // in the order in which they are tried
  std::optional<pb::Quota> quota;

  // Returns the inode itself or one of its copies. REQUIRES: a claim names it.
  const Subject& SubjectOf(Ino ino) const;
};

// Identifies a claim among those of its inode, for as long as it has the same cause.
Bytes SeatId(const pb::Claim& claim);

// Returns the view of a database, taken without any lookup of its own.
using DatabaseLookup = std::function<InodeView(InodeRef)>;
// `lookup` may be empty; companions then stay where they are.
InodeView ViewFile(const InodeFacts& file, const DatabaseLookup& lookup);
// Returns the companions that the contents of a file list.
std::vector<InodeRef> CompanionsOf(const InodeFacts& file);

// Leaves `claims` empty: whether and where a directory is shown depends on others. One without
// attributes, such as lost+found, belongs to the owner of the root.
InodeView ViewDirectory(const InodeFacts& directory, const InodeFacts& root);

}  // namespace kvfs::fs::derive
