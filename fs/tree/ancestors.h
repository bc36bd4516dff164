// Finds the version from which the versions of a conflict have come, among those that their writers
// have kept (doc/design/local-first.md).
#pragma once

#include <optional>
#include <vector>

#include "fs/model/inode_store.h"

namespace kvfs::fs::derive {

struct KeptAncestor {
  client::ItemKey key;
  pb::Inode record;  // as of a file without a name
  Bytes inline_bytes;
};

// Returns nullopt if the versions have no common ancestor, or nobody has kept one.
Task<FsResult<std::optional<KeptAncestor>>> FindKeptAncestor(client::Client* client,
                                                             const pb::ConflictNote* note);

// Returns the job that deletes a file's kept versions, except those that a conflict needs.
client::WorkKey AncestorsJob(const KeptAncestor& ancestor, int64_t due_millis);

}  // namespace kvfs::fs::derive
