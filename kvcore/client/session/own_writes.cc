#include "kvcore/client/session/own_writes.h"

#include <algorithm>

#include "kvcore/model/messages.h"

namespace kvfs::client {
namespace {

size_t MemoryOf(const Txn& txn) {
  constexpr size_t kPartBytes = 128;
  size_t bytes =
      sizeof(OwnWrites::Decided) + kPartBytes * (txn.asserts.size() + txn.work_erases.size());
  for (const Write& write : txn.writes) {
    bytes += kPartBytes + write.ck.size() + write.value.size();
  }
  for (const auto& [key, value] : txn.work_puts) {
    bytes += kPartBytes + value.size();
  }
  return bytes;
}

}  // namespace

void OwnWrites::Add(Decided write) {
  std::lock_guard lock(mutex_);
  all_.Saw(write.txn.pk, write.state);
  bytes_ += MemoryOf(write.txn);
  recent_.push_back(std::move(write));
  for (; bytes_ > max_bytes_; recent_.pop_front()) {
    forgotten_.Saw(recent_.front().txn.pk, recent_.front().state);
    bytes_ -= MemoryOf(recent_.front().txn);
  }
}

void OwnWrites::AddState(const Bytes& pk, const PkState& state) {
  forgotten_.Saw(pk, state);
  all_.Saw(pk, state);
}

bool OwnWrites::AreLacking(const Bytes& pk, const PkState& state, env::NodeId replica) const {
  return state < NeededBelow(pk, replica);
}

OwnWrites::PkState OwnWrites::NeededBelow(const Bytes& pk, env::NodeId replica) const {
  std::lock_guard lock(mutex_);
  const PkState latest = all_.Latest(pk);
  const auto replay = replays_.find(pk);
  const bool is_replayed =
      replay != replays_.end() && replay->second.replica == replica && replay->second.to >= latest;
  return is_replayed ? replay->second.from : latest;
}

std::vector<replication::pb::DecidedWrite> OwnWrites::After(const Bytes& pk,
                                                            const PkState& state) const {
  std::lock_guard lock(mutex_);
  std::vector<replication::pb::DecidedWrite> writes;
  if (forgotten_.IsBehind(pk, state)) {
    return writes;
  }
  for (const Decided& write : recent_) {
    if (write.txn.pk == pk && write.state >= state) {
      replication::pb::DecidedWrite& out = writes.emplace_back();
      *out.mutable_txn() = replication::ToProto(write.txn, write.op, /*attempt=*/1, /*sync=*/false);
      out.mutable_outcome()->set_version_high(write.version.high);
      out.mutable_outcome()->set_version_low(write.version.low);
      *out.mutable_state() = replication::ToProto(write.state);
      out.set_time(write.time);
    }
  }
  // Replies to concurrent writes arrive in any order.
  std::ranges::stable_sort(writes, {},
                           [](const auto& write) { return replication::FromProto(write.state()); });
  return writes;
}

void OwnWrites::NoteReplay(const Bytes& pk, const Replay& replay) {
  std::lock_guard lock(mutex_);
  replays_[pk] = replay;
}

void OwnWrites::ForgetReplay(const Bytes& pk) {
  std::lock_guard lock(mutex_);
  replays_.erase(pk);
}

}  // namespace kvfs::client
