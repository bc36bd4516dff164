// LocalClient: the Client where the primary of every partition is this process.
//
// Owned by the node; what it is built from is borrowed and outlives it. Thread-safe;
// reads never lock, they see what the last Apply left.
#pragma once

#include "kvcore/api/client.h"
#include "kvcore/env/clock.h"
#include "kvcore/model/local_store.h"
#include "kvcore/model/number_source.h"
#include "kvcore/model/pk_items.h"
#include "kvcore/model/store_items.h"
#include "kvcore/replication/standalone/primary.h"
#include "kvcore/versioning/hybrid_clock.h"

namespace kvfs::client {

// Inode numbers are (grant << 32) + a counter of this node below 2^32. Grant 0 is nobody's, so the
// root's number, 1, is never given out.
inline constexpr int kInodeCounterBits = 32;

class LocalClient final : public Client, public LocalDisk {
 public:
  struct Parts {
    replication::LocalStore* store = nullptr;
    replication::Primary* primary = nullptr;
    replication::NumberSource* inodes = nullptr;
    versioning::HybridClock* hybrid_clock = nullptr;
    env::Clock* clock = nullptr;
  };
  LocalClient(StoreInfo info, const Parts& parts);

  const StoreInfo& info() const override { return info_; }
  bool derives_tree() const override { return false; }
  Task<CommitResult> Submit(Commit commit) override;
  Task<Result<std::optional<Item>>> Get(ItemKey key) override;
  Task<Result<std::vector<std::optional<Item>>>> GetMany(std::vector<ItemKey> keys) override;
  Task<Result<ScanPage>> Scan(Bytes pk, Bytes begin, Bytes end, uint32_t limit) override;
  Task<Result<Bytes>> ReadChunk(ChunkId id, uint64_t offset, uint64_t size) override;
  Task<Result<ChunkInfo>> GetChunkInfo(ChunkId id) override;
  Task<Status> Sync() override;
  Task<Result<uint64_t>> AllocateInode() override;
  Task<Result<std::vector<WorkItem>>> DueWork(int64_t now_millis, uint32_t limit) override;
  Result<int64_t> NextWorkDue(int64_t after_millis) override {
    return replication::NextDue(parts_.store, info_.partition_bits, after_millis);
  }
  Task<Result<SpaceInfo>> Space() override;
  Task<void> Reclaim(uint64_t bytes) override { return parts_.store->Reclaim(bytes); }
  HybridTime Now() override;

  // A standalone store has one replica, which is always current, and no other writer.
  Task<Result<std::vector<std::optional<Item>>>> GetRecent(std::vector<ItemKey> keys) override;
  Task<Result<ScanPage>> ScanRecent(Bytes pk, Bytes begin, Bytes end, uint32_t limit) override {
    return Scan(std::move(pk), std::move(begin), std::move(end), limit);
  }
  Task<bool> IsInReach(Bytes pk) override;
  Task<Result<bool>> IsWhole(Bytes pk) override;
  uint32_t ReplicasOf(ByteView /*pk*/) const override { return 1; }
  bool has_tree_history() const override { return parts_.primary->history() != nullptr; }
  Task<Result<Bytes>> AskHistory(uint64_t /*node*/, Bytes request) override {
    return parts_.primary->history()->Serve(std::move(request), /*joined_wall_micros=*/0);
  }
  Capabilities capabilities() override { return {.local_disk = this}; }

 private:
  const StoreInfo info_;
  const Parts parts_;
  replication::StoreItems items_;
};

}  // namespace kvfs::client
