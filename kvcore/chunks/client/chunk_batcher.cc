#include "kvcore/chunks/client/chunk_batcher.h"

#include "kvcore/base/coding.h"
#include "kvcore/proto/storage.pb.h"

namespace kvfs::client {
namespace {

constexpr size_t kMaxBatchBytes = 2U << 20;
constexpr size_t kMaxBatchRequests = 256;

// Writes the encoding of pb::Batch directly, which saves a copy of each chunk.
Bytes JoinRequests(const std::vector<std::shared_ptr<const Bytes>>& bodies, size_t bytes) {
  constexpr char kLengthDelimited = 2;
  constexpr char kTag = replication::pb::Batch::kMoreFieldNumber << 3 | kLengthDelimited;
  Bytes joined;
  joined.reserve(bytes + 8 * bodies.size());
  joined += *bodies.front();
  for (size_t i = 1; i < bodies.size(); ++i) {
    joined += kTag;
    PutLengthPrefixed(&joined, *bodies[i]);
  }
  return joined;
}

}  // namespace

ChunkBatcher::Cork::Cork(ChunkBatcher* batcher) : batcher_(batcher) {
  const std::lock_guard lock(batcher_->mutex_);
  ++batcher_->corks_;
}

// Sends the requests of other corks too, so that overlapping corks cannot starve any.
ChunkBatcher::Cork::~Cork() {
  std::map<Destination, std::vector<Batch>> held;
  {
    const std::lock_guard lock(batcher_->mutex_);
    --batcher_->corks_;
    held.swap(batcher_->held_);
  }
  for (auto& [to, batches] : held) {
    for (Batch& batch : batches) {
      batcher_->tasks_->Start(batcher_->Send(to, std::move(batch)));
    }
  }
}

std::optional<ChunkBatcher::Reply> ChunkBatcher::Hold(Destination to,
                                                      const std::shared_ptr<const Bytes>& body,
                                                      int64_t timeout_micros) {
  const bool can_batch =
      to.second == replication::Method::kPutChunk || to.second == replication::Method::kDropChunk;
  const std::lock_guard lock(mutex_);
  if (!can_batch || corks_ == 0) {
    return std::nullopt;
  }
  std::vector<Batch>& batches = held_[to];
  if (batches.empty() || batches.back().bytes + body->size() > kMaxBatchBytes ||
      batches.back().bodies.size() == kMaxBatchRequests) {
    batches.emplace_back().timeout_micros = timeout_micros;
  }
  Batch& batch = batches.back();
  batch.bytes += body->size();
  batch.bodies.push_back(body);
  return batch.replies.emplace_back(scheduler_);
}

Task<Result<Bytes>> ChunkBatcher::Call(env::NodeId node, replication::Method method,
                                       std::shared_ptr<const Bytes> body, int64_t timeout_micros) {
  const std::optional<Reply> held = Hold({node, method}, body, timeout_micros);
  if (held.has_value()) {
    std::optional<Result<Bytes>> reply = co_await held->Get();
    if (reply.has_value()) {
      co_return std::move(*reply);
    }
  }
  Bytes copy = *body;
  co_return co_await peers_->Call(node, method, std::move(copy), timeout_micros);
}

Task<void> ChunkBatcher::Send(Destination to, Batch batch) {
  Bytes body = JoinRequests(batch.bodies, batch.bytes);
  const Result<Bytes> answer =
      co_await peers_->Call(to.first, to.second, std::move(body), batch.timeout_micros);
  replication::pb::Batch others;
  if (answer.ok() && batch.replies.size() > 1 && !others.ParseFromString(*answer)) {
    others.Clear();
  }
  for (size_t i = 0; i < batch.replies.size(); ++i) {
    std::optional<Result<Bytes>> reply;
    if (i == 0 || !answer.ok()) {
      reply.emplace(answer);
    } else if (static_cast<int>(i) <= others.more_size()) {
      reply.emplace(others.more(static_cast<int>(i) - 1));
    }
    batch.replies[i].SetNext(std::move(reply));
  }
}

}  // namespace kvfs::client
