// The part of Home that hands whole partition keys out, takes them over and gives them up:
// doc/decisions/0115.
#include <algorithm>
#include <utility>

#include "kvcore/base/coding.h"
#include "kvcore/env/task_set.h"
#include "kvcore/model/keys.h"
#include "kvcore/model/messages.h"
#include "kvcore/model/pk_items.h"
#include "kvcore/model/store_items.h"
#include "kvcore/replication/replica/home.h"

namespace kvfs::replication {
namespace {

constexpr uint64_t kPagesOfChanges = 8;  // in one answer at the most
constexpr int64_t kPauseMicros = 1000;   // between two batches, for others to get the thread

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
    return Status::Corruption("note of a switch of a partition key: malformed");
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

Bytes SwitchKey(ByteView pk) { return StagePrefix(pk) + kStateCk; }

// ---- handing out -----------------------------------------------------------

Task<Result<pb::PageReply>> Home::Page(pb::PageRequest request) {
  pb::PageReply reply;
  auto guard = co_await At(PartitionAt(request.pk())).mutex.Lock();
  KVFS_CO_ASSIGN_OR_RETURN(const PkState state, LocalState(request.pk()));
  if (state != FromProto(request.state())) {
    KVFS_CO_ASSIGN_OR_RETURN(const bool is_known, AddChanged(request, state, &reply));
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

Result<bool> Home::AddChanged(const pb::PageRequest& request, const PkState& state,
                              pb::PageReply* reply) {
  const PkState asked = FromProto(request.state());
  if (state < asked) {
    return false;
  }
  if (request.after().empty()) {
    return true;
  }
  const Bytes prefix = PkPrefix(request.pk());
  const auto cks = change_log_.Between(prefix, asked, state);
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

// ---- taking over -----------------------------------------------------------

Task<Result<pb::HomeReply>> Home::Install(Bytes pk, Epoch epoch, env::NodeId source, PkState from,
                                          PkState to, bool sync) {
  const uint32_t partition = PartitionAt(pk);
  KVFS_CO_ASSIGN_OR_RETURN(const Epoch promised, co_await Promised(partition));
  Status taken;
  if (epoch >= promised) {
    taken = co_await TakeOver(pk, epoch, source, from, to);
  }
  pb::HomeReply reply;
  auto guard = co_await At(partition).mutex.Lock();
  std::vector<StoreWrite> promise;  // was written with the pk, if that has changed
  KVFS_CO_RETURN_IF_ERROR(Obey(partition, epoch, &promise, &reply));
  if (!reply.granted()) {
    co_return reply;
  }
  KVFS_CO_RETURN_IF_ERROR(taken);
  KVFS_CO_ASSIGN_OR_RETURN(const PkState state, LocalState(pk));
  reply.set_applied(state >= to && state.epoch == to.epoch);  // an epoch has one chain
  *reply.mutable_state() = ToProto(state);
  const Position position = store_->LastPosition();
  guard.Release();
  Status safe = co_await Acknowledge(partition, position, sync);
  KVFS_CO_RETURN_IF_ERROR(safe);
  co_return reply;
}

Task<Status> Home::TakeOver(Bytes pk, Epoch epoch, env::NodeId source, PkState from, PkState to) {
  KVFS_CO_ASSIGN_OR_RETURN(const PkState own, LocalState(pk));
  if (own >= to) {
    co_return Status::Ok();
  }
  const Differences::Loan difference = differences_.Borrow(pk);
  if (difference == nullptr) {
    co_return BeingTakenOver();
  }
  while (true) {
    const Status fetched = co_await Fetch(difference.get(), source, from);
    KVFS_CO_RETURN_IF_ERROR(fetched);
    const PkState reached = difference->state();
    const bool has_moved_on = reached != from;
    if (has_moved_on) {
      // As if its primary had sent it (rule 31). Only a primary counts beyond 1.
      if (reached < to || reached.epoch < epoch || reached.seq == 1) {
        co_return Status::Unavailable("the partition key changed while it was taken over");
      }
      from = to = reached;
      epoch = reached.epoch;
    }
    const bool is_staged = difference->is_staged();
    {
      const uint32_t partition = PartitionAt(pk);
      auto guard = co_await At(partition).mutex.Lock();
      KVFS_CO_ASSIGN_OR_RETURN(const Epoch promised, Load(partition));
      // What a rebuilding home has planned is no acknowledgement, so no promise stands against it.
      if (epoch < promised && (has_moved_on || !At(partition).suspect)) {
        co_return Status::Unavailable("another node is the primary now");
      }
      if (difference->base() >= to) {
        co_return Status::Ok();
      }
      KVFS_CO_RETURN_IF_ERROR(BeginSwitch(difference.get(), epoch, to));
    }
    Status switched = co_await FinishSwitch(pk);
    if (!switched.ok() || !is_staged || !has_moved_on) {
      co_return switched;  // else that took its time, and more has been written
    }
  }
}

Task<Status> Home::Fetch(Difference* difference, env::NodeId source, PkState from) {
  KVFS_CO_ASSIGN_OR_RETURN(const PkState own, LocalState(difference->pk()));
  bool may_begin_anew = true;
  if (difference->base() != own) {
    if (own == PkState{}) {
      difference->Begin(own, from, {});
    } else {
      difference->Begin(own, own, kBehindAllCks);  // mostly the source knows what has changed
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
    } else if (std::exchange(may_begin_anew, false)) {
      difference->Begin(own, from, {});
    } else {
      co_return Status::Unavailable("the partition key changed while it was taken over");
    }
    if (difference->is_long()) {
      differences_.SetBusy(difference->pk());
    }
  } while (!difference->is_complete());
  co_return Status::Ok();
}

// ---- switching -------------------------------------------------------------

Status Home::BeginSwitch(Difference* difference, const Epoch& epoch, const PkState& to) {
  const Bytes pk = difference->pk();
  const uint32_t partition = PartitionAt(pk);
  KVFS_ASSIGN_OR_RETURN(const Epoch promised, Load(partition));
  KVFS_ASSIGN_OR_RETURN(const PkState own, LocalState(pk));
  if (own != difference->base()) {
    return Status::Unavailable("the partition key changed here while it was compared");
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
    return Write(partition, epoch, std::move(writes), false).status();
  }
  KVFS_RETURN_IF_ERROR(Rename(pk, from, to, &changes));
  AddWrites(pk, std::move(changes), &writes);
  return Advance(partition, PkPrefix(pk), epoch, own, to, std::move(writes), false).status();
}

Task<Status> Home::FinishSwitch(Bytes pk) {
  const uint32_t partition = PartitionAt(pk);
  KVFS_CO_ASSIGN_OR_RETURN(const auto note, StoreItems(store_).Read(SwitchKey(pk)));
  if (!note.has_value()) {
    co_return Status::Ok();
  }
  differences_.SetBusy(pk);
  ByteView states = *note;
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
      KVFS_CO_RETURN_IF_ERROR(Rename(pk, from, to, &changes));
      writes.push_back(StateWrite(PkPrefix(pk), to));
      writes.push_back(WriteOf(SwitchKey(pk), std::nullopt));
    } else {
      after = changes.rbegin()->first;
    }
    AddWrites(pk, std::move(changes), &writes);
    auto guard = co_await At(partition).mutex.Lock();
    KVFS_CO_RETURN_IF_ERROR(Load(partition).status());
    KVFS_CO_RETURN_IF_ERROR(Write(partition, {}, std::move(writes), false).status());
  }
  co_return Status::Ok();
}

Status Home::Rename(ByteView pk, const PkState& from, const PkState& to, Changes* changes) {
  const auto [latest, is_unchanged] = changes->try_emplace(LatestCk());
  if (is_unchanged) {
    KVFS_ASSIGN_OR_RETURN(latest->second, StoreItems(store_).Read(PkPrefix(pk) + LatestCk()));
  }
  KVFS_ASSIGN_OR_RETURN(latest->second, RenamedLatest(latest->second, from, to));
  return Status::Ok();
}

Task<Status> Home::FinishStaged() {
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

// ---- giving up -------------------------------------------------------------

// It is taken over from nowhere: what is left is the whole of the pk in an older state, or nothing,
// as of any home that lags.
Task<Result<bool>> Home::Discard(Bytes pk, std::function<bool()> is_foreign) {
  const Differences::Loan difference = differences_.Borrow(pk);
  KVFS_CO_ASSIGN_OR_RETURN(bool has_branch, HoldsBranch(pk));
  if (difference == nullptr || has_branch) {
    co_return false;
  }
  KVFS_CO_ASSIGN_OR_RETURN(const PkState own, LocalState(pk));
  for (difference->Begin(own, {}, {}); !difference->is_complete();) {
    if (difference->is_long()) {
      co_await env::SleepFor(scheduler_, kPauseMicros);
    }
    KVFS_CO_ASSIGN_OR_RETURN(const pb::PageRequest request, difference->NextRequest());
    pb::PageReply nothing;
    nothing.mutable_same()->Resize(request.spans_size(), false);
    nothing.set_more(request.holds_more());
    const Status added = co_await difference->Add(&request, &nothing);
    KVFS_CO_RETURN_IF_ERROR(added);
  }
  {
    auto guard = co_await At(PartitionAt(pk)).mutex.Lock();
    KVFS_CO_ASSIGN_OR_RETURN(has_branch, HoldsBranch(pk));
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
