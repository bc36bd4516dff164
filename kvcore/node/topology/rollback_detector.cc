#include "kvcore/node/topology/rollback_detector.h"

#include <cassert>
#include <utility>
#include <vector>

#include "kvcore/model/keys.h"
#include "kvcore/model/messages.h"
#include "kvcore/node/access/access_list.h"

namespace kvfs::node {
namespace {

// A witness that has missed more restarts than this is ignored.
constexpr int kMaxStarts = 256;

Bytes PositionsKey() { return replication::NodeLocalKey("positions"); }

}  // namespace

Task<Status> RollbackDetector::Start(uint64_t life, replication::Position position) {
  const Result<Bytes> stored = parts_.store->Get(PositionsKey());
  if (!stored.ok() && stored.status().code() != Code::kNotFound) {
    co_return stored.status();
  }
  replication::Position written = 0;
  {
    const std::lock_guard lock(mutex_);
    if (stored.ok() && !positions_.ParseFromString(*stored)) {
      co_return Status::Corruption("malformed local record of store positions");
    }
    if (positions_.starts_size() >= kMaxStarts) {
      positions_.mutable_starts()->DeleteSubrange(0, 1);
    }
    pb::StorePositions::Mark* const start = positions_.add_starts();
    start->set_life(life);
    start->set_position(position);
    KVFS_CO_ASSIGN_OR_RETURN(written, Write());
  }
  co_return co_await parts_.store->Sync(written);
}

Status RollbackDetector::Save() {
  const std::lock_guard lock(mutex_);
  return is_changed_ ? Write().status() : Status::Ok();
}

Result<replication::Position> RollbackDetector::Write() {
  std::vector<replication::StoreWrite> writes(1);
  writes[0].key = PositionsKey();
  writes[0].value = replication::SerializeInOrder(positions_);
  auto written = parts_.store->Apply(std::move(writes), {});
  is_changed_ = !written.ok();
  return written;
}

void RollbackDetector::OnSend(env::NodeId to, pb::RpcHeader* header) {
  if (IsClient(to)) {
    return;
  }
  header->set_durable_position(parts_.durable_position());
  const std::lock_guard lock(mutex_);
  if (const auto peer = positions_.peers().find(to); peer != positions_.peers().end()) {
    header->set_witnessed_life(peer->second.previous().life());
    header->set_witnessed_position(peer->second.previous().position());
  }
}

bool RollbackDetector::OnReceive(env::NodeId from, const pb::RpcHeader& header) {
  {
    const std::lock_guard lock(mutex_);
    if (is_fenced_ || IsClient(from) || header.durable_position() == 0) {
      return !is_fenced_;
    }
    Witness(from, header.sender_life(), header.durable_position());
    if (!HasForgotten(header.witnessed_life(), header.witnessed_position())) {
      return true;
    }
    is_fenced_ = true;
  }
  tasks_.Start(HandleRollback(from));
  return false;
}

void RollbackDetector::Witness(env::NodeId peer, uint64_t life, replication::Position position) {
  pb::StorePositions::Peer& known = (*positions_.mutable_peers())[peer];
  if (life != known.latest().life() && life != known.previous().life()) {
    *known.mutable_previous() = known.latest();
    known.clear_latest();
    known.mutable_latest()->set_life(life);
  }
  pb::StorePositions::Mark* const mark =
      life == known.latest().life() ? known.mutable_latest() : known.mutable_previous();
  if (position > mark->position()) {
    mark->set_position(position);
    is_changed_ = true;
  }
}

bool RollbackDetector::HasForgotten(uint64_t life, replication::Position position) const {
  const auto& starts = positions_.starts();
  for (int i = 1; i < starts.size(); ++i) {
    if (starts[i - 1].life() == life) {
      return starts[i].position() < position;
    }
    if (starts[i - 1].life() < life && life < starts[i].life()) {
      return true;  // the store has no record of that incarnation
    }
  }
  return false;
}

Task<void> RollbackDetector::HandleRollback(env::NodeId witness) {
  const Status handled = co_await parts_.on_rollback(witness);
  const std::lock_guard lock(mutex_);
  if (handled.ok()) {
    // The recovery covers whatever earlier incarnations have lost.
    positions_.mutable_starts()->DeleteSubrange(0, positions_.starts_size() - 1);
    (void)Write().ok();  // otherwise the next start recovers again
  }
  is_fenced_ = false;  // after a failure, the witness's next message fences the node again
}

}  // namespace kvfs::node
