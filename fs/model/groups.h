// Groups: files that are sound only together (doc/design/units.md). A *file group* is a database
// with the companions beside it, as of SQLite and LMDB. A *directory group* is a unit or a git
// directory: the entries that its program makes, with everything below them. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <vector>

#include "kvcore/base/bytes.h"

namespace kvfs::fs::groups {

// Returns the name of the database to which a companion of this name would belong.
std::optional<Bytes> MainFileOf(ByteView name);
// Returns the names that the companions of a database can have.
std::vector<Bytes> CompanionsOf(ByteView database);
// Goes by the size, because a database is empty at first, and may be encrypted.
bool MayBeDatabase(uint32_t mode, uint64_t size);
inline constexpr size_t kCompanionHeadBytes = 8;
// Tells a companion by its first bytes from a document whose name only looks like that of one.
bool IsCompanionHead(ByteView head);

struct DirectoryKind {
  std::vector<ByteView> markers;  // it has all of these entries; the first is its main file
  ByteView proof;                 // unless it is empty, the pattern of a further entry
  ByteView members;               // an extended pattern of fnmatch(3)
  bool is_git = false;

  bool IsProof(ByteView name) const;
  // Whether an entry of the directory, given by its name or path, belongs to the group.
  bool HasMember(ByteView directory, ByteView name) const;
  // Whether a directory with these entries is of this kind.
  bool Describes(const std::set<Bytes>& entries) const;
};

const std::vector<DirectoryKind>& DirectoryKinds();
// Whether a new entry of this name can turn its directory into a group.
bool MayCompleteDirectory(ByteView name);
// Whether the name, or the last one of the path, alone makes a directory a git directory.
bool IsGitDirectoryName(ByteView name);
// Whether a unit of any kind that names its members would have this entry as one.
bool MayBeMemberOfUnit(ByteView name);
// Returns the kind of a directory that has these entries, or null if it is no group.
const DirectoryKind* KindOfDirectory(ByteView name, const std::set<Bytes>& entries);

}  // namespace kvfs::fs::groups
