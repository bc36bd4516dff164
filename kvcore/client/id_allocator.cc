#include "kvcore/client/id_allocator.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "kvcore/model/cluster_items.h"
#include "kvcore/model/keys.h"
#include "kvcore/proto/storage.pb.h"

namespace kvfs::client {

using replication::kClusterPk;

namespace {

// Taken from the reserve at a time: enough for one run of the process, or until a majority is back.
constexpr uint64_t kInodesFromReserve = 1u << 16;
// Large, so that the random positions at which the reserve is cut lie far apart.
constexpr uint64_t kReserveInodes = uint64_t{1} << 36;
constexpr int64_t kUseReserveAfterMicros = 1'000'000;
constexpr int64_t kReserveCheckMicros = 10'000'000;
constexpr int64_t kBackgroundFetchMicros = 3'000'000;  // short, because Close waits for it
constexpr uint64_t kEndOfNodes = uint64_t{1} << 32;
// The counter has the lower half of the numbers. Blocks from the upper half are drawn by chance.
constexpr uint64_t kEndOfInodes = uint64_t{1} << 51;

// Returns nullopt if the item is malformed.
std::optional<uint64_t> DecodeCounter(const Item& item) {
  replication::pb::InodeCounter counter;
  if (!counter.ParseFromString(item.value()) || counter.next() == 0) {
    return std::nullopt;
  }
  return counter.next();
}

}  // namespace

IdAllocator::IdAllocator(const Options& options, const Parts& parts)
    : options_(options), parts_(parts), fetch_mutex_(parts.scheduler), tasks_(parts.scheduler) {}

void IdAllocator::Start() {
  if (parts_.reserve != nullptr) {
    job_.Start();
  }
}

Task<void> IdAllocator::Close() {
  co_await job_.Stop();
  co_await tasks_.Drain();
}

Task<Result<uint64_t>> IdAllocator::AllocateInode() {
  if (const auto inode = TakeCachedInode()) {
    co_return *inode;
  }
  auto guard = co_await fetch_mutex_.Lock();
  while (true) {
    if (const auto inode = TakeCachedInode()) {
      co_return *inode;
    }
    KVFS_CO_ASSIGN_OR_RETURN(const InodeBlock block, co_await FetchBlockOrUseReserve());
    std::lock_guard lock(mutex_);
    current_ = block;
  }
}

Task<Result<uint64_t>> IdAllocator::AllocateNode(uint64_t above) {
  Counter nodes{ItemKey(kClusterPk, replication::kNodesCk), above + 1, kEndOfNodes};
  return FetchAdd(std::move(nodes), 1, options_.timeout_micros);
}

// The range is recorded outside the realm, so that the realm's own clients cannot change it.
Task<Result<Realm>> IdAllocator::AllocateRealm(uint64_t number) {
  const ItemKey key(kClusterPk, replication::kRealmsCk + replication::EncodeRealm(number));
  const Assert absent{Assert::Kind::kAbsent, key.ck, {}};
  const Counter inodes = ClusterInodeCounter();
  const env::Deadline deadline(parts_.clock, options_.timeout_micros);
  while (true) {
    KVFS_CO_ASSIGN_OR_RETURN(const auto item, co_await Read(key, deadline));
    if (item.has_value()) {
      const std::optional<uint64_t> first = DecodeCounter(*item);
      if (!first.has_value()) {
        co_return Status::Corruption("malformed inode number range of a restricted subtree");
      }
      co_return Realm{.number = number, .first_of_home = *first};
    }
    KVFS_CO_ASSIGN_OR_RETURN(
        const uint64_t first,
        co_await FetchAdd(inodes, replication::kRealmNumbers, options_.timeout_micros));
    Status written = co_await WriteIf(key.pk, absent, first, deadline);
    if (!written.ok() && written.code() != Code::kConflict) {
      co_return written;
    }
  }
}

// ---- blocks of inode numbers -----------------------------------------------

IdAllocator::Counter IdAllocator::ClusterInodeCounter() {
  return {ItemKey(kClusterPk, replication::kInodesCk), replication::kFirstInode, kEndOfInodes};
}

std::optional<uint64_t> IdAllocator::TakeCachedInode() {
  std::unique_lock lock(mutex_);
  if (current_.size() == 0) {
    current_ = std::exchange(spare_, InodeBlock());
  }
  if (current_.size() == 0) {
    return std::nullopt;
  }
  const uint64_t inode = current_.next++;
  const bool running_low = current_.size() <= options_.inode_block / 2 && spare_.size() == 0;
  lock.unlock();
  if (running_low && !prefetching_.exchange(true)) {
    tasks_.Start(PrefetchBlock());
  }
  return inode;
}

Task<void> IdAllocator::PrefetchBlock() {
  auto guard = co_await fetch_mutex_.Lock();
  const auto block = co_await FetchBlock(options_.inode_block, kBackgroundFetchMicros);
  if (block.ok()) {
    std::lock_guard lock(mutex_);
    spare_ = *block;
  }
  prefetching_ = false;
}

Task<Result<InodeBlock>> IdAllocator::FetchBlockOrUseReserve() {
  if (parts_.reserve != nullptr) {
    // The cluster comes first, because the reserve is rolled back with this machine's store.
    auto fresh = co_await FetchBlock(options_.inode_block, kUseReserveAfterMicros);
    if (fresh.ok()) {
      co_return fresh;
    }
    auto reserved = co_await parts_.reserve->Take(kInodesFromReserve, parts_.random->Next());
    if (!reserved.ok() || reserved->size() > 0) {
      co_return reserved;
    }
    co_return DrawBlock(kInodesFromReserve);
  }
  if (!options_.realm.is_everything()) {  // it may use only its own range
    co_return co_await FetchBlock(options_.inode_block, options_.timeout_micros);
  }
  auto fresh = co_await FetchBlock(options_.inode_block, kBackgroundFetchMicros);
  if (fresh.ok() || !env::IsUnanswered(fresh.status())) {
    co_return fresh;
  }
  co_return DrawBlock(kInodesFromReserve);
}

// Two such blocks overlap more rarely than those of a counter or reserve that was rolled back.
InodeBlock IdAllocator::DrawBlock(uint64_t count) const {
  const uint64_t first = kEndOfInodes + parts_.random->Next() % (kEndOfInodes - count);
  return {first, first + count};
}

Task<Result<InodeBlock>> IdAllocator::FetchBlock(uint64_t count, int64_t timeout_micros) {
  if (AvoidsCounter()) {
    co_return DrawBlock(std::max(count, kInodesFromReserve));
  }
  Counter counter = ClusterInodeCounter();
  if (const Realm& realm = options_.realm; !realm.is_everything()) {
    counter.key = ItemKey(PkOfHome(realm.pk_tag, realm.number), replication::kRealmInodesCk);
    counter.first = realm.first_of_home;
    counter.end = realm.first_of_home + replication::kRealmNumbers;
  }
  const uint64_t gap = options_.inode_gap == 0 ? 0 : parts_.random->Next() % options_.inode_gap;
  KVFS_CO_ASSIGN_OR_RETURN(const uint64_t first,
                           co_await FetchAdd(counter, gap + count, timeout_micros));
  // A new counter has no earlier blocks to avoid. Numbers decide where directories are placed, so
  // this keeps the first mount of a new cluster reproducible.
  const uint64_t start = first == counter.first ? first : first + gap;
  co_return InodeBlock{start, start + count};
}

env::BackgroundJob::Spec IdAllocator::JobSpec() {
  return {.kind = {"inode-reserve", "reserve inode numbers for offline work"},
          .pass = [this] { return FillReserve(); },
          .pause_micros = kReserveCheckMicros,
          .begin = env::BackgroundJob::Begin::kAtOnce};
}

Task<env::PassResult> IdAllocator::FillReserve() {
  const auto left = parts_.reserve->Left();
  Status status = left.status();
  if (left.ok() && *left < kReserveInodes / 2 && !AvoidsCounter()) {
    const auto block = co_await FetchBlock(kReserveInodes, kBackgroundFetchMicros);
    status = block.status();
    if (block.ok()) {
      status = co_await parts_.reserve->PutBy(*block);
    }
  }
  // A read-only member is refused numbers, and needs none.
  const bool is_expected = env::IsUnanswered(status) || status.code() == Code::kReadOnly;
  co_return env::CheckedUnless(is_expected ? Status::Ok() : status);
}

// ---- counters --------------------------------------------------------------

Task<Result<uint64_t>> IdAllocator::FetchAdd(Counter counter, uint64_t count,
                                             int64_t timeout_micros) {
  const env::Deadline deadline(parts_.clock, timeout_micros);
  while (true) {
    KVFS_CO_ASSIGN_OR_RETURN(const auto item, co_await Read(counter.key, deadline));
    uint64_t first = counter.first;
    Assert unchanged{Assert::Kind::kVersion, counter.key.ck, {}};
    if (item.has_value()) {
      const std::optional<uint64_t> next = DecodeCounter(*item);
      if (!next.has_value()) {
        co_return Status::Corruption("malformed cluster counter");
      }
      first = std::max(first, *next);
      unchanged.version = item->version;
    }
    if (first >= counter.end - count) {
      co_return Status::NoSpace("the cluster has run out of ids");
    }
    Status written = co_await WriteIf(counter.key.pk, unchanged, first + count, deadline);
    if (written.ok()) {
      co_return first;
    }
    if (written.code() != Code::kConflict) {
      co_return written;
    }
  }
}

Task<Result<std::optional<Item>>> IdAllocator::Read(ItemKey key, env::Deadline deadline) {
  if (parts_.items->derives_tree() && !replication::IsTrunkPk(key.pk)) {
    co_return co_await parts_.items->Get(std::move(key));
  }
  std::vector<Bytes> cks(1, key.ck);
  auto items = co_await parts_.coordinator->Read(std::move(key.pk), std::move(cks), deadline);
  if (!items.ok()) {
    co_return items.status();
  }
  co_return std::move((*items)[0]);
}

Task<Status> IdAllocator::WriteIf(Bytes pk, Assert precondition, uint64_t number,
                                  env::Deadline deadline) {
  replication::pb::InodeCounter value;
  value.set_next(number);
  Txn txn;
  txn.pk = std::move(pk);
  txn.may_use_reserve = true;  // freeing space on a full disk can need new numbers
  txn.writes.push_back({Write::Kind::kPut, precondition.ck, value.SerializeAsString()});
  txn.asserts.push_back(std::move(precondition));
  if (parts_.items->derives_tree() && !replication::IsTrunkPk(txn.pk)) {
    Commit commit;
    commit.txns.push_back(std::move(txn));
    commit.may_use_reserve = commit.needs_majority = true;
    co_return (co_await parts_.items->Submit(std::move(commit))).status;
  }
  const OpId op = parts_.ops->Begin();
  const CommitResult result = co_await parts_.coordinator->Submit(
      std::move(txn), op, /*first_attempt=*/true, /*sync=*/true, deadline);
  parts_.ops->Finish(op.sequence);
  co_return result.status;
}

}  // namespace kvfs::client
