// ThinCache: the ContentCache of a cluster node, which is off while the node is full. Thread-safe.
#pragma once

#include <mutex>

#include "kvcore/journal/cache/cache_keeper.h"
#include "kvcore/journal/cache/incoming_pins.h"

namespace kvfs::journal {

class ThinCache final : public client::ContentCache {
 public:
  ThinCache(const Shared& shared, uint64_t limit_bytes, CacheKeeper::Filler fill);

  // Call it before any chunk changes.
  Status Load();

  CacheKeeper* keeper() { return &keeper_; }
  // True from when the node has become thin until it has begun to fetch everything again.
  bool has_index() const { return index_.is_built(); }
  FullMembers* full_members() { return &full_; }
  // These three are as in ChunkFetcher::Cache.
  bool IsCached(client::ChunkRef ref) const;
  std::unique_ptr<Forecast> NewForecast();
  void HoldUntil(File file, Dot record) { incoming_.Add(file, record); }
  // Follows each change of the tree, once the mount has been told of it.
  void NoteItems() { incoming_.Release(); }
  // Precedes a commit that refers to absent chunks. Online it puts those references on a full
  // member, and fails with kNotFound if a chunk was dropped since the mount looked it up.
  Task<Status> ReferToAbsent(const client::Commit* commit);
  // Follows each commit of the mount.
  Task<void> NoteCommit(const client::Commit* commit);

  // ---- ContentCache ----
  bool is_on() const override { return shared_.caches(); }
  Task<void> SetPolicy(const Policy* policy) override;
  void Reconsider() override { keeper_.Reconsider(); }
  bool IsIncoming(File file) const override { return incoming_.Contains(file); }
  Task<Result<client::ScanPage>> ScanLocal(Bytes pk, Bytes begin, Bytes end,
                                           uint32_t limit) override;
  Result<Bytes> LoadPins() override;
  Task<Status> SavePins(Bytes pins) override;
  Task<Result<Bytes>> Fetch(client::ChunkId id, client::ChunkRef ref) override;
  Task<Result<uint64_t>> Keep(client::ChunkId id, client::ChunkRef ref) override;
  Task<Status> Store(client::ChunkId id, client::ChunkRef ref, Bytes bytes) override;
  void Hold(const client::ChunkId& id) override { uses_.Hold(id); }
  std::optional<Use> UseOf(uint64_t ino) const override { return uses_.Find(ino); }
  void SetUse(uint64_t ino, std::optional<Use> use) override { uses_.Set(ino, use); }
  std::vector<File> KeptFiles() const override { return uses_.KeptFiles(); }
  Status SaveUses() override { return uses_.Save(store_); }
  Task<Status> Locate(client::ChunkId id) override { return full_.Locate(id); }
  Keepers keepers() const override;
  uint64_t limit_bytes() const override { return keeper_.limit_bytes(); }
  Result<uint64_t> CountChunksOf(File file) override;
  Task<Result<Usage>> Measure() override;
  Result<uint64_t> UnsentBytesOf(File file) override;
  Task<Result<uint64_t>> Evict(std::vector<File> files) override;

 private:
  Task<Result<bool>> IsPinned(File file);
  // As FullMembers::Read(), and tells the mount of a chunk that is lost.
  Task<Result<Bytes>> Download(client::ChunkId id, client::ChunkRef ref);

  const Shared shared_;
  replication::LocalStore* const store_;
  CacheIndex index_{shared_};
  FullMembers full_{shared_};
  RecentUses uses_;
  IncomingPins incoming_{shared_.journal};
  Evictor evictor_;
  CacheKeeper keeper_;

  // Changing policy_ requires both locks; a call to it holds one.
  env::AsyncMutex asking_{shared_.scheduler};
  std::mutex telling_;
  const Policy* policy_ = nullptr;
};

}  // namespace kvfs::journal
