#include "kvcore/replication/store/replica_store.h"

#include <algorithm>
#include <cassert>
#include <utility>

#include "kvcore/base/coding.h"
#include "kvcore/model/keys.h"
#include "kvcore/model/messages.h"
#include "kvcore/model/pk_items.h"
#include "kvcore/replication/quorum/absent_replicas.h"
#include "kvcore/replication/store/difference.h"

namespace kvfs::replication {
namespace {

Bytes PromiseKey(uint32_t partition) {
  Bytes name = "promise";
  PutBigEndian16(&name, static_cast<uint16_t>(partition));
  return NodeLocalKey(name);
}

constexpr char kNewMarker[] = "new";  // Differs from every boot id.

Status StillRecovering() {
  return Status::Unavailable(std::string("the replica is ") + kRecoveringText);
}

}  // namespace

StoreWrite PromiseWrite(uint32_t partition, const Epoch& epoch) {
  StoreWrite write;
  write.key = PromiseKey(partition);
  PutFixed64(&write.value, epoch.number);
  PutFixed64(&write.value, epoch.node);
  return write;
}

Bytes UnsyncedKey(uint32_t partition) {
  Bytes name = "unsynced";
  PutBigEndian16(&name, static_cast<uint16_t>(partition));
  return NodeLocalKey(name);
}

StoreWrite RecoveringWrite(uint32_t partition) {
  StoreWrite write;
  write.key = UnsyncedKey(partition);
  write.value = kNewMarker;
  return write;
}

StoreWrite OutdatedWrite(uint32_t partition) {
  StoreWrite write = RecoveringWrite(partition);
  write.value = "outdated";
  return write;
}

StoreWrite StateWrite(ByteView prefix, const PkState& state) {
  StoreWrite write;
  write.key = Bytes(prefix) + kStateCk;
  if (state == PkState{}) {
    write.kind = StoreWrite::Kind::kDelete;
  } else {
    EncodePkState(state, &write.value);
  }
  return write;
}

Bytes SwitchKey(ByteView pk) { return StagePrefix(pk) + kStateCk; }

ReplicaStore::ReplicaStore(Options options, LocalStore* store, env::Scheduler* scheduler)
    : options_(std::move(options)), store_(store), change_log_(options_.change_log_bytes) {
  assert(options_.partition_bits <= 16);
  const size_t count = size_t{1} << options_.partition_bits;
  partitions_.reserve(count);
  for (size_t i = 0; i < count; ++i) {
    partitions_.push_back(std::make_unique<Partition>(scheduler));
  }
}

uint32_t ReplicaStore::PartitionOfKey(ByteView pk) const {
  return PartitionOf(PlaceOf(pk), options_.partition_bits);
}

void ReplicaStore::NotifyListener(const Bytes& pk, const pb::ApplyRequest* request) {
  if (listener_) {
    listener_(pk, request);
  }
}

Result<PkState> ReplicaStore::StateOf(ByteView pk) {
  if (const auto record = store_->Get(SwitchKey(pk)); record.status().code() != Code::kNotFound) {
    return record.ok() ? TransferInProgress() : record.status();
  }
  const auto stored = store_->Get(PkPrefix(pk) + kStateCk);
  if (stored.status().code() == Code::kNotFound) {
    return PkState{};
  }
  KVFS_RETURN_IF_ERROR(stored.status());
  return DecodePkState(*stored);
}

Task<Result<Epoch>> ReplicaStore::Promised(uint32_t partition) {
  auto guard = co_await At(partition).mutex.Lock();
  co_return LoadPromiseIfServing(partition);
}

Result<Epoch> ReplicaStore::LoadPromise(uint32_t partition) {
  Partition& here = At(partition);
  if (here.promised.has_value()) {
    return *here.promised;
  }
  const auto stored = store_->Get(PromiseKey(partition));
  Epoch epoch;
  if (stored.ok()) {
    ByteView in = *stored;
    if (!GetFixed64(&in, &epoch.number) || !GetFixed64(&in, &epoch.node) || !in.empty()) {
      return Status::Corruption("malformed local record of a promised term");
    }
  } else if (stored.status().code() != Code::kNotFound) {
    return stored.status();
  }
  if (!options_.boot_id.empty()) {
    const auto mark = store_->Get(UnsyncedKey(partition));
    if (!mark.ok() && mark.status().code() != Code::kNotFound) {
      return mark.status();
    }
    here.marked = mark.ok() && *mark == options_.boot_id;
    here.recovering = mark.ok() && !here.marked;
    here.is_new = mark.ok() && *mark == kNewMarker;
    here.mark_position = store_->LastPosition();
    here.mark_is_pending = here.marked;  // It may be only in the page cache.
  }
  here.promised = epoch;
  return epoch;
}

Result<Epoch> ReplicaStore::LoadPromiseIfServing(uint32_t partition) {
  KVFS_ASSIGN_OR_RETURN(const Epoch promised, LoadPromise(partition));
  if (At(partition).recovering) {
    return StillRecovering();
  }
  return promised;
}

Status ReplicaStore::CheckHasData(uint32_t partition) {
  KVFS_RETURN_IF_ERROR(LoadPromise(partition).status());
  return At(partition).recovering && At(partition).is_new ? StillRecovering() : Status::Ok();
}

Status ReplicaStore::CheckEpoch(uint32_t partition, const Epoch& epoch,
                                std::vector<StoreWrite>* writes, pb::HomeReply* reply) {
  KVFS_ASSIGN_OR_RETURN(const Epoch promised, LoadPromiseIfServing(partition));
  reply->set_granted(epoch >= promised);
  *reply->mutable_promised() = ToProto(std::max(epoch, promised));
  if (epoch > promised) {
    writes->push_back(PromiseWrite(partition, epoch));
  }
  return Status::Ok();
}

Result<Position> ReplicaStore::Write(uint32_t partition, const Epoch& epoch,
                                     std::vector<StoreWrite> writes, bool will_sync) {
  IndexWork(FirstPlace(partition, options_.partition_bits), &writes);
  Partition& here = At(partition);
  const bool mark = !options_.boot_id.empty() && !here.marked && !here.recovering;
  if (mark) {
    StoreWrite& marker = writes.emplace_back();
    marker.key = UnsyncedKey(partition);
    marker.value = options_.boot_id;
  }
  KVFS_ASSIGN_OR_RETURN(const Position position,
                        store_->Apply(std::move(writes), {.will_sync = will_sync || mark}));
  if (mark) {
    here.marked = true;
    here.mark_position = position;
    here.mark_is_pending = true;
  }
  here.last_write = position;
  here.promised = std::max(*here.promised, epoch);
  return position;
}

Result<Position> ReplicaStore::Advance(uint32_t partition, ByteView prefix, const Epoch& epoch,
                                       const PkState& previous, const PkState& next,
                                       std::vector<StoreWrite> writes, bool will_sync) {
  ChangeLog::Step step(prefix, previous, next, writes);
  writes.push_back(StateWrite(prefix, next));
  KVFS_ASSIGN_OR_RETURN(const Position position,
                        Write(partition, epoch, std::move(writes), will_sync));
  change_log_.Add(std::move(step));
  return position;
}

Task<Status> ReplicaStore::AwaitSafeToReply(uint32_t partition, Position position, bool sync) {
  Partition& here = At(partition);
  if (!sync && !here.mark_is_pending) {
    co_return Status::Ok();
  }
  Status synced = co_await store_->Sync(position);
  KVFS_CO_RETURN_IF_ERROR(synced);
  auto guard = co_await here.mutex.Lock();
  if (here.mark_position <= position) {
    here.mark_is_pending = false;
  }
  co_return Status::Ok();
}

Task<Status> ReplicaStore::SyncPromise(uint32_t partition, const Epoch& epoch, Position position) {
  const Epoch promised = epoch;
  Status synced = co_await AwaitSafeToReply(partition, position, true);
  KVFS_CO_RETURN_IF_ERROR(synced);
  auto guard = co_await At(partition).mutex.Lock();
  At(partition).durable = std::max(At(partition).durable, promised);
  co_return Status::Ok();
}

Task<Status> ReplicaStore::SyncIdlePartitions() {
  for (uint32_t partition = 0; partition < partitions_.size(); ++partition) {
    Partition& here = At(partition);
    Position last = 0;
    {
      auto guard = co_await here.mutex.Lock();
      last = here.last_write;
      const bool idle = here.checked_write == last;
      here.checked_write = last;
      if (!here.marked || !idle) {
        continue;
      }
    }
    Status synced = co_await store_->Sync(last);
    KVFS_CO_RETURN_IF_ERROR(synced);
    auto guard = co_await here.mutex.Lock();
    if (here.last_write != last || !here.marked) {
      continue;
    }
    std::vector<StoreWrite> writes(1);
    writes[0].kind = StoreWrite::Kind::kDelete;
    writes[0].key = UnsyncedKey(partition);
    KVFS_CO_RETURN_IF_ERROR(store_->Apply(std::move(writes), {}).status());
    here.marked = false;
    here.mark_is_pending = false;
  }
  co_return Status::Ok();
}

Result<std::vector<uint32_t>> ReplicaStore::RecoveringPartitions() {
  std::vector<uint32_t> recovering;
  if (options_.boot_id.empty()) {
    return recovering;
  }
  const Bytes first = UnsyncedKey(0);
  const Bytes prefix = first.substr(0, first.size() - 2);
  const auto marks = store_->Scan(prefix, PrefixEnd(prefix));
  for (; marks->Valid(); marks->Next()) {
    ByteView number = marks->key().substr(prefix.size());
    uint16_t partition = 0;
    if (!GetBigEndian16(&number, &partition) || !number.empty() ||
        partition >= partitions_.size()) {
      return Status::Corruption("malformed marker of unsynced writes");
    }
    if (marks->value() != options_.boot_id) {
      recovering.push_back(partition);
    }
  }
  KVFS_RETURN_IF_ERROR(marks->status());
  return recovering;
}

Task<Result<Epoch>> ReplicaStore::BeginRecovery(uint32_t partition, env::NodeId self,
                                                uint64_t above) {
  Epoch epoch;
  Position position = 0;
  {
    auto guard = co_await At(partition).mutex.Lock();
    KVFS_CO_ASSIGN_OR_RETURN(const Epoch promised, LoadPromise(partition));
    epoch = {std::max(promised.number, above) + 1, self};
    std::vector<StoreWrite> writes(1, PromiseWrite(partition, epoch));
    KVFS_CO_ASSIGN_OR_RETURN(position, Write(partition, epoch, std::move(writes), true));
  }
  Status synced = co_await SyncPromise(partition, epoch, position);
  KVFS_CO_RETURN_IF_ERROR(synced);
  co_return epoch;
}

Task<Status> ReplicaStore::RequireRecovery(uint32_t partition, bool is_new, uint64_t version) {
  Partition& here = At(partition);
  auto guard = co_await here.mutex.Lock();
  KVFS_CO_RETURN_IF_ERROR(LoadPromise(partition).status());
  is_new = is_new || (here.recovering && here.is_new);
  std::vector<StoreWrite> writes(1, is_new ? RecoveringWrite(partition) : OutdatedWrite(partition));
  KVFS_CO_RETURN_IF_ERROR(store_->Apply(std::move(writes), {}).status());
  here.recovering = true;
  here.is_new = is_new;
  here.marked = false;
  here.mark_is_pending = false;
  here.required_version = version;
  co_return Status::Ok();
}

Task<Status> ReplicaStore::EndRecovery(uint32_t partition, Epoch promised, uint64_t version) {
  Partition& here = At(partition);
  Position position = 0;
  {
    auto guard = co_await here.mutex.Lock();
    KVFS_CO_ASSIGN_OR_RETURN(const Epoch before, LoadPromise(partition));
    if (version < here.required_version) {
      co_return StillRecovering();
    }
    promised = std::max(promised, before);
    std::vector<StoreWrite> writes(1, PromiseWrite(partition, promised));
    StoreWrite& marker = writes.emplace_back();
    marker.key = UnsyncedKey(partition);
    marker.value = options_.boot_id;
    KVFS_CO_ASSIGN_OR_RETURN(position, Write(partition, promised, std::move(writes), true));
  }
  Status synced = co_await store_->Sync(position);
  KVFS_CO_RETURN_IF_ERROR(synced);
  auto guard = co_await here.mutex.Lock();
  if (version < here.required_version) {
    co_return StillRecovering();
  }
  here.durable = std::max(here.durable, promised);
  here.recovering = false;
  here.marked = true;
  here.mark_position = position;
  here.mark_is_pending = false;
  co_return Status::Ok();
}

}  // namespace kvfs::replication
