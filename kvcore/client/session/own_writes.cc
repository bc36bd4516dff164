#include "kvcore/client/session/own_writes.h"

#include <algorithm>
#include <utility>

#include "kvcore/model/messages.h"

namespace kvfs::client {
namespace {

// A holder usually lacks only the latest merges. One that lacks an older merge is refused.
constexpr size_t kMaxMerges = 1024;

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

void OwnWrites::AddMerge(const Bytes& pk, const PkState& state, std::vector<OpId> ops) {
  std::lock_guard lock(mutex_);
  all_.Saw(pk, state);
  merges_.push_back({pk, state, std::move(ops)});
  if (merges_.size() > kMaxMerges) {
    forgotten_.Saw(merges_.front().pk, merges_.front().state);
    merges_.pop_front();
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

std::optional<OwnWrites::Gap> OwnWrites::After(const Bytes& pk, const PkState& state) const {
  std::lock_guard lock(mutex_);
  if (forgotten_.IsBehind(pk, state)) {
    return std::nullopt;
  }
  Gap gap{.end = state};
  for (const Decided& write : recent_) {
    if (write.txn.pk == pk && write.state >= state) {
      replication::pb::DecidedWrite& out = gap.writes.emplace_back();
      *out.mutable_txn() = replication::ToProto(write.txn, write.op, /*attempt=*/1, /*sync=*/false);
      out.mutable_outcome()->set_version_high(write.version.high);
      out.mutable_outcome()->set_version_low(write.version.low);
      *out.mutable_state() = replication::ToProto(write.state);
      out.set_time(write.time);
      gap.end = std::max(gap.end, write.state);
    }
  }
  if (gap.end == state) {
    gap.writes.clear();  // they are all part of `state`
  }
  // Replies to concurrent writes arrive in any order.
  std::ranges::stable_sort(gap.writes, {},
                           [](const auto& write) { return replication::FromProto(write.state()); });
  for (const Merge& merge : merges_) {
    if (merge.pk == pk && merge.state > state) {
      gap.merged.insert(gap.merged.end(), merge.ops.begin(), merge.ops.end());
      gap.end = std::max(gap.end, merge.state);
    }
  }
  // Concurrent requests report the same merge, and a read must not name an item twice.
  std::ranges::sort(gap.merged, {},
                    [](const OpId& op) { return std::pair(op.session, op.sequence); });
  gap.merged.erase(std::unique(gap.merged.begin(), gap.merged.end()), gap.merged.end());
  return gap;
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
