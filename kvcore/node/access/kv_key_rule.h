// What a key of Role::kKv may ask for (doc/operations/keys.md). Pure.
#pragma once

#include "kvcore/base/bytes.h"
#include "kvcore/base/status.h"
#include "kvcore/model/peers.h"

namespace kvfs::node {

struct KvKeyUse {
  bool is_read_only = false;  // of the key
  bool derives_tree = false;  // of the cluster; then its items are records of the filesystem
};

// Returns OK if the request only connects, or is a `kv` command on a partition key that is not the
// filesystem's. Else kInvalidArgument, or kReadOnly for a change with a read-only key.
Status CheckKvKeyRequest(KvKeyUse use, replication::Method method, ByteView body);

}  // namespace kvfs::node
