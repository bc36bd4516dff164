// ForwardingClient: a Client that is another one, but for what a subclass does differently.
//
// Borrows the other. Thread-safe.
#pragma once

#include <optional>
#include <utility>
#include <vector>

#include "kvcore/api/client.h"

namespace kvfs::client {

class ForwardingClient : public Client {
 public:
  explicit ForwardingClient(Client* base) : base_(base) {}

  const StoreInfo& info() const override { return base_->info(); }
  Task<CommitResult> Submit(Commit commit) override { return base_->Submit(std::move(commit)); }
  Task<Result<std::optional<Item>>> Get(ItemKey key) override { return base_->Get(std::move(key)); }
  Task<Result<std::vector<std::optional<Item>>>> GetMany(std::vector<ItemKey> keys) override {
    return base_->GetMany(std::move(keys));
  }
  Task<Result<std::vector<std::optional<Item>>>> GetRecent(std::vector<ItemKey> keys) override {
    return base_->GetRecent(std::move(keys));
  }
  Task<Result<ScanPage>> Scan(Bytes pk, Bytes begin, Bytes end, uint32_t limit) override {
    return base_->Scan(std::move(pk), std::move(begin), std::move(end), limit);
  }
  Task<Result<ScanPage>> ScanRecent(Bytes pk, Bytes begin, Bytes end, uint32_t limit) override {
    return base_->ScanRecent(std::move(pk), std::move(begin), std::move(end), limit);
  }
  bool derives_tree() const override { return base_->derives_tree(); }
  Task<Result<Bytes>> ReadChunk(ChunkId id, uint64_t offset, uint64_t size) override {
    return base_->ReadChunk(id, offset, size);
  }
  Task<Result<ChunkInfo>> GetChunkInfo(ChunkId id) override { return base_->GetChunkInfo(id); }
  Task<bool> IsInReach(Bytes pk) override { return base_->IsInReach(std::move(pk)); }
  uint32_t ReplicasOf(ByteView pk) const override { return base_->ReplicasOf(pk); }
  Task<Status> Sync() override { return base_->Sync(); }
  Task<Result<uint64_t>> AllocateInode() override { return base_->AllocateInode(); }
  Task<Result<std::vector<WorkItem>>> DueWork(int64_t now_millis, uint32_t limit) override {
    return base_->DueWork(now_millis, limit);
  }
  Result<int64_t> NextWorkDue(int64_t after_millis) override {
    return base_->NextWorkDue(after_millis);
  }
  Task<Result<bool>> IsWhole(Bytes pk) override { return base_->IsWhole(std::move(pk)); }
  Task<Result<SpaceInfo>> Space() override { return base_->Space(); }
  HybridTime Now() override { return base_->Now(); }
  bool has_tree_history() const override { return base_->has_tree_history(); }
  Task<Result<Bytes>> AskHistory(uint64_t node, Bytes request) override {
    return base_->AskHistory(node, std::move(request));
  }
  Capabilities capabilities() override { return base_->capabilities(); }

 protected:
  Client* base() { return base_; }

 private:
  Client* const base_;
};

// What is not worth a conflict: nothing is changed where no majority answers.
class MajorityClient final : public ForwardingClient {
 public:
  using ForwardingClient::ForwardingClient;

  Task<CommitResult> Submit(Commit commit) override {
    commit.needs_majority = true;
    return ForwardingClient::Submit(std::move(commit));
  }
};

}  // namespace kvfs::client
