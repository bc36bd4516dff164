// JournalReplica: the client::LocalReplica of a LocalFirstClient. It tells the mount how its
// machine stands to the others. Borrows its arguments. Thread-safe.
#pragma once

#include "kvcore/api/local_replica.h"
#include "kvcore/journal/replicator.h"
#include "kvcore/journal/state/unsent_inodes.h"

namespace kvfs::journal {

class JournalReplica final : public client::LocalReplica {
 public:
  JournalReplica(Replicator* replicator, Trunk::Session* trunk, UnsentInodes* unsent,
                 int64_t timeout_micros)
      : replicator_(replicator),
        shared_(replicator->shared()),
        trunk_(trunk),
        unsent_(unsent),
        timeout_micros_(timeout_micros) {}

  Task<Status> RefreshLocks(Bytes pk) override;
  Task<Status> Release(int64_t timeout_micros) override;
  Task<Status> Acquire() override;
  Task<bool> AwaitIncoming(int64_t timeout_micros) override;
  Task<void> SkipRestOf(uint64_t ino) override { return replicator_->stream()->SkipRestOf(ino); }

  Task<Status> BeginHold(client::ChunkRef file, std::optional<client::ItemKey> entry) override {
    return shared_.journal->BeginHold(file, std::move(entry));
  }
  void EndHold(uint64_t ino) override { replicator_->EndHold(ino); }

  Task<Result<std::vector<client::WorkItem>>> RunnableJobs(int64_t now_millis,
                                                           uint32_t limit) override;
  bool SetAside(const client::WorkItem& job) override {
    return shared_.mode() == Mode::kLocal && replicator_->job_index()->SetAside(job);
  }
  Result<std::vector<UnmergedJob>> TakeUnmergedJobs() override {
    return replicator_->job_index()->TakeUnmerged();
  }

  Task<void> SetBaseFinder(BaseFinder finder) override {
    return replicator_->server()->SetBaseFinder(std::move(finder));
  }
  void SetOpenFiles(std::function<bool(uint64_t ino)> is_open) override {
    replicator_->late_deletions()->SetOpenFiles(std::move(is_open));
  }
  bool HasNeverLeft(uint64_t ino) override { return unsent_->Contains(ino); }
  Result<bool> IsKeptUnseen(const client::ChunkDrop& reference) override;
  bool HasChunk(const client::ChunkId& id) override;

  client::ContentCache* cache() override { return replicator_->cache(); }
  uint64_t node_id() const override { return shared_.self(); }
  bool has_tree() const override { return shared_.mode() == Mode::kLocal; }
  uint64_t connectivity() const override;
  bool IsAbsent(uint64_t node) const override;
  bool is_any_disk_full() const override { return shared_.progress->IsAnyFull(); }
  uint64_t isolation() const override;
  bool is_read_only() const override { return shared_.is_read_only(); }
  int64_t offline_micros() const override;
  Task<Result<std::vector<uint64_t>>> HoldersOf(client::ItemKey key) override;

 private:
  bool is_remote() const { return shared_.mode() == Mode::kRemote; }

  Replicator* const replicator_;
  const Shared& shared_;
  Trunk::Session* const trunk_;
  UnsentInodes* const unsent_;
  const int64_t timeout_micros_;
};

}  // namespace kvfs::journal
