// Reads and erases what a store has of a partition key from before its tree was derived: the
// trunk, the journal's pending items and the branch.
#pragma once

#include <map>
#include <memory>
#include <set>

#include "kvcore/proto/journal.pb.h"
#include "kvcore/replication/store/replica_store.h"
#include "kvcore/versioning/version.h"

namespace kvfs::journal {

// The items of one key with a ck in [begin, end). An empty `end` means to the last.
struct BasePart {
  Bytes pk;
  pb::BaseKey key;
  Bytes begin{};
  Bytes end{};
  std::map<Bytes, pb::BaseItem> items{};
};

uint64_t BytesIn(const std::vector<BasePart>& parts);

struct OldKeys {
  std::set<Bytes> pks;
  uint64_t bytes = 0;  // of their items
};
// Adds the keys in one partition of the trunk, or those outside the trunk.
Status ListTrunkKeys(replication::ReplicaStore* replica, uint32_t partition, OldKeys* keys);
Status ListUnmergedKeys(replication::LocalStore* store, OldKeys* keys);

// A snapshot of one key. Not thread-safe.
class OldKey {
 public:
  // Requires the lock of the key's partition. Fails with kUnavailable during a state transfer.
  static Result<OldKey> Open(replication::ReplicaStore* replica, const Bytes& pk);

  const pb::BaseKey& key() const { return part_.key; }
  // Returns the next items. The last part has an empty `end`.
  Result<BasePart> Next(size_t max_items);

 private:
  struct Cursor {
    size_t prefix_size = 0;
    std::unique_ptr<replication::StoreIterator> rows;  // null if there are none

    bool Valid() const { return rows != nullptr && rows->Valid(); }
    ByteView ck() const { return rows->key().substr(prefix_size); }
    // Returns the value at `wanted` and moves on, or returns nothing.
    Bytes Take(ByteView wanted);
  };

  Status OpenTrunk(replication::ReplicaStore* replica);
  Status ReadIntents(replication::LocalStore* store);
  Result<pb::BaseItem> TakeItem(const Bytes& ck);

  BasePart part_;  // the next one, without items
  Cursor trunk_;
  Cursor pending_;
  Cursor branch_;
  // What committed intents have yet to write. A tombstone erases.
  std::map<Bytes, versioning::Sibling> carried_;
};

// Erases the items of a key from the trunk and leaves its state, so that no repair brings them
// back. Returns false if more are left. Requires the lock of the key's partition.
Result<bool> EraseSomeOldItems(replication::ReplicaStore* replica, const Bytes& pk);

}  // namespace kvfs::journal
