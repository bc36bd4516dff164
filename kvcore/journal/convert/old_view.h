// OldView: one partition key of a store that is not converted yet, as its local-first mount saw it:
// the pending items of the journal on top of the trunk. It serves the tools that read a store
// without changing it.
//
// Borrows the store, which must not change meanwhile.
#pragma once

#include <optional>

#include "kvcore/journal/log/pending_item.h"
#include "kvcore/replication/store/replica_store.h"

namespace kvfs::journal {

class OldView {
 public:
  // Fails with kUnavailable if a state transfer was replacing the key.
  static Result<OldView> Load(replication::ReplicaStore* replica, ByteView pk);

  // As in Client.
  Result<std::optional<replication::Item>> Get(ByteView ck) const;
  Result<replication::ScanPage> Scan(ByteView begin, ByteView end, uint32_t limit) const;

  bool has_unmerged() const { return !CoversAll(merged_, unpruned_); }

 private:
  OldView(replication::LocalStore* store, ByteView pk);

  Result<versioning::VersionedValue> ReadTrunk(ByteView ck) const;
  Result<PendingItem> ReadPending(ByteView ck) const;

  replication::LocalStore* store_;
  Bytes trunk_prefix_;
  Bytes pending_prefix_;
  replication::PkState state_;
  Frontier merged_;
  Frontier unpruned_;
};

}  // namespace kvfs::journal
