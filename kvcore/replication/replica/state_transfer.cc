#include "kvcore/replication/replica/state_transfer.h"

#include <utility>

#include "kvcore/base/coding.h"
#include "kvcore/env/task_set.h"
#include "kvcore/model/keys.h"
#include "kvcore/model/latest_note.h"
#include "kvcore/model/messages.h"
#include "kvcore/model/pk_items.h"
#include "kvcore/model/store_items.h"

namespace kvfs::replication {
namespace {

constexpr uint64_t kPagesOfChanges = 8;  // Limits the recent changes in one reply.
constexpr int64_t kPauseMicros = 1000;   // Between batches, so that other tasks get the thread.

Bytes EncodeStates(const PkState& from, const PkState& to) {
  Bytes both;
  for (const PkState& state : {from, to}) {
    Bytes one;
    EncodePkState(state, &one);
    PutLengthPrefixed(&both, one);
  }
  return both;
}

Result<PkState> GetState(ByteView* in) {
  ByteView one;
  if (!GetLengthPrefixed(in, &one)) {
    return Status::Corruption("malformed local record of a state transfer");
  }
  return DecodePkState(one);
}

void AddWrites(ByteView pk, Changes changes, std::vector<StoreWrite>* writes) {
  const Bytes prefix = PkPrefix(pk);
  for (auto& [ck, value] : changes) {
    writes->push_back(WriteOf(prefix + ck, std::move(value)));
  }
}

}  // namespace

StateTransfer::StateTransfer(const Options& options, ReplicaStore* replica,
                             const BranchStore* branches, Peers* peers, env::Scheduler* scheduler)
    : options_(options),
      replica_(replica),
      store_(replica->local()),
      branches_(branches),
      peers_(peers),
      scheduler_(scheduler),
      differences_(store_, options.page_bytes) {}

Task<Result<pb::PageReply>> StateTransfer::ServePage(pb::PageRequest request) {
  pb::PageReply reply;
  auto guard = co_await replica_->Lock(replica_->PartitionOfKey(request.pk()));
  KVFS_CO_ASSIGN_OR_RETURN(const PkState state, replica_->StateOf(request.pk()));
  if (state != FromProto(request.state())) {
    KVFS_CO_ASSIGN_OR_RETURN(const bool is_known, AddRecentChanges(request, state, &reply));
    if (!is_known) {
      co_return pb::PageReply();
    }
    *reply.mutable_state() = ToProto(state);
  }
  reply.set_valid(true);
  Entries here(store_, PkPrefix(request.pk()), request.after());
  guard.Release();
  KVFS_CO_RETURN_IF_ERROR(AnswerPage(std::move(here), request, options_.page_bytes, &reply));
  co_return reply;
}

Result<bool> StateTransfer::AddRecentChanges(const pb::PageRequest& request, const PkState& state,
                                             pb::PageReply* reply) {
  const PkState asked = FromProto(request.state());
  if (state < asked) {
    return false;
  }
  if (request.after().empty()) {
    return true;
  }
  const Bytes prefix = PkPrefix(request.pk());
  const auto cks = replica_->change_log().Between(prefix, asked, state);
  if (!cks.has_value()) {
    return false;
  }
  StoreItems items(store_);
  uint64_t bytes = 0;
  for (auto ck = cks->begin(); ck != cks->end() && *ck <= request.after(); ++ck) {
    if (bytes > kPagesOfChanges * options_.page_bytes) {
      return false;
    }
    KVFS_ASSIGN_OR_RETURN(std::optional<Bytes> value, items.Read(prefix + *ck));
    pb::Entry* const entry = reply->add_entries();
    entry->set_ck(*ck);
    entry->set_erase(!value.has_value());
    entry->set_value(std::move(value).value_or(Bytes()));
    bytes += BytesOf(*entry);
  }
  return true;
}

Task<Result<pb::HomeReply>> StateTransfer::Install(Bytes pk, Epoch epoch, env::NodeId source,
                                                   PkState from, PkState to, bool sync) {
  const uint32_t partition = replica_->PartitionOfKey(pk);
  KVFS_CO_ASSIGN_OR_RETURN(const Epoch promised, co_await replica_->Promised(partition));
  Status pulled;
  if (epoch >= promised) {
    pulled = co_await Pull(pk, epoch, source, from, to);
  }
  pb::HomeReply reply;
  auto guard = co_await replica_->Lock(partition);
  std::vector<StoreWrite> promise;  // Unused: Pull() writes it if it changes the key.
  KVFS_CO_RETURN_IF_ERROR(replica_->CheckEpoch(partition, epoch, &promise, &reply));
  if (!reply.granted()) {
    co_return reply;
  }
  KVFS_CO_RETURN_IF_ERROR(pulled);
  KVFS_CO_ASSIGN_OR_RETURN(const PkState state, replica_->StateOf(pk));
  reply.set_applied(state >= to && state.epoch == to.epoch);  // An epoch has one history.
  *reply.mutable_state() = ToProto(state);
  const Position position = store_->LastPosition();
  guard.Release();
  Status safe = co_await replica_->AwaitSafeToReply(partition, position, sync);
  KVFS_CO_RETURN_IF_ERROR(safe);
  co_return reply;
}

Task<Status> StateTransfer::Pull(Bytes pk, Epoch epoch, env::NodeId source, PkState from,
                                 PkState to) {
  KVFS_CO_ASSIGN_OR_RETURN(const PkState own, replica_->StateOf(pk));
  if (own >= to) {
    co_return Status::Ok();
  }
  const Differences::Loan difference = differences_.Borrow(pk);
  if (difference == nullptr) {
    co_return TransferInProgress();
  }
  while (true) {
    const Status fetched = co_await Fetch(difference.get(), source, from);
    KVFS_CO_RETURN_IF_ERROR(fetched);
    const PkState reached = difference->state();
    const bool source_advanced = reached != from;
    if (source_advanced) {
      // Treats the later state as sent by its primary (rule 31). A sequence number above 1 shows
      // that a primary made it.
      if (reached < to || reached.epoch < epoch || reached.seq == 1) {
        co_return Status::Unavailable("the partition key changed during the state transfer");
      }
      from = to = reached;
      epoch = reached.epoch;
    }
    const bool is_staged = difference->is_staged();
    {
      const uint32_t partition = replica_->PartitionOfKey(pk);
      auto guard = co_await replica_->Lock(partition);
      KVFS_CO_ASSIGN_OR_RETURN(const Epoch promised, replica_->LoadPromise(partition));
      // A transfer planned by recovery acknowledges nothing, so a higher promise does not stop it.
      if (epoch < promised && (source_advanced || !replica_->IsRecovering(partition))) {
        co_return Status::Unavailable("another node is the primary now");
      }
      if (difference->base() >= to) {
        co_return Status::Ok();
      }
      KVFS_CO_RETURN_IF_ERROR(BeginSwitch(difference.get(), epoch, to));
    }
    Status switched = co_await FinishSwitch(pk);
    if (!switched.ok() || !is_staged || !source_advanced) {
      co_return switched;
    }
    // The source kept advancing during the slow staged switch, so another round follows.
  }
}

Task<Status> StateTransfer::Fetch(Difference* difference, env::NodeId source, PkState from) {
  KVFS_CO_ASSIGN_OR_RETURN(const PkState own, replica_->StateOf(difference->pk()));
  bool may_restart = true;
  if (difference->base() != own) {
    if (own == PkState{}) {
      difference->Begin(own, from, {});
    } else {
      difference->Begin(own, own, kBehindAllCks);  // Tries the source's change log first.
    }
  }
  do {
    KVFS_CO_ASSIGN_OR_RETURN(const pb::PageRequest request, difference->NextRequest());
    Bytes body = request.SerializeAsString();
    KVFS_CO_ASSIGN_OR_RETURN(const Bytes answer,
                             co_await peers_->Call(source, Method::kPage, std::move(body),
                                                   options_.page_timeout_micros));
    KVFS_CO_ASSIGN_OR_RETURN(const pb::PageReply page, Parse<pb::PageReply>(answer));
    if (page.valid()) {
      const Status added = co_await difference->Add(&request, &page);
      KVFS_CO_RETURN_IF_ERROR(added);
    } else if (std::exchange(may_restart, false)) {
      difference->Begin(own, from, {});
    } else {
      co_return Status::Unavailable("the partition key changed during the state transfer");
    }
    if (difference->is_long()) {
      differences_.SetBusy(difference->pk());
    }
  } while (!difference->is_complete());
  co_return Status::Ok();
}

Status StateTransfer::BeginSwitch(Difference* difference, const Epoch& epoch, const PkState& to) {
  const Bytes pk = difference->pk();
  const uint32_t partition = replica_->PartitionOfKey(pk);
  KVFS_ASSIGN_OR_RETURN(const Epoch promised, replica_->LoadPromise(partition));
  KVFS_ASSIGN_OR_RETURN(const PkState own, replica_->StateOf(pk));
  if (own != difference->base()) {
    return Status::Unavailable("the partition key changed locally during the comparison");
  }
  const PkState from = difference->state();
  const bool is_staged = difference->is_staged();
  Changes changes = difference->TakeChanges();
  difference->End();
  std::vector<StoreWrite> writes;
  if (epoch > promised) {
    writes.push_back(PromiseWrite(partition, epoch));
  }
  if (is_staged) {
    writes.push_back(WriteOf(SwitchKey(pk), EncodeStates(from, to)));
    KVFS_RETURN_IF_ERROR(replica_->Write(partition, epoch, std::move(writes), false).status());
  } else {
    KVFS_RETURN_IF_ERROR(RelabelLatest(pk, from, to, &changes));
    AddWrites(pk, std::move(changes), &writes);
    KVFS_RETURN_IF_ERROR(
        replica_->Advance(partition, PkPrefix(pk), epoch, own, to, std::move(writes), false)
            .status());
  }
  replica_->NotifyListener(pk, nullptr);
  return Status::Ok();
}

Task<Status> StateTransfer::FinishSwitch(Bytes pk) {
  const uint32_t partition = replica_->PartitionOfKey(pk);
  KVFS_CO_ASSIGN_OR_RETURN(const auto record, StoreItems(store_).Read(SwitchKey(pk)));
  if (!record.has_value()) {
    co_return Status::Ok();
  }
  differences_.SetBusy(pk);
  ByteView states = *record;
  KVFS_CO_ASSIGN_OR_RETURN(const PkState from, GetState(&states));
  KVFS_CO_ASSIGN_OR_RETURN(const PkState to, GetState(&states));
  Bytes after;
  for (bool is_last = false; !is_last;) {
    co_await env::SleepFor(scheduler_, kPauseMicros);
    const Status admitted = co_await AdmitEvenIfFull(store_, options_.page_bytes);
    KVFS_CO_RETURN_IF_ERROR(admitted);
    std::vector<StoreWrite> writes;
    KVFS_CO_ASSIGN_OR_RETURN(Changes changes,
                             Unstage(store_, pk, after, options_.page_bytes, &writes));
    is_last = changes.empty();
    if (is_last) {
      KVFS_CO_RETURN_IF_ERROR(RelabelLatest(pk, from, to, &changes));
      writes.push_back(StateWrite(PkPrefix(pk), to));
      writes.push_back(WriteOf(SwitchKey(pk), std::nullopt));
    } else {
      after = changes.rbegin()->first;
    }
    AddWrites(pk, std::move(changes), &writes);
    auto guard = co_await replica_->Lock(partition);
    KVFS_CO_RETURN_IF_ERROR(replica_->LoadPromise(partition).status());
    KVFS_CO_RETURN_IF_ERROR(replica_->Write(partition, {}, std::move(writes), false).status());
  }
  co_return Status::Ok();
}

Status StateTransfer::RelabelLatest(ByteView pk, const PkState& from, const PkState& to,
                                    Changes* changes) {
  const auto [latest, is_unchanged] = changes->try_emplace(LatestCk());
  if (is_unchanged) {
    KVFS_ASSIGN_OR_RETURN(latest->second, StoreItems(store_).Read(PkPrefix(pk) + LatestCk()));
  }
  KVFS_ASSIGN_OR_RETURN(latest->second, RenamedLatest(latest->second, from, to));
  return Status::Ok();
}

Task<Status> StateTransfer::FinishInterrupted() {
  KVFS_CO_ASSIGN_OR_RETURN(const std::vector<Bytes> pks, StagedPks(store_));
  for (const Bytes& pk : pks) {
    const auto difference = differences_.Has(pk) ? nullptr : differences_.Borrow(pk);
    if (difference != nullptr) {
      difference->End();
      const Status switched = co_await FinishSwitch(pk);
      KVFS_CO_RETURN_IF_ERROR(switched);
      const Status cleared = co_await difference->ClearStage();
      KVFS_CO_RETURN_IF_ERROR(cleared);
    }
  }
  co_return Status::Ok();
}

// A transfer from an empty source, so that a crash leaves either the whole key or nothing.
Task<Result<bool>> StateTransfer::Discard(Bytes pk, std::function<bool()> is_foreign) {
  const Differences::Loan difference = differences_.Borrow(pk);
  KVFS_CO_ASSIGN_OR_RETURN(bool has_branch, branches_->Contains(pk));
  if (difference == nullptr || has_branch) {
    co_return false;
  }
  KVFS_CO_ASSIGN_OR_RETURN(const PkState own, replica_->StateOf(pk));
  for (difference->Begin(own, {}, {}); !difference->is_complete();) {
    if (difference->is_long()) {
      co_await env::SleepFor(scheduler_, kPauseMicros);
    }
    KVFS_CO_ASSIGN_OR_RETURN(const pb::PageRequest request, difference->NextRequest());
    pb::PageReply nothing;
    for (int span = 0; span < request.spans_size(); ++span) {
      nothing.add_same(false);
    }
    nothing.set_more(request.holds_more());
    const Status added = co_await difference->Add(&request, &nothing);
    KVFS_CO_RETURN_IF_ERROR(added);
  }
  {
    auto guard = co_await replica_->Lock(replica_->PartitionOfKey(pk));
    KVFS_CO_ASSIGN_OR_RETURN(has_branch, branches_->Contains(pk));
    if (has_branch || !is_foreign()) {
      difference->End();
      co_return false;
    }
    KVFS_CO_RETURN_IF_ERROR(BeginSwitch(difference.get(), {}, {}));
  }
  const Status switched = co_await FinishSwitch(pk);
  KVFS_CO_RETURN_IF_ERROR(switched);
  co_return true;
}

}  // namespace kvfs::replication
