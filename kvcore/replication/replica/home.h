// Home: what a node does as one of the homes of a partition: it promises epochs, applies
// transactions without a gap, and says what it holds. The rules are in doc/design/replication.md.
//
// Owned by the Replica; what it is built from is borrowed. Thread-safe.
#pragma once

#include <functional>
#include <utility>

#include "kvcore/base/status.h"
#include "kvcore/base/task.h"
#include "kvcore/model/epoch.h"
#include "kvcore/model/realm.h"
#include "kvcore/proto/replication.pb.h"
#include "kvcore/replication/branches/branch_store.h"
#include "kvcore/replication/store/replica_store.h"

namespace kvfs::replication {

struct HomeOptions {
  uint32_t partition_bits = 8;  // 0..16
  // Of a pk, sent at a time; some pages of it are in memory while it is taken over. 100 B .. 2 MiB.
  uint64_t page_bytes = 1u << 20;
  uint64_t change_log_bytes = 8u << 20;  // some 30,000 transactions; 0 .. 1 GiB
  int64_t page_timeout_micros = 1'000'000;
  // Tells one boot of the machine from another: what an earlier one left unsynced may be lost.
  // Empty: nobody minds the power, and no loss is noticed.
  Bytes boot_id;
  // A branch above this size is merged and copied in slices of about this size. At most 16 MiB.
  uint64_t branch_slice_bytes = 4u << 20;
  // Whether a home of the partition by an earlier layout may still hold a branch. Must not wait.
  // Empty: never.
  std::function<bool(uint32_t partition)> has_former_homes{};
};

class Home {
 public:
  Home(HomeOptions options, ReplicaStore* replica, const BranchStore* branches)
      : options_(std::move(options)),
        replica_(replica),
        store_(replica->local()),
        branches_(branches) {}
  Home(const Home&) = delete;
  Home& operator=(const Home&) = delete;

  // From a promise on, lower epochs are refused; it is durable before it is given.
  Task<Result<pb::HomeReply>> Promise(uint32_t partition, Epoch epoch);
  // The state of pk, and a promise with it.
  Task<Result<pb::HomeReply>> State(Bytes pk, Epoch epoch);
  // Takes what is decided also where only the reserve of the store is left, and says so.
  Task<Result<pb::HomeReply>> Apply(pb::ApplyRequest request);
  // As Apply, with `sync` in place of the request's. `borrowed` must outlive the task.
  Task<Result<pb::HomeReply>> ApplyBorrowed(const pb::ApplyRequest* borrowed, bool sync);
  // What this home holds, committed or not. kInvalidArgument: not of the `realm` that whoever asks
  // is limited to, as far as is known here.
  Task<Result<pb::ReadReply>> Read(pb::ReadRequest request, Realm realm = {});
  // Lists a page of the partition's keys with their states, and promises the request's epoch.
  // Unlike the calls above, it also works while the partition is recovering.
  Task<Result<pb::ListReply>> List(pb::ListRequest request);

 private:
  // With the partition locked.
  Status ListStates(const pb::ListRequest& request, pb::ListReply* reply);
  // The write that goes with a transaction: what it does. With the partition locked.
  Result<StoreWrite> NoteLatest(const pb::ApplyRequest& request);

  const HomeOptions options_;
  ReplicaStore* const replica_;
  LocalStore* const store_;
  const BranchStore* const branches_;
};

}  // namespace kvfs::replication
