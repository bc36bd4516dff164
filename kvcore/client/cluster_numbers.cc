// ClusterClient: numbers that nobody else gets: of inodes, nodes and realms.

#include <algorithm>
#include <utility>

#include "kvcore/client/cluster_client.h"
#include "kvcore/model/cluster_items.h"
#include "kvcore/proto/storage.pb.h"

namespace kvfs::client {

using replication::kClusterPk;
using replication::kFirstInode;
using replication::kInodesCk;
using replication::kNodesCk;
using replication::kRealmInodesCk;
namespace pb = replication::pb;

namespace {

// For one start of this machine, or until more come.
constexpr uint64_t kInodesFromReserve = 1u << 16;
// Large, so that the random positions at which the reserve is cut lie far apart.
constexpr uint64_t kReserveInodes = uint64_t{1} << 36;
constexpr int64_t kBeforeReserveMicros = 1'000'000;
constexpr int64_t kReserveMicros = 10'000'000;
constexpr int64_t kRefillMicros = 3'000'000;  // nobody waits for it but whoever closes the client
constexpr uint64_t kMaxNode = uint64_t{1} << 32;
constexpr uint64_t kEndOfInodes = uint64_t{1} << 52;

}  // namespace

// Never without a majority: two sides would give the same numbers out.
Task<Result<uint64_t>> ClusterClient::TakeNumbers(ItemKey counter, uint64_t first, uint64_t count,
                                                  uint64_t end, int64_t timeout_micros) {
  const int64_t deadline = parts_.clock->MonotonicMicros() + timeout_micros;
  while (true) {
    KVFS_CO_ASSIGN_OR_RETURN(const auto item,
                             co_await ReadItem(counter.pk, counter.ck, deadline, false));
    uint64_t taken = first;
    Txn txn;
    txn.pk = counter.pk;
    txn.may_use_reserve = true;  // who wants to make room needs numbers too
    Assert unchanged;
    unchanged.kind = Assert::Kind::kVersion;
    unchanged.ck = counter.ck;
    if (item.has_value()) {
      pb::InodeCounter present;
      if (!present.ParseFromString(item->value()) || present.next() == 0) {
        co_return Status::Corruption("a counter of the cluster: malformed");
      }
      taken = std::max(first, present.next());
      unchanged.version = item->version;
    }
    if (taken >= end - count) {
      co_return Status::NoSpace("all numbers are used up");
    }
    pb::InodeCounter next;
    next.set_next(taken + count);
    txn.asserts.push_back(std::move(unchanged));
    txn.writes.push_back({Write::Kind::kPut, counter.ck, next.SerializeAsString()});
    const OpId op = NewOp();
    const auto done = co_await coordinator_.Submit(std::move(txn), op, true, true,
                                                   std::max<int64_t>(Left(deadline), 1));
    Settle(op);
    if (done.status.ok()) {
      co_return taken;
    }
    if (done.status.code() != Code::kConflict) {
      co_return done.status;
    }
  }
}

Task<Result<InodeBlock>> ClusterClient::TakeInodeBlock(uint64_t count, int64_t timeout_micros) {
  ItemKey counter(kClusterPk, kInodesCk);
  uint64_t from = kFirstInode;
  uint64_t end = kEndOfInodes;
  if (const Realm& realm = options_.realm; !realm.is_everything()) {
    counter = ItemKey(PkOfHome(realm.pk_tag, realm.number), kRealmInodesCk);
    from = realm.first_of_home;
    end = from + replication::kRealmNumbers;
  }
  const uint64_t gap = options_.inode_gap == 0 ? 0 : parts_.random->Next() % options_.inode_gap;
  KVFS_CO_ASSIGN_OR_RETURN(
      const uint64_t first,
      co_await TakeNumbers(std::move(counter), from, gap + count, end, timeout_micros));
  // A new counter has no earlier blocks to avoid. Numbers decide where directories are placed, so
  // this keeps the first mount of a new cluster reproducible.
  const uint64_t start = first == from ? first : first + gap;
  co_return InodeBlock{start, start + count};
}

Task<Result<InodeBlock>> ClusterClient::FirstInodes() {
  if (parts_.reserve != nullptr) {
    // The reserve comes second because it goes back when this machine's store does.
    auto fresh = co_await TakeInodeBlock(options_.inode_block, kBeforeReserveMicros);
    if (fresh.ok()) {
      co_return fresh;
    }
    auto kept = co_await parts_.reserve->Take(kInodesFromReserve, parts_.random->Next());
    if (!kept.ok() || kept->size() > 0) {
      co_return kept;
    }
  }
  co_return co_await TakeInodeBlock(options_.inode_block, options_.timeout_micros);
}

Task<void> ClusterClient::FillReserve() {
  bool goes_on = true;
  while (goes_on) {
    const auto left = parts_.reserve->Left();
    if (left.ok() && *left < kReserveInodes / 2) {
      const auto block = co_await TakeInodeBlock(kReserveInodes, kRefillMicros);
      if (block.ok()) {
        (void)(co_await parts_.reserve->PutBy(*block)).ok();  // else the next time
      }
    }
    goes_on = co_await env::SleepUnless(parts_.scheduler, kReserveMicros, &closing_);
  }
}

Task<Result<uint64_t>> ClusterClient::AllocateNode(uint64_t above) {
  return TakeNumbers({kClusterPk, kNodesCk}, above + 1, 1, kMaxNode, options_.timeout_micros);
}

// Where the clients of the realm cannot write: they must not say themselves what is theirs.
Task<Result<Realm>> ClusterClient::AllocateRealm(uint64_t number) {
  const Bytes ck = replication::kRealmsCk + replication::EncodeRealm(number);
  const int64_t deadline = Deadline();
  while (true) {
    KVFS_CO_ASSIGN_OR_RETURN(const auto item, co_await ReadItem(kClusterPk, ck, deadline, false));
    pb::InodeCounter first;
    if (item.has_value()) {
      if (!first.ParseFromString(item->value()) || first.next() == 0) {
        co_return Status::Corruption("the numbers of a realm: malformed");
      }
      co_return Realm{.number = number, .first_of_home = first.next()};
    }
    ItemKey counter(kClusterPk, kInodesCk);
    KVFS_CO_ASSIGN_OR_RETURN(
        const uint64_t taken,
        co_await TakeNumbers(std::move(counter), kFirstInode, replication::kRealmNumbers,
                             kEndOfInodes, options_.timeout_micros));
    first.set_next(taken);
    Txn txn;
    txn.pk = kClusterPk;
    txn.may_use_reserve = true;
    txn.asserts.push_back({Assert::Kind::kAbsent, ck, {}});
    txn.writes.push_back({Write::Kind::kPut, ck, first.SerializeAsString()});
    const OpId op = NewOp();
    const auto done = co_await coordinator_.Submit(std::move(txn), op, true, true,
                                                   std::max<int64_t>(Left(deadline), 1));
    Settle(op);
    if (!done.status.ok() && done.status.code() != Code::kConflict) {
      co_return done.status;
    }
  }
}

Task<void> ClusterClient::RefillInodes() {
  auto guard = co_await allocating_.Lock();
  const auto block = co_await TakeInodeBlock(options_.inode_block, kRefillMicros);
  if (block.ok()) {
    std::lock_guard lock(inodes_mutex_);
    spare_inodes_ = *block;
  }
  is_refilling_ = false;
}

Task<Result<uint64_t>> ClusterClient::AllocateInode() {
  const auto try_take = [this](uint64_t* number) {
    bool refill = false;
    {
      std::lock_guard lock(inodes_mutex_);
      if (inodes_.next == inodes_.end) {
        inodes_ = std::exchange(spare_inodes_, InodeBlock());
      }
      if (inodes_.next == inodes_.end) {
        return false;
      }
      *number = inodes_.next++;
      refill = inodes_.end - inodes_.next <= options_.inode_block / 2 &&
               spare_inodes_.next == spare_inodes_.end;
    }
    if (refill && !is_refilling_.exchange(true)) {
      tasks_.Start(RefillInodes());
    }
    return true;
  };
  uint64_t number = 0;
  if (try_take(&number)) {
    co_return number;
  }
  auto guard = co_await allocating_.Lock();
  while (!try_take(&number)) {
    KVFS_CO_ASSIGN_OR_RETURN(const InodeBlock block, co_await FirstInodes());
    std::lock_guard lock(inodes_mutex_);
    inodes_ = block;
  }
  co_return number;
}

}  // namespace kvfs::client
