// KeyView: one partition key as a local-first mount sees it: the pending items of the journal on
// top of the local copy of the trunk.
//
// Borrows the store. All calls require the lock of the key's partition.
#pragma once

#include <optional>

#include "kvcore/journal/log/pending_item.h"
#include "kvcore/model/local_store.h"
#include "kvcore/replication/replica/replica_store.h"

namespace kvfs::journal {

class KeyView {
 public:
  // One item, with what a write to it needs.
  struct Slot {
    std::vector<versioning::Sibling> visible;  // empty if the item is absent
    versioning::Context context;               // of the trunk and the pending item
    PendingItem pending;
  };

  // Fails with kUnavailable while a state transfer is replacing the key.
  static Result<KeyView> Load(replication::ReplicaStore* replica, ByteView pk);

  Result<std::optional<replication::Item>> Get(ByteView ck) const;
  Result<Slot> GetSlot(ByteView ck) const;
  // As Client::Scan.
  Result<replication::ScanPage> Scan(ByteView begin, ByteView end, uint32_t limit) const;
  // Returns whether the trunk would judge or apply `txn` differently than this view.
  Result<bool> DependsOnUnmerged(const replication::Txn& txn) const;

  const replication::PkState& state() const { return state_; }
  const Frontier& merged() const { return merged_; }
  const Frontier& unpruned() const { return unpruned_; }
  bool has_unmerged() const { return !CoversAll(merged_, unpruned_); }
  bool is_strong() const { return is_strong_; }
  // Whether a quorum mount's commit over several keys is open on this one.
  bool has_intents() const { return has_intents_; }
  // Whether neither the trunk nor the journal has ever had the key here.
  bool is_unknown() const { return state_ == replication::PkState() && unpruned_.empty(); }

  // Keeps a cached view current.
  void NoteRecord(const Dot& dot) { Raise(&unpruned_, dot.epoch, dot.counter); }

 private:
  KeyView(replication::LocalStore* store, ByteView pk);

  Result<versioning::VersionedValue> ReadTrunk(ByteView ck) const;
  Result<PendingItem> ReadPending(ByteView ck) const;
  Result<bool> IsUnmerged(ByteView ck) const;

  replication::LocalStore* store_;
  Bytes trunk_prefix_;
  Bytes pending_prefix_;
  replication::PkState state_;
  Frontier merged_;
  Frontier unpruned_;
  bool is_strong_ = false;
  bool has_intents_ = false;
};

// Reads a stored frontier; an absent one is empty.
Result<Counts> ReadFrontier(replication::LocalStore* store, ByteView key);
// Reads a stored pending item; an absent one has no siblings.
Result<PendingItem> ReadPendingItem(replication::LocalStore* store, ByteView key);

// Returns the version that preconditions name; zero if there are no siblings.
replication::VersionId VersionOf(const std::vector<versioning::Sibling>& visible);

}  // namespace kvfs::journal
