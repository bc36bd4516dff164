// LocalFirstClient: the Client of a mount that reads its own node's tree and commits to its journal
// (doc/design/local-first.md). While the node has no tree, another member serves it.
//
// Borrows the node's parts; must be closed before the node. Thread-safe.
#pragma once

#include <memory>

#include "kvcore/api/forwarding_client.h"
#include "kvcore/journal/committer.h"
#include "kvcore/journal/journal_replica.h"

namespace kvfs::journal {

struct LocalFirstOptions {
  // Whether a sync also waits for a majority or, without one, for the reachable members.
  bool sync_majority = false;
  // How long Open() waits for a node that is catching up.
  int64_t warm_up_micros = 10'000'000;
  bool takes_inodes = true;  // false if nobody will call AllocateInode()
  Trunk::Session::Options cluster;
};

class LocalFirstClient final : public client::ForwardingClient,
                               public client::ChangeFeed,
                               public client::LocalDisk {
 public:
  // Enables the journal if need be, and waits until the store is converted. Fails like
  // Replicator::EnableCluster(), or with the error of the conversion.
  static Task<Result<std::unique_ptr<LocalFirstClient>>> Open(LocalFirstOptions options,
                                                              Bytes cluster_id,
                                                              Replicator* replicator,
                                                              Trunk::Session::Parts parts);
  // Use Open().
  LocalFirstClient(const LocalFirstOptions& options, Replicator* replicator,
                   std::unique_ptr<Trunk::Session> trunk);
  // Returns when nothing runs. No call may follow.
  Task<void> Close();

  // ---- Client ----
  bool derives_tree() const override { return true; }
  Task<client::CommitResult> Submit(client::Commit commit) override;
  Task<Result<std::optional<client::Item>>> Get(client::ItemKey key) override;
  Task<Result<std::vector<std::optional<client::Item>>>> GetMany(
      std::vector<client::ItemKey> keys) override;
  Task<Result<std::vector<std::optional<client::Item>>>> GetRecent(
      std::vector<client::ItemKey> keys) override {
    return GetMany(std::move(keys));
  }
  Task<Result<client::ScanPage>> ScanRecent(Bytes pk, Bytes begin, Bytes end,
                                            uint32_t limit) override {
    return Scan(std::move(pk), std::move(begin), std::move(end), limit);
  }
  Task<Result<client::ScanPage>> Scan(Bytes pk, Bytes begin, Bytes end, uint32_t limit) override;
  Task<Result<Bytes>> ReadChunk(client::ChunkId id, uint64_t offset, uint64_t size) override;
  Task<Result<client::ChunkInfo>> GetChunkInfo(client::ChunkId id) override;
  Task<bool> IsInReach(Bytes pk) override;
  Task<Status> Sync() override;
  Task<Result<uint64_t>> AllocateInode() override;
  Task<Result<std::vector<client::WorkItem>>> DueWork(int64_t now_millis, uint32_t limit) override;
  Result<int64_t> NextWorkDue(int64_t after_millis) override;
  Task<Result<bool>> IsWhole(Bytes pk) override;
  Task<Result<client::SpaceInfo>> Space() override;
  Task<void> Reclaim(uint64_t bytes) override { return shared_.journal->store()->Reclaim(bytes); }
  void SetChangeListener(client::ChangeListener listener) override;
  Task<Result<Bytes>> AskHistory(uint64_t node, Bytes request) override;
  // It needs no hints: reads are local, and the tree reports every change.
  client::Capabilities capabilities() override {
    return {.change_feed = this,
            .chunk_replicas = base()->capabilities().chunk_replicas,
            .local_disk = this,
            .local_replica = &replica_};
  }

  // ---- For TreeServer; these use only this node's tree ----
  bool has_tree() const { return shared_.mode() == Mode::kLocal; }
  ExactLog* exact() { return &exact_; }
  Committer* committer() { return &committer_; }
  // Waits while a record is applied in parts. Fails with kUnavailable if that makes no progress.
  Task<Status> AwaitWholeTree();
  // These two fail with kBusy during that time.
  Result<std::vector<std::optional<client::Item>>> ReadItems(
      const std::vector<client::ItemKey>& keys);
  Result<client::ScanPage> ReadRange(ByteView pk, ByteView begin, ByteView end, uint32_t limit);

 private:
  // Counts a call that another member serves as under way, for as long as it is held.
  using Server = std::shared_ptr<client::TreeClient>;

  int64_t Deadline() const { return shared_.Now() + options_.cluster.timeout_micros; }
  bool is_remote() const { return shared_.mode() == Mode::kRemote; }
  const TreeStore& tree() const { return *shared_.journal->tree(); }
  const Burst& shown() const { return *shared_.journal->burst(); }

  Result<std::optional<client::Item>> GetLocked(const client::ItemKey& key);
  Task<Result<std::vector<std::optional<client::Item>>>> ReadWhenWhole(
      const std::vector<client::ItemKey>* keys);
  // Returns the files whose inline bytes are among the absent items because they are withheld.
  Result<std::vector<client::ChunkRef>> FindWithheld(
      const std::vector<client::ItemKey>& keys,
      const std::vector<std::optional<client::Item>>& items);
  // Fetches their bytes, and reads the items again.
  Task<Result<std::vector<std::optional<client::Item>>>> ReadRestored(
      std::vector<client::ItemKey> keys, std::vector<client::ChunkRef> files);
  // Whether the key can be read here without waiting for anything.
  bool IsAtHand(ByteView pk) const;
  // Returns the client through which another member serves this call, or null if this node can.
  Task<Result<Server>> FindServer();
  // Whether another member may have shown the mount records that this node lacks.
  bool may_be_behind() const { return covered_calls_ != begun_calls_; }
  // Waits until the key may be read here.
  Task<Status> ConfirmIfStrong(Bytes pk);
  Task<client::CommitResult> Route(client::Commit* commit);

  const LocalFirstOptions options_;
  Replicator* const replicator_;
  const Shared& shared_;
  const std::unique_ptr<Trunk::Session> trunk_;
  UnsentInodes unsent_{shared_};
  ExactLog exact_{replicator_, trunk_->client()};
  JournalReplica replica_{replicator_, trunk_.get(), &unsent_, options_.cluster.timeout_micros};
  Committer committer_;
  // These count the calls that other members serve: covered <= ended <= begun. A call is covered
  // once this node is known to have the records that it has shown.
  std::atomic<uint64_t> begun_calls_{0};
  std::atomic<uint64_t> ended_calls_{0};
  std::atomic<uint64_t> covered_calls_{0};
};

}  // namespace kvfs::journal
