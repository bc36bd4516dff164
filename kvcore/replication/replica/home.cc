#include "kvcore/replication/replica/home.h"

#include <cassert>
#include <utility>

#include "kvcore/base/coding.h"
#include "kvcore/model/keys.h"
#include "kvcore/model/messages.h"
#include "kvcore/model/pk_items.h"
#include "kvcore/model/store_items.h"
#include "kvcore/replication/merge/branch_merge.h"

namespace kvfs::replication {
namespace {

Bytes PromiseKey(uint32_t partition) {
  Bytes name = "promise";
  PutBigEndian16(&name, static_cast<uint16_t>(partition));
  return NodeLocalKey(name);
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

StoreWrite SuspectWrite(uint32_t partition) {
  StoreWrite write;
  write.key = UnsyncedKey(partition);
  write.value = "new";  // no boot has this name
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

Home::Home(const HomeOptions& options, LocalStore* store, Peers* peers, env::Scheduler* scheduler)
    : options_(options),
      store_(store),
      peers_(peers),
      scheduler_(scheduler),
      change_log_(options.change_log_bytes),
      differences_(store, options.page_bytes) {
  assert(options.partition_bits <= 16);
  const size_t count = size_t{1} << options.partition_bits;
  partitions_.reserve(count);
  for (size_t i = 0; i < count; ++i) {
    partitions_.push_back(std::make_unique<Partition>(scheduler));
  }
}

uint32_t Home::PartitionAt(ByteView pk) const {
  return PartitionOf(PlaceOf(pk), options_.partition_bits);
}

Result<Epoch> Home::Load(uint32_t partition) {
  Partition& here = At(partition);
  if (here.promised.has_value()) {
    return *here.promised;
  }
  const auto stored = store_->Get(PromiseKey(partition));
  Epoch epoch;
  if (stored.ok()) {
    ByteView in = *stored;
    if (!GetFixed64(&in, &epoch.number) || !GetFixed64(&in, &epoch.node) || !in.empty()) {
      return Status::Corruption("note of a promised epoch: malformed");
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
    here.suspect = mark.ok() && !here.marked;
    here.mark_position = store_->LastPosition();
    here.mark_is_pending = here.marked;  // it may be in the kernel only
  }
  here.promised = epoch;
  return epoch;
}

Result<Epoch> Home::LoadSound(uint32_t partition) {
  KVFS_ASSIGN_OR_RETURN(const Epoch promised, Load(partition));
  if (At(partition).suspect) {
    return Status::Unavailable("what this home held may have been lost with the power");
  }
  return promised;
}

Task<Result<Epoch>> Home::Promised(uint32_t partition) {
  auto guard = co_await At(partition).mutex.Lock();
  co_return LoadSound(partition);
}

Result<PkState> Home::LocalState(ByteView pk) {
  if (const auto note = store_->Get(SwitchKey(pk)); note.status().code() != Code::kNotFound) {
    return note.ok() ? BeingTakenOver() : note.status();
  }
  const auto stored = store_->Get(PkPrefix(pk) + kStateCk);
  if (stored.status().code() == Code::kNotFound) {
    return PkState{};
  }
  KVFS_RETURN_IF_ERROR(stored.status());
  return DecodePkState(*stored);
}

Status Home::Obey(uint32_t partition, const Epoch& epoch, std::vector<StoreWrite>* writes,
                  pb::HomeReply* reply) {
  KVFS_ASSIGN_OR_RETURN(const Epoch promised, LoadSound(partition));
  reply->set_granted(epoch >= promised);
  *reply->mutable_promised() = ToProto(std::max(epoch, promised));
  if (epoch > promised) {
    writes->push_back(PromiseWrite(partition, epoch));
  }
  return Status::Ok();
}

Result<Position> Home::Write(uint32_t partition, const Epoch& epoch, std::vector<StoreWrite> writes,
                             bool will_sync) {
  IndexWork(FirstPlace(partition, options_.partition_bits), &writes);
  Partition& here = At(partition);
  const bool mark = !options_.boot_id.empty() && !here.marked && !here.suspect;
  if (mark) {
    StoreWrite& note = writes.emplace_back();
    note.key = UnsyncedKey(partition);
    note.value = options_.boot_id;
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

Result<Position> Home::Advance(uint32_t partition, ByteView prefix, const Epoch& epoch,
                               const PkState& previous, const PkState& next,
                               std::vector<StoreWrite> writes, bool will_sync) {
  ChangeLog::Step step(prefix, previous, next, writes);
  writes.push_back(StateWrite(prefix, next));
  KVFS_ASSIGN_OR_RETURN(const Position position,
                        Write(partition, epoch, std::move(writes), will_sync));
  change_log_.Add(std::move(step));
  return position;
}

Task<Status> Home::Acknowledge(uint32_t partition, Position position, bool sync) {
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

Task<Status> Home::SyncPromise(uint32_t partition, const Epoch& epoch, Position position) {
  const Epoch promised = epoch;
  Status synced = co_await Acknowledge(partition, position, true);
  KVFS_CO_RETURN_IF_ERROR(synced);
  auto guard = co_await At(partition).mutex.Lock();
  At(partition).durable = std::max(At(partition).durable, promised);
  co_return Status::Ok();
}

Task<Result<pb::HomeReply>> Home::Promise(uint32_t partition, Epoch epoch) {
  if (partition >= partitions_.size()) {
    co_return Status::InvalidArgument("no such partition");
  }
  pb::HomeReply reply;
  Position position = 0;
  {
    auto guard = co_await At(partition).mutex.Lock();
    std::vector<StoreWrite> writes;
    KVFS_CO_RETURN_IF_ERROR(Obey(partition, epoch, &writes, &reply));
    if (!reply.granted() || epoch <= At(partition).durable) {
      co_return reply;
    }
    // What was promised before may have come with a transaction that nobody synced.
    position = store_->LastPosition();
    if (!writes.empty()) {
      KVFS_CO_ASSIGN_OR_RETURN(position, Write(partition, epoch, std::move(writes), true));
    }
  }
  Status synced = co_await SyncPromise(partition, epoch, position);
  KVFS_CO_RETURN_IF_ERROR(synced);
  co_return reply;
}

Task<Result<pb::HomeReply>> Home::State(Bytes pk, Epoch epoch) {
  const uint32_t partition = PartitionAt(pk);
  KVFS_CO_ASSIGN_OR_RETURN(pb::HomeReply reply, co_await Promise(partition, epoch));
  if (!reply.granted()) {
    co_return reply;
  }
  Position position = 0;
  {
    // Under the lock: what an older epoch writes meanwhile is refused or seen.
    auto guard = co_await At(partition).mutex.Lock();
    KVFS_CO_ASSIGN_OR_RETURN(const PkState state, LocalState(pk));
    *reply.mutable_state() = ToProto(state);
    position = store_->LastPosition();
  }
  Status safe = co_await Acknowledge(partition, position, false);
  KVFS_CO_RETURN_IF_ERROR(safe);
  co_return reply;
}

Task<Result<pb::HomeReply>> Home::Apply(pb::ApplyRequest request) {
  const uint32_t partition = PartitionAt(request.pk());
  const Bytes prefix = PkPrefix(request.pk());
  const Epoch epoch = FromProto(request.epoch());
  const PkState next = FromProto(request.next());
  const bool sync = request.sync();
  const Status admitted = co_await store_->Admit(static_cast<uint64_t>(request.ByteSizeLong()));
  const bool is_full = admitted.code() == Code::kNoSpace;
  if (!admitted.ok() && !is_full) {
    co_return admitted;
  }
  pb::HomeReply reply;
  reply.set_full(is_full);
  Position position = 0;
  {
    auto guard = co_await At(partition).mutex.Lock();
    std::vector<StoreWrite> writes = ToWrites(request.entries(), prefix);
    KVFS_CO_RETURN_IF_ERROR(Obey(partition, epoch, &writes, &reply));
    if (!reply.granted()) {
      co_return reply;
    }
    KVFS_CO_ASSIGN_OR_RETURN(const PkState state, LocalState(request.pk()));
    reply.set_applied(state == next || state == FromProto(request.previous()));
    *reply.mutable_state() = ToProto(reply.applied() ? next : state);
    if (!reply.applied()) {
      co_return reply;
    }
    position = store_->LastPosition();
    if (state != next) {
      KVFS_CO_ASSIGN_OR_RETURN(writes.emplace_back(), NoteLatest(request));
      KVFS_CO_ASSIGN_OR_RETURN(
          position, Advance(partition, prefix, epoch, state, next, std::move(writes), sync));
    }
  }
  Status safe = co_await Acknowledge(partition, position, sync);
  KVFS_CO_RETURN_IF_ERROR(safe);
  co_return reply;
}

Task<Result<pb::ReadReply>> Home::Read(pb::ReadRequest request, Realm realm) {
  const Bytes prefix = PkPrefix(request.pk());
  pb::ReadReply reply;
  reply.set_ok(true);
  const uint32_t partition = PartitionAt(request.pk());
  auto guard = co_await At(partition).mutex.Lock();
  KVFS_CO_RETURN_IF_ERROR(LoadSound(partition).status());
  if (!realm.is_everything()) {
    StoreItems items(store_);
    KVFS_CO_RETURN_IF_ERROR(CheckRead(&items, request, realm));
  }
  KVFS_CO_ASSIGN_OR_RETURN(const PkState state, LocalState(request.pk()));
  *reply.mutable_state() = ToProto(state);
  reply.set_state_only(request.state_only());
  KVFS_CO_ASSIGN_OR_RETURN(const bool branch, HoldsBranch(request.pk()));
  reply.set_branch(branch);
  if (request.to_reclaim()) {
    StoreItems items(store_);
    KVFS_CO_ASSIGN_OR_RETURN(const bool merged_work, HasMergedWork(&items, request.pk()));
    reply.set_merged_work(merged_work);
    reply.set_former_homes(options_.has_former_homes && options_.has_former_homes(partition));
  }
  if (request.state_only()) {
    request.clear_cks();
    request.clear_ranges();
  } else {
    KVFS_CO_ASSIGN_OR_RETURN(const bool strong, store_->Contains(prefix + kStrongCk));
    reply.set_strong(strong);
  }
  for (const Bytes& ck : request.cks()) {
    auto stored = store_->Get(prefix + ck);
    if (stored.ok()) {
      pb::Entry* const entry = reply.add_entries();
      entry->set_ck(ck);
      entry->set_value(std::move(*stored));
    } else if (stored.status().code() != Code::kNotFound) {
      co_return stored.status();
    }
  }
  for (const pb::Range& range : request.ranges()) {
    KVFS_CO_RETURN_IF_ERROR(
        ReadRange(store_, prefix, range, options_.page_bytes, reply.add_pages()));
  }
  const Position position = store_->LastPosition();
  guard.Release();
  Status safe = co_await Acknowledge(partition, position, false);
  KVFS_CO_RETURN_IF_ERROR(safe);
  co_return reply;
}

}  // namespace kvfs::replication
