#include "kvcore/chunks/replica/chunk_copy.h"

#include <algorithm>

namespace kvfs::replication {
namespace {

constexpr size_t kMaxChunksPerFetch = 64;
constexpr int64_t kBulkFetchMicros = 20'000'000;

}  // namespace

Task<Status> ChunkCopy::Run(Order order) {
  std::optional<ChunkId> after;
  do {
    ChunkRepair::MissedPage page;
    const std::function<Task<Status>()> list = [&]() -> Task<Status> {
      KVFS_CO_ASSIGN_OR_RETURN(page, co_await repair_->Missed(order.partition, after, order.hears));
      co_return Status::Ok();
    };
    Status status = co_await window_->Run(list);
    KVFS_CO_RETURN_IF_ERROR(status);
    after = page.last;
    std::erase_if(page.chunks, [&](const auto& chunk) {
      return order.only != nullptr && !order.only->contains(chunk.first);
    });
    status = co_await CopyPage(&order, std::move(page));
    KVFS_CO_RETURN_IF_ERROR(status);
  } while (after.has_value());
  co_return Status::Ok();
}

Task<Status> ChunkCopy::CopyPage(const Order* order, ChunkRepair::MissedPage page) {
  size_t count = kMaxChunksPerFetch;
  for (size_t turn = 0; !page.chunks.empty();) {
    std::vector<Bytes> fetched =
        co_await Fetch(page.holders[turn % page.holders.size()], &page.chunks, count);
    count = std::min(2 * fetched.size(), kMaxChunksPerFetch);
    turn += fetched.back().empty() ? 1 : 0;
    uint64_t copied = 0;
    uint64_t bytes = 0;
    for (Bytes& data : fetched) {
      const auto chunk = page.chunks.extract(page.chunks.begin());
      bytes += data.size();
      const Status stored = co_await repair_->Store(chunk.key(), std::move(data), &chunk.mapped());
      bool is_copied = true;
      if (stored.code() == Code::kInvalidArgument) {  // another replica has it, or it was dropped
        KVFS_CO_ASSIGN_OR_RETURN(is_copied,
                                 co_await repair_->RepairChunk(chunk.key(), Takes::kAny));
      } else {
        KVFS_CO_RETURN_IF_ERROR(stored);
      }
      copied += is_copied ? 1 : 0;
    }
    const Status goes_on = co_await order->on_batch(copied, bytes);
    KVFS_CO_RETURN_IF_ERROR(goes_on);
  }
  co_return Status::Ok();
}

Task<std::vector<Bytes>> ChunkCopy::Fetch(env::NodeId holder, const MissedChunks* chunks,
                                          size_t count) {
  pb::ReadChunkRequest request;
  for (auto chunk = chunks->begin(); chunk != chunks->end() && count > 0; ++chunk, --count) {
    *(chunk == chunks->begin() ? request.mutable_id() : request.add_more()) = AsBytes(chunk->first);
  }
  Bytes answer;
  const std::function<Task<Status>()> call = [&]() -> Task<Status> {
    Bytes body = request.SerializeAsString();
    KVFS_CO_ASSIGN_OR_RETURN(answer, co_await peers_->Call(holder, Method::kReadChunk,
                                                           std::move(body), kBulkFetchMicros));
    co_return Status::Ok();
  };
  const Status called = co_await window_->Run(call);
  pb::ReadChunkReply reply;
  std::vector<Bytes> fetched(1);
  if (called.ok() && reply.ParseFromString(answer) && reply.more_size() <= request.more_size()) {
    fetched[0] = std::move(*reply.mutable_data());
    for (pb::ReadChunkReply& more : *reply.mutable_more()) {
      fetched.push_back(std::move(*more.mutable_data()));
    }
  }
  co_return fetched;
}

}  // namespace kvfs::replication
