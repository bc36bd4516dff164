// DerivedClient: the Client of a local-first mount whose tree is derived
// (doc/design/derived-tree.md). It reads the node's TreeStore and commits to its journal. Only
// locks, inode numbers and the order of strong directories' commits go to the trunk. While the node
// has no tree, another member serves it. Until the store is converted, it is a LocalFirstClient.
//
// Borrows the node's parts; must be closed before the node. Thread-safe.
#pragma once

#include "kvcore/journal/exact_log.h"
#include "kvcore/journal/local_first_client.h"

namespace kvfs::journal {

class DerivedClient final : public LocalFirstClient {
 public:
  using LocalFirstClient::LocalFirstClient;

  // ---- Client ----
  bool derives_tree() const override { return replicator_->is_derived(); }
  Task<Result<std::optional<client::Item>>> Get(client::ItemKey key) override;
  Task<Result<std::vector<std::optional<client::Item>>>> GetMany(
      std::vector<client::ItemKey> keys) override;
  Task<Result<client::ScanPage>> Scan(Bytes pk, Bytes begin, Bytes end, uint32_t limit) override;
  Task<Result<std::vector<client::WorkItem>>> DueWork(int64_t now_millis, uint32_t limit) override;
  Result<int64_t> NextWorkDue(int64_t after_millis) override;
  Task<Result<bool>> IsWhole(Bytes pk) override;

  // ---- LocalReplica ----
  Task<Status> Refresh(Bytes pk) override;
  Task<Result<std::vector<client::WorkItem>>> RunnableJobs(int64_t now_millis,
                                                           uint32_t limit) override;
  Result<bool> IsKeptUnseen(const client::ChunkDrop& reference) override;
  bool SetAside(const client::WorkItem& job) override {
    return !derives_tree() && LocalFirstClient::SetAside(job);
  }

  // ---- For TreeServer; these use only this node's tree ----
  bool has_tree() const {
    return derives_tree() && replicator_->mode() == Replicator::Mode::kLocal;
  }
  ExactLog* exact() { return &exact_; }
  Result<std::vector<std::optional<client::Item>>> ReadItems(
      const std::vector<client::ItemKey>& keys);
  Result<client::ScanPage> ReadRange(ByteView pk, ByteView begin, ByteView end, uint32_t limit);
  enum class Order : uint8_t {
    kExact,          // fails without a majority
    kExactIfStrong,  // waits a few seconds for a majority then
  };
  Task<client::CommitResult> SubmitAs(client::Commit* commit, Author author, Order order);

 private:
  const TreeStore& tree() const { return *shared_.journal->tree(); }
  // Fails with kUnavailable if the node has begun to replace its tree.
  template <typename Read>
  std::invoke_result_t<Read> ReadTree(Read read);
  Result<std::optional<client::Item>> GetLocked(const client::ItemKey& key);
  // Whether the key can be read here without waiting for anything.
  bool IsAtHand(ByteView pk) const;
  // Returns the client through which another member serves this call, or null if this node can.
  Task<Result<client::TreeClient*>> FindServer();
  // Waits until the key may be read here.
  Task<Status> ConfirmIfStrong(Bytes pk);
  Task<void> AwaitConversion();

  Task<client::CommitResult> Route(client::Commit* commit) override;
  Task<client::CommitResult> SubmitExact(client::Commit* commit, Author author, Order order);
  Task<client::CommitResult> SubmitLock(const client::Commit* commit, Author author, Order order);

  ExactLog exact_{replicator_, cluster_.get()};
  // Whether another member may have shown the mount records that this node lacks.
  std::atomic<bool> may_be_behind_{false};
};

}  // namespace kvfs::journal
