// DerivedClient: the Client of a local-first mount whose tree is derived
// (doc/design/derived-tree.md). It reads the node's TreeStore and commits to its journal. Only
// locks and inode numbers go to the trunk.
//
// Borrows the node's parts; must be closed before the node. Thread-safe.
#pragma once

#include "kvcore/journal/local_first_client.h"

namespace kvfs::journal {

class DerivedClient final : public LocalFirstClient {
 public:
  using LocalFirstClient::LocalFirstClient;

  // ---- Client ----
  bool derives_tree() const override { return true; }
  Task<Result<std::optional<client::Item>>> Get(client::ItemKey key) override;
  Task<Result<std::vector<std::optional<client::Item>>>> GetMany(
      std::vector<client::ItemKey> keys) override;
  Task<Result<client::ScanPage>> Scan(Bytes pk, Bytes begin, Bytes end, uint32_t limit) override;
  Task<Result<std::vector<client::WorkItem>>> DueWork(int64_t now_millis, uint32_t limit) override;
  Result<int64_t> NextWorkDue(int64_t after_millis) override;
  Task<Result<bool>> IsWhole(Bytes pk) override;

  // ---- LocalReplica ----
  Task<Result<std::vector<client::WorkItem>>> RunnableJobs(int64_t now_millis,
                                                           uint32_t limit) override {
    return DueWork(now_millis, limit);
  }
  Result<bool> IsKeptUnseen(const client::ChunkDrop& reference) override;
  bool SetAside(const client::WorkItem& /*job*/) override { return false; }
  Result<std::vector<UnmergedJob>> TakeUnmergedJobs() override {
    return std::vector<UnmergedJob>();
  }

 private:
  const TreeStore& tree() const { return *shared_.journal->tree(); }
  bool has_tree() const { return replicator_->mode() == Replicator::Mode::kLocal; }
  // Waits for a limited time while the node is catching up.
  Task<Status> AwaitTree();
  // Fails with kUnavailable if the node has begun to replace its tree.
  template <typename Read>
  std::invoke_result_t<Read> ReadTree(Read read);
  Result<std::optional<client::Item>> GetLocked(const client::ItemKey& key);

  Task<client::CommitResult> Route(client::Commit* commit) override;
  Task<client::CommitResult> SubmitExact(const client::Commit* commit);
};

}  // namespace kvfs::journal
