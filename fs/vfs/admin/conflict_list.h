// ConflictList: what became of conflicts, for people (`kvfs-admin conflicts`).
//
// Functions over a Client; no state.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "fs/meta/model/inode_store.h"
#include "fs/meta/model/types.h"
#include "kvcore/base/task.h"
#include "kvcore/client/client.h"
#include "kvcore/env/env.h"

namespace kvfs::fs {

class Vfs;

// Why a conflict copy must not be removed in favour of the file that has the name.
enum class KeepReason : uint8_t {
  kNone,
  kOnlyVersion,  // nothing has the file's name any more
  kOtherType,    // the two differ in type, or are directories
  kEdited,       // the copy was written after the conflict was resolved
  kNewer,        // the copy was written later than the file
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
};

struct ListedConflict {
  Bytes id;  // ck of the note
  std::string kind;
  client::HybridTime time = 0;
  std::vector<ListedVersion> versions;  // the winner first
  std::optional<LoadedInode> ancestor;  // what they were made from; it has no name
  bool is_settled = false;              // it had conflict copies, and all were removed or renamed
};

struct ConflictFilter {
  bool descends = false;  // also those below the path
  bool skips_settled = false;
};

// All of them, oldest first, at most `limit`; with `path` those of which one version is, or was, at
// that path or is the inode there now.
Task<FsResult<std::vector<ListedConflict>>> ListConflicts(client::Client* client, env::Env env,
                                                          Bytes path, size_t limit,
                                                          ConflictFilter filter = {});

// Bytes [offset, offset + size) of the ancestor of a listed conflict, cut at its end. ENOENT: the
// conflict has been settled since.
Task<FsResult<Bytes>> ReadAncestor(client::Client* client, env::Env env,
                                   const LoadedInode* ancestor, uint64_t offset, uint32_t size);

// Forgets the note and the ancestor. With `newest`, first unlinks the copies that are still where
// they were put; fails with EBUSY and changes nothing if one of them has a keep_reason. The copies
// are unlinked through `mount`, if given, so that its trash, quotas and kernel cache take part.
Task<Errno> SettleConflict(client::Client* client, env::Env env, ListedConflict conflict,
                           bool newest, Vfs* mount = nullptr);

}  // namespace kvfs::fs
