// ConflictList: what became of conflicts, for people (`kvfs-admin conflicts`).
//
// Functions over a Client; no state.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "fs/tree/ancestors.h"
#include "fs/model/inode_store.h"
#include "fs/model/types.h"
#include "fs/admin/copy_removal.h"
#include "kvcore/base/task.h"
#include "kvcore/api/client.h"
#include "kvcore/env/env.h"

namespace kvfs::fs {

// Why a conflict copy must not be removed in favour of the file that has the name.
enum class KeepReason : uint8_t {
  kNone,
  kOnlyVersion,  // nothing has the file's name any more
  kOtherType,    // the two differ in type, or are directories
  kEdited,       // the copy was written after the conflict was resolved
  kNewer,        // the copy was written later than the file
};

// A file that belongs to the conflict copy of a SQLite database.
struct ListedCompanion {
  std::string suffix;  // such as "-wal"
  FileStamp stamp;
};

struct ListedVersion {
  client::Dot dot;
  client::HybridTime time = 0;
  Ino ino = 0;
  std::string path;  // where it was put
  uint64_t size = 0;
  std::string machine;    // that wrote it; empty: not known
  bool is_there = false;  // and is still found
  // Only set for copies that are there.
  KeepReason keep_reason = KeepReason::kNone;
  FileStamp stamp;
  std::vector<ListedCompanion> companions;
};

struct ListedConflict {
  Bytes id;  // ck of the note
  std::string kind;
  client::HybridTime time = 0;
  std::vector<ListedVersion> versions;  // the winner first
  std::optional<LoadedInode> ancestor;  // what they were made from; it has no name
  std::optional<derive::KeptAncestor> kept;  // where the tree is derived: the same, as stored
  bool is_settled = false;              // see VersionsToSettle()
  bool is_of_import = false;  // no machine has shown the imported version under that name
  std::string repository;               // the git directory, if git maintains the file
};

struct ConflictFilter {
  bool descends = false;  // also those below the path
  bool skips_settled = false;
  bool only_repository = false;  // those whose `repository` is the path, and no others
};

// All of them, oldest first, at most `limit`; with `path` those of which one version is, or was, at
// that path or is the inode there now.
Task<FsResult<std::vector<ListedConflict>>> ListConflicts(client::Client* client, env::Env env,
                                                          Bytes path, size_t limit,
                                                          ConflictFilter filter = {});

// Bytes [offset, offset + size) of the ancestor of a listed conflict, cut at its end. ENOENT: the
// conflict has been settled since.
Task<FsResult<Bytes>> ReadAncestor(client::Client* client, env::Env env,
                                   const LoadedInode* ancestor, uint64_t offset, uint32_t size,
                                   const derive::KeptAncestor* kept = nullptr);

// Forgets the note and the ancestor. With `newest`, first unlinks the copies that are still where
// they were put; fails with EBUSY and changes nothing if one of them has a keep_reason. The copies
// and their companions are unlinked by RemoveCopy, whose errors apply too.
Task<Errno> SettleConflict(client::Client* client, env::Env env, ListedConflict conflict,
                           bool newest, Vfs* mount = nullptr);

}  // namespace kvfs::fs
