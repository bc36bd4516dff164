#include "kvcore/replication/replica/home.h"

#include <algorithm>
#include <array>
#include <set>
#include <utility>

#include "kvcore/model/keys.h"
#include "kvcore/model/latest_note.h"
#include "kvcore/model/messages.h"
#include "kvcore/model/pk_items.h"
#include "kvcore/model/store_items.h"
#include "kvcore/replication/branches/branch_merge.h"

namespace kvfs::replication {
namespace {

// What a transaction may write and be noted: more than any but the merge of a large branch, which
// is not to make a large branch again.
constexpr uint64_t kMaxLatestBytes = 1u << 20;

// What of the pk a branch holds too.
bool IsOfBranch(ByteView ck) { return ck.starts_with(kPkWorkCk) || CheckUserCk(ck).ok(); }

// Returns whether the transaction ends the key's last job and leaves it without items.
Result<bool> EmptiesKey(LocalStore* store, const Bytes& prefix, const pb::ApplyRequest& request) {
  std::set<ByteView> erased;
  for (const pb::Entry& entry : request.entries()) {
    if (!IsOfBranch(entry.ck())) {
      continue;
    }
    if (!entry.erase()) {
      return false;
    }
    erased.insert(entry.ck());
  }
  if (erased.empty() || !erased.rbegin()->starts_with(kPkWorkCk)) {
    return false;
  }
  // Later jobs come first: they are found at once, while the items may lie behind many deletions.
  const std::array ranges{
      std::pair(prefix + Bytes(*erased.rbegin()), PrefixEnd(prefix + kPkWorkCk)),
      std::pair(prefix + kFirstUserCk, prefix + kEndOfUserCks)};
  for (const auto& [begin, end] : ranges) {
    const auto stored = store->Scan(begin, end);
    for (; stored->Valid(); stored->Next()) {
      if (!erased.contains(stored->key().substr(prefix.size()))) {
        return false;
      }
    }
    KVFS_RETURN_IF_ERROR(stored->status());
  }
  return true;
}

}  // namespace

Task<Result<pb::HomeReply>> Home::Promise(uint32_t partition, Epoch epoch) {
  if (partition >= replica_->partition_count()) {
    co_return Status::InvalidArgument("no such partition");
  }
  pb::HomeReply reply;
  Position position = 0;
  {
    auto guard = co_await replica_->Lock(partition);
    std::vector<StoreWrite> writes;
    KVFS_CO_RETURN_IF_ERROR(replica_->CheckEpoch(partition, epoch, &writes, &reply));
    if (!reply.granted() || replica_->IsPromiseDurable(partition, epoch)) {
      co_return reply;
    }
    // What was promised before may have come with a transaction that nobody synced.
    position = store_->LastPosition();
    if (!writes.empty()) {
      KVFS_CO_ASSIGN_OR_RETURN(position,
                               replica_->Write(partition, epoch, std::move(writes), true));
    }
  }
  Status synced = co_await replica_->SyncPromise(partition, epoch, position);
  KVFS_CO_RETURN_IF_ERROR(synced);
  co_return reply;
}

Task<Result<pb::HomeReply>> Home::State(Bytes pk, Epoch epoch) {
  const uint32_t partition = replica_->PartitionOfKey(pk);
  KVFS_CO_ASSIGN_OR_RETURN(pb::HomeReply reply, co_await Promise(partition, epoch));
  if (!reply.granted()) {
    co_return reply;
  }
  Position position = 0;
  {
    // Under the lock: what an older epoch writes meanwhile is refused or seen.
    auto guard = co_await replica_->Lock(partition);
    KVFS_CO_ASSIGN_OR_RETURN(const PkState state, replica_->StateOf(pk));
    *reply.mutable_state() = ToProto(state);
    position = store_->LastPosition();
  }
  Status safe = co_await replica_->AwaitSafeToReply(partition, position, false);
  KVFS_CO_RETURN_IF_ERROR(safe);
  co_return reply;
}

Task<Result<pb::HomeReply>> Home::Apply(pb::ApplyRequest request) {
  co_return co_await ApplyBorrowed(&request, request.sync());
}

Task<Result<pb::HomeReply>> Home::ApplyBorrowed(const pb::ApplyRequest* borrowed, bool sync) {
  const pb::ApplyRequest& request = *borrowed;
  const uint32_t partition = replica_->PartitionOfKey(request.pk());
  const Bytes prefix = PkPrefix(request.pk());
  const Epoch epoch = FromProto(request.epoch());
  const PkState next = FromProto(request.next());
  const Status admitted = co_await store_->Admit(static_cast<uint64_t>(request.ByteSizeLong()));
  const bool is_full = admitted.code() == Code::kNoSpace;
  if (!admitted.ok() && !is_full) {
    co_return admitted;
  }
  pb::HomeReply reply;
  reply.set_full(is_full);
  Position position = 0;
  {
    auto guard = co_await replica_->Lock(partition);
    std::vector<StoreWrite> writes = ToWrites(request.entries(), prefix);
    KVFS_CO_RETURN_IF_ERROR(replica_->CheckEpoch(partition, epoch, &writes, &reply));
    if (!reply.granted()) {
      co_return reply;
    }
    KVFS_CO_ASSIGN_OR_RETURN(const PkState state, replica_->StateOf(request.pk()));
    reply.set_applied(state == next || state == FromProto(request.previous()));
    *reply.mutable_state() = ToProto(reply.applied() ? next : state);
    if (!reply.applied()) {
      co_return reply;
    }
    position = store_->LastPosition();
    if (state != next) {
      KVFS_CO_ASSIGN_OR_RETURN(writes.emplace_back(), NoteLatest(request));
      KVFS_CO_ASSIGN_OR_RETURN(position, replica_->Advance(partition, prefix, epoch, state, next,
                                                           std::move(writes), sync));
      replica_->NotifyListener(request.pk(), &request);
    }
  }
  Status safe = co_await replica_->AwaitSafeToReply(partition, position, sync);
  KVFS_CO_RETURN_IF_ERROR(safe);
  co_return reply;
}

Result<StoreWrite> Home::NoteLatest(const pb::ApplyRequest& request) {
  const Bytes prefix = PkPrefix(request.pk());
  StoreItems items(store_);
  StoreWrite write;
  write.key = prefix + LatestCk();
  std::optional<Bytes> value;
  if (request.entries_size() == 0) {
    // A stamp: whether a majority has what lies under it is as open as before.
    KVFS_ASSIGN_OR_RETURN(const auto before, items.Read(write.key));
    KVFS_ASSIGN_OR_RETURN(
        value, RenamedLatest(before, FromProto(request.previous()), FromProto(request.next())));
  } else {
    LatestNote latest;
    latest.state = FromProto(request.next());
    // The last record of a removed directory stays for good. No branch needs its deletions: if they
    // are lost, so is the end of the job, which then runs again.
    KVFS_ASSIGN_OR_RETURN(const bool is_last, EmptiesKey(store_, prefix, request));
    uint64_t bytes = 0;
    for (const pb::Entry& entry : request.entries()) {
      bytes += BytesOf(entry);
      if (!entry.erase() && (IsOfBranch(entry.ck()) || IsOutcomeCk(entry.ck()))) {
        latest.changes[entry.ck()].reset();
      } else if (entry.erase() && IsOfBranch(entry.ck()) && !is_last) {
        latest.changes.erase(entry.ck());
        KVFS_ASSIGN_OR_RETURN(const auto stored, items.Read(prefix + entry.ck()));
        if (stored.has_value()) {
          KVFS_ASSIGN_OR_RETURN(versioning::VersionedValue erased, versioning::Decode(*stored));
          for (versioning::Sibling& sibling : erased.siblings) {
            sibling.value.clear();
          }
          latest.changes[entry.ck()] = std::move(erased);
        }
      }
    }
    if (bytes <= kMaxLatestBytes) {
      value = EncodeLatest(latest);
    }
  }
  write.kind = value.has_value() ? StoreWrite::Kind::kPut : StoreWrite::Kind::kDelete;
  write.value = std::move(value).value_or("");
  return write;
}

Task<Result<pb::ReadReply>> Home::Read(pb::ReadRequest request, Realm realm) {
  const Bytes prefix = PkPrefix(request.pk());
  pb::ReadReply reply;
  reply.set_ok(true);
  const uint32_t partition = replica_->PartitionOfKey(request.pk());
  auto guard = co_await replica_->Lock(partition);
  KVFS_CO_RETURN_IF_ERROR(replica_->LoadPromiseIfServing(partition).status());
  if (!realm.is_everything()) {
    StoreItems items(store_);
    KVFS_CO_RETURN_IF_ERROR(CheckRead(&items, request, realm));
  }
  KVFS_CO_ASSIGN_OR_RETURN(const PkState state, replica_->StateOf(request.pk()));
  *reply.mutable_state() = ToProto(state);
  reply.set_state_only(request.state_only());
  KVFS_CO_ASSIGN_OR_RETURN(const bool branch, branches_->Contains(request.pk()));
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
  // After a power loss this replica may serve an earlier state, whose chunks must still exist.
  Status safe = co_await replica_->AwaitSafeToReply(partition, position, request.to_reclaim());
  KVFS_CO_RETURN_IF_ERROR(safe);
  co_return reply;
}

Task<Result<pb::ListReply>> Home::List(pb::ListRequest request) {
  const uint32_t partition = request.partition();
  if (partition >= replica_->partition_count()) {
    co_return Status::InvalidArgument("no such partition");
  }
  pb::ListReply reply;
  Epoch promised;
  Position position = 0;
  bool is_durable = false;
  {
    auto guard = co_await replica_->Lock(partition);
    KVFS_CO_ASSIGN_OR_RETURN(promised, replica_->LoadPromise(partition));
    reply.set_suspect(replica_->IsRecovering(partition));
    if (request.promised_only()) {
      *reply.mutable_promised() = ToProto(promised);
      co_return reply;
    }
    const Epoch epoch = FromProto(request.epoch());
    position = store_->LastPosition();
    if (epoch > promised) {
      promised = epoch;
      std::vector<StoreWrite> writes(1, PromiseWrite(partition, epoch));
      KVFS_CO_ASSIGN_OR_RETURN(position,
                               replica_->Write(partition, epoch, std::move(writes), true));
    }
    is_durable = replica_->IsPromiseDurable(partition, promised);
  }
  if (!is_durable) {
    Status synced = co_await replica_->SyncPromise(partition, promised, position);
    KVFS_CO_RETURN_IF_ERROR(synced);
  }
  {
    // Only now: what a lower epoch wrote before the promise is seen, after it there is none.
    auto guard = co_await replica_->Lock(partition);
    KVFS_CO_ASSIGN_OR_RETURN(promised, replica_->LoadPromise(partition));
    *reply.mutable_promised() = ToProto(promised);
    KVFS_CO_RETURN_IF_ERROR(ListStates(request, &reply));
    position = store_->LastPosition();
  }
  Status safe = co_await replica_->AwaitSafeToReply(partition, position, false);
  KVFS_CO_RETURN_IF_ERROR(safe);
  co_return reply;
}

Status Home::ListStates(const pb::ListRequest& request, pb::ListReply* reply) {
  const auto add = [&](const Bytes& pk) -> Status {
    KVFS_ASSIGN_OR_RETURN(const PkState state, replica_->StateOf(pk));
    pb::PkOf* const one = reply->add_pks();
    one->set_pk(pk);
    *one->mutable_state() = ToProto(state);
    return Status::Ok();
  };
  if (!request.only().empty()) {
    return add(request.only());
  }
  auto [at, end] = PartitionRange(request.partition(), options_.partition_bits);
  if (!request.after().empty()) {
    at = std::max(at, PrefixEnd(PkPrefix(request.after())));
  }
  for (uint64_t bytes = 0;;) {
    const auto entries = store_->Scan(at, end);
    if (!entries->Valid()) {
      return entries->status();
    }
    if (bytes >= options_.page_bytes) {
      reply->set_more(true);
      return Status::Ok();
    }
    KVFS_ASSIGN_OR_RETURN(const ParsedKey parsed, ParseKey(entries->key(), false));
    if (CheckUserPk(parsed.pk).ok()) {
      KVFS_RETURN_IF_ERROR(add(Bytes(parsed.pk)));
      bytes += parsed.pk.size() + 32;
    }
    at = PrefixEnd(PkPrefix(parsed.place, parsed.pk));
  }
}

}  // namespace kvfs::replication
