#include "kvcore/client/waiting_client.h"

#include <utility>

namespace kvfs::client {
namespace {

Status StatusOfCall(const Status& status) { return status; }

template <typename T>
Status StatusOfCall(const Result<T>& result) {
  return result.status();
}

}  // namespace

template <typename Call>
std::invoke_result_t<Call> WaitingClient::Repeat(Call call) {
  for (bool has_paused = false;; has_paused = true) {
    auto result = co_await call();
    const Status status = StatusOfCall(result);
    if (!wait_->Covers(status)) {
      if (has_paused) {
        wait_->NoteEnd(status);
      }
      co_return std::move(result);
    }
    co_await wait_->Pause(status);
  }
}

Task<CommitResult> WaitingClient::Submit(Commit commit) {
  for (bool has_paused = false;; has_paused = true) {
    CommitResult result = co_await base()->Submit(commit);
    // Only background jobs need a majority at once, and they try again by themselves.
    const bool may_repeat = result.status.code() == Code::kUnavailable && !commit.needs_majority;
    if (!may_repeat || !wait_->Covers(result.status)) {
      if (has_paused) {
        wait_->NoteEnd(result.status);
      }
      co_return result;
    }
    co_await wait_->Pause(result.status);
  }
}

Task<Result<std::optional<Item>>> WaitingClient::Get(ItemKey key) {
  return Repeat([this, key = std::move(key)] { return base()->Get(key); });
}

Task<Result<std::vector<std::optional<Item>>>> WaitingClient::GetMany(std::vector<ItemKey> keys) {
  return Repeat([this, keys = std::move(keys)] { return base()->GetMany(keys); });
}

Task<Result<std::vector<std::optional<Item>>>> WaitingClient::GetRecent(std::vector<ItemKey> keys) {
  return Repeat([this, keys = std::move(keys)] { return base()->GetRecent(keys); });
}

Task<Result<ScanPage>> WaitingClient::Scan(Bytes pk, Bytes begin, Bytes end, uint32_t limit) {
  return Repeat([this, pk, begin, end, limit] { return base()->Scan(pk, begin, end, limit); });
}

Task<Result<ScanPage>> WaitingClient::ScanRecent(Bytes pk, Bytes begin, Bytes end, uint32_t limit) {
  return Repeat(
      [this, pk, begin, end, limit] { return base()->ScanRecent(pk, begin, end, limit); });
}

Task<Result<Bytes>> WaitingClient::ReadChunk(ChunkId id, uint64_t offset, uint64_t size) {
  return Repeat([this, id, offset, size] { return base()->ReadChunk(id, offset, size); });
}

Task<Status> WaitingClient::Sync() {
  return Repeat([this] { return base()->Sync(); });
}

Task<Result<uint64_t>> WaitingClient::AllocateInode() {
  return Repeat([this] { return base()->AllocateInode(); });
}

Task<Result<SpaceInfo>> WaitingClient::Space() {
  return Repeat([this] { return base()->Space(); });
}

}  // namespace kvfs::client
