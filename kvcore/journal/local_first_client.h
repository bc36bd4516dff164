// LocalFirstClient: the Client of a mount that commits to its own node's journal and reads its own
// node's replica (doc/design/local-first.md). What must be exact between machines goes to the trunk
// through a ClusterClient.
//
// Borrows the node's parts; must be closed before the node. Thread-safe.
#pragma once

#include <memory>

#include "kvcore/client/api/forwarding_client.h"
#include "kvcore/client/cluster_client.h"
#include "kvcore/journal/replicator.h"
#include "kvcore/journal/sync/unsent_inodes.h"

namespace kvfs::journal {

struct LocalFirstOptions {
  // Whether a sync also waits for a majority or, without one, for the reachable members.
  bool sync_majority = false;
  // How long Open() waits for a node that is catching up.
  int64_t warm_up_micros = 10'000'000;
  bool takes_inodes = true;  // false if nobody will call AllocateInode()
  client::ClusterClientOptions cluster;
};

class LocalFirstClient : public client::ForwardingClient, public client::LocalReplica {
 public:
  // Enables the journal if need be; fails like Replicator::EnableCluster(). `parts.peers` must be
  // the node's own.
  static Task<Result<std::unique_ptr<LocalFirstClient>>> Open(LocalFirstOptions options,
                                                              Bytes cluster_id,
                                                              Replicator* replicator,
                                                              client::ClusterClient::Parts parts);
  // Use Open().
  LocalFirstClient(const LocalFirstOptions& options, Replicator* replicator,
                   std::unique_ptr<replication::Peers> peers,
                   std::unique_ptr<client::ClusterClient> cluster);
  // Returns when nothing runs. No call may follow.
  Task<void> Close();

  // ---- Client ----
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
  void WarmUp(Bytes /*pk*/) override {}
  Task<Status> Sync() override;
  Task<Result<uint64_t>> AllocateInode() override;
  Task<Result<std::vector<client::WorkItem>>> DueWork(int64_t now_millis, uint32_t limit) override;
  Result<int64_t> NextWorkDue(int64_t after_millis) override;
  Task<Result<bool>> IsWhole(Bytes pk) override;
  Task<Result<client::SpaceInfo>> Space() override;
  void SetChangeListener(client::ChangeListener listener) override;
  void KeepWatching(Bytes /*pk*/) override {}  // the local replica reports every change
  client::LocalReplica* local_replica() override { return this; }

  // ---- LocalReplica ----
  Task<Status> Refresh(Bytes pk) override;
  Task<Status> Release(int64_t timeout_micros) override;
  Task<Status> Acquire() override;
  Task<bool> AwaitIncoming(int64_t timeout_micros) override;
  Task<void> SkipRestOf(uint64_t ino) override { return replicator_->stream()->SkipRestOf(ino); }
  void SetJobListener(std::function<void()> listener) override {
    replicator_->SetJobListener(std::move(listener));
  }
  Task<Result<std::vector<client::WorkItem>>> RunnableJobs(int64_t now_millis,
                                                           uint32_t limit) override;
  bool SetAside(const client::WorkItem& job) override {
    return replicator_->job_index()->SetAside(job);
  }
  Result<std::vector<UnmergedJob>> TakeUnmergedJobs() override {
    return replicator_->job_index()->TakeUnmerged();
  }
  Task<void> SetBaseFinder(BaseFinder finder) override {
    return replicator_->server()->SetBaseFinder(std::move(finder));
  }
  bool HasNeverLeft(uint64_t ino) override { return unsent_.Contains(ino); }
  Result<bool> IsKeptUnseen(const client::ChunkDrop& /*reference*/) override { return false; }
  bool HasChunk(const client::ChunkId& id) override;
  client::ContentCache* cache() override { return replicator_->cache(); }
  uint64_t node_id() const override { return shared_.self(); }
  uint64_t connectivity() const override;
  bool IsAbsent(uint64_t node) const override;
  bool is_any_disk_full() const override;
  uint64_t isolation() const override;
  int64_t offline_micros() const override;
  Task<Result<std::vector<uint64_t>>> HoldersOf(client::ItemKey key) override;

 protected:
  int64_t Deadline() const { return shared_.Now() + options_.cluster.timeout_micros; }
  bool is_remote() const { return replicator_->mode() == Replicator::Mode::kRemote; }

  // Locks the key's view as it is, waiting out a state transfer.
  Task<Result<Journal::LockedView>> LockView(Bytes pk);
  // Locks a view that may be shown to the user: it is refreshed first where that is necessary.
  Task<Result<Journal::LockedView>> LockCurrentView(Bytes pk);
  // Brings the local trunk of the key up to date with a majority.
  Task<Status> CatchUpKey(Bytes pk);
  // Repeats `attempt` while it fails with kUnavailable, as it does in a layout change or a short
  // outage. Gives up after a few seconds without a majority.
  using Attempt = std::function<Task<Status>()>;
  Task<Status> WithMajority(const Attempt& attempt);
  Task<Status> MergeOwnRecords(Bytes pk);

  // Whether a request has failed because the majority is gone.
  Task<bool> IsDueToCut(Status outcome);

  virtual Task<client::CommitResult> Route(client::Commit* commit);
  // Appends the commit to the journal, after getting the chunks that it refers to.
  Task<client::CommitResult> SubmitWithChunks(client::Commit* commit, Author author = {});
  Task<client::CommitResult> SubmitToJournal(const client::Commit* commit,
                                             MissingChunks missing = MissingChunks::kFail,
                                             Author author = {});
  Task<client::CommitResult> SubmitToTrunk(const client::Commit* commit, bool is_strong);
  // Fetches the chunks that the commit refers to and this node lacks into `bytes`.
  Task<Status> SupplyChunks(client::Commit* commit, std::map<client::ChunkId, Bytes>* bytes);
  Task<Status> AwaitPeers();

  const LocalFirstOptions options_;
  Replicator* const replicator_;
  const Shared& shared_;
  UnsentInodes unsent_{shared_};
  const std::unique_ptr<replication::Peers> peers_;
  const std::unique_ptr<client::ClusterClient> cluster_;
};

}  // namespace kvfs::journal
