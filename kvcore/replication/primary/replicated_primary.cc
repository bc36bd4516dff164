#include "kvcore/replication/primary/replicated_primary.h"

#include <algorithm>
#include <cassert>
#include <optional>
#include <utility>

#include "kvcore/base/hash.h"
#include "kvcore/model/expiry.h"
#include "kvcore/model/keys.h"
#include "kvcore/model/messages.h"
#include "kvcore/model/ping.h"
#include "kvcore/model/store_items.h"
#include "kvcore/replication/primary/election_backoff.h"
#include "kvcore/replication/quorum/absent_replicas.h"

namespace kvfs::replication {
namespace {

using Verdict = Quorum::Verdict;

// Looking for outcomes to forget costs a scan, so it is not done with every transaction: with every
// 16th about, whatever pattern there is in the sequences that come to one pk.
bool IsTimeToExpire(uint64_t sequence) {
  constexpr uint64_t kGoldenRatio = 0x9e3779b97f4a7c15;  // Knuth's multiplicative hash
  return (sequence * kGoldenRatio) >> 60 == 0;
}

Status Deposed() { return Status::Unavailable("another node is the primary now"); }
Status NoMajority(const AbsentReplicas& absent = {}) {
  return {Code::kUnavailable, DescribeNoQuorum(absent), Reason::kNoMajority};
}
Status Closing() { return Status::Unavailable("the node is stopping"); }
Status NotReached(Verdict verdict) {
  switch (verdict) {
    case Verdict::kDenied:
      return Deposed();
    case Verdict::kFailed:
      return NoMajority();
    default:
      return Status::Unavailable("the cluster layout changed during the request");
  }
}

Status Unknown() {
  return {Code::kOutcomeUnknown,
          "a majority of the replicas did not confirm the write; it may still take effect"};
}

pb::SubmitReply ReplyOf(const Result<Outcome>& decided) {
  pb::SubmitReply reply;
  if (decided.ok()) {
    reply.set_decided(true);
    reply.mutable_outcome()->set_conflict(decided->conflict);
    reply.mutable_outcome()->set_failed_assert(decided->failed_assert);
    reply.mutable_outcome()->set_version_high(decided->version.high);
    reply.mutable_outcome()->set_version_low(decided->version.low);
    return reply;
  }
  SetError(decided.status(), &reply);
  return reply;
}

pb::ReadReply ReadError(const Status& status) {
  pb::ReadReply reply;
  SetError(status, &reply);
  return reply;
}

}  // namespace

struct ReplicatedPrimary::Key {
  explicit Key(env::Scheduler* scheduler) : merging(scheduler), mutex(scheduler) {}

  env::AsyncMutex merging;  // see MergeTurn
  env::AsyncMutex mutex;
  std::atomic<int> waiting{0};
  // What is known of the pk, and under which epoch; guarded by `mutex`.
  std::optional<PkState> settled;
  Epoch settled_under;
};

struct ReplicatedPrimary::Partition {
  explicit Partition(env::Scheduler* scheduler) : gaining(scheduler) {}

  env::AsyncMutex gaining;  // one attempt at a reign at a time; taken before `mutex`
  std::mutex mutex;         // guards the rest
  std::optional<Epoch> reign;
  uint64_t version = 0;         // of the layouts by which the reign was gained
  uint64_t highest_number = 0;  // seen elsewhere
  std::map<Bytes, std::shared_ptr<Key>> keys;
  ElectionBackoff backoff;

  void NoteSuccess() {
    const std::lock_guard lock(mutex);
    backoff.NoteSuccess();
  }
};

ReplicatedPrimary::ReplicatedPrimary(const ReplicatedPrimaryOptions& options, const Parts& parts)
    : options_(options),
      parts_(parts),
      lagging_(options.max_hints),
      full_homes_(parts.clock),
      pusher_(
          options.pusher, options.self, parts.peers, parts.scheduler,
          [this](const Reign& reign, const Epoch& promised) { EndReign(reign, promised); },
          [this](env::NodeId home, const Bytes& pk) { lagging_.Missed(home, pk); },
          [this](uint32_t partition) { return FailedWithoutMajority(partition); },
          [this](env::NodeId home, bool is_full) { full_homes_.Note(home, is_full); }),
      tasks_(parts.scheduler) {
  const size_t count = size_t{1} << options.partition_bits;
  for (size_t i = 0; i < count; ++i) {
    partitions_.push_back(std::make_unique<Partition>(parts.scheduler));
  }
}

ReplicatedPrimary::~ReplicatedPrimary() = default;

Task<void> ReplicatedPrimary::Close() {
  job_.Interrupt();
  co_await pusher_.Close();
  co_await job_.Stop();
  co_await tasks_.Drain();
}

// ---- reigns ----------------------------------------------------------------

bool ReplicatedPrimary::Reigns(const Reign& reign) {
  Partition& here = *partitions_[reign.partition];
  std::lock_guard lock(here.mutex);
  return here.reign == reign.epoch && here.version == parts_.placement->Version();
}

bool ReplicatedPrimary::HasReign(uint32_t partition) {
  Partition& here = *partitions_[partition];
  std::lock_guard lock(here.mutex);
  return here.reign.has_value() && here.version == parts_.placement->Version();
}

void ReplicatedPrimary::EndReign(const Reign& reign, const Epoch& promised) {
  Partition& here = *partitions_[reign.partition];
  std::lock_guard lock(here.mutex);
  here.highest_number = std::max(here.highest_number, promised.number);
  if (here.reign == reign.epoch) {
    here.reign.reset();
  }
}

Task<Result<Epoch>> ReplicatedPrimary::EnsureReign(uint32_t partition) {
  Partition& here = *partitions_[partition];
  auto gaining = co_await here.gaining.Lock();
  Electorate electorate = parts_.placement->ElectorateOf(partition);
  const uint64_t version = electorate.version;
  if (!electorate.Includes(options_.self)) {
    co_return Status::Unavailable("this node is not a replica of the partition");
  }
  KVFS_CO_ASSIGN_OR_RETURN(Epoch promised, co_await parts_.replica->store.Promised(partition));
  int64_t pause = 0;
  {
    std::lock_guard lock(here.mutex);
    if (here.reign.has_value() && promised <= *here.reign && here.version == version) {
      co_return *here.reign;
    }
    here.reign.reset();
    if (promised.node != options_.self) {
      pause = here.backoff.NextPause(parts_.clock->MonotonicMicros(),
                                     SipHash24({options_.self, promised.number}, {}));
    }
  }
  if (pause > 0) {
    (void)co_await job_.Sleep(pause);
    KVFS_CO_ASSIGN_OR_RETURN(promised, co_await parts_.replica->store.Promised(partition));
  }
  Epoch epoch;
  {
    std::lock_guard lock(here.mutex);
    epoch = {std::max(promised.number, here.highest_number) + 1, options_.self};
  }
  pb::PromiseRequest request;
  request.set_partition(partition);
  *request.mutable_epoch() = ToProto(epoch);
  Bytes body = request.SerializeAsString();
  std::vector<env::NodeId> homes = electorate.homes;
  const auto round =
      std::make_shared<Round>(std::move(electorate), parts_.placement, parts_.scheduler);
  const Reign reign{partition, epoch};
  const Verdict verdict =
      co_await pusher_.Ask(std::move(homes), reign, Method::kPromise, std::move(body), round);
  if (verdict != Verdict::kReached) {
    // A home may have promised this epoch and not been heard; the next attempt takes another.
    EndReign(reign, epoch);
    co_return NotReached(verdict);
  }
  std::lock_guard lock(here.mutex);
  here.reign = epoch;
  here.version = version;
  co_return epoch;
}

std::shared_ptr<ReplicatedPrimary::Key> ReplicatedPrimary::KeyOf(uint32_t partition,
                                                                 const Bytes& pk) {
  Partition& here = *partitions_[partition];
  std::lock_guard lock(here.mutex);
  if (here.keys.size() > options_.max_keys >> options_.partition_bits && !here.keys.contains(pk)) {
    // Those nobody is using are settled again when they are asked for.
    std::erase_if(here.keys, [](const auto& entry) { return entry.second.use_count() == 1; });
  }
  std::shared_ptr<Key>& key = here.keys[pk];
  if (key == nullptr) {
    key = std::make_shared<Key>(parts_.scheduler);
  }
  return key;
}

Task<ReplicatedPrimary::MergeTurn> ReplicatedPrimary::AwaitMergeTurn(Bytes pk) {
  MergeTurn turn;
  turn.key = KeyOf(PartitionAt(pk), pk);
  turn.guard = co_await turn.key->merging.Lock();
  co_return std::move(turn);
}

Task<Result<ReplicatedPrimary::Hold>> ReplicatedPrimary::LockSettled(Bytes pk) {
  if (parts_.replica->transfer.IsBusy(pk)) {
    co_return TransferInProgress();  // the next home does it meanwhile, and is not deposed
  }
  Hold hold;
  hold.reign.partition = PartitionAt(pk);
  KVFS_CO_ASSIGN_OR_RETURN(hold.reign.epoch, co_await EnsureReign(hold.reign.partition));
  hold.key = KeyOf(hold.reign.partition, pk);
  if (hold.key->waiting.fetch_add(1) >= options_.max_waiting) {
    hold.key->waiting.fetch_sub(1);
    co_return Status::Busy("too many requests are waiting for the same partition key");
  }
  hold.guard = co_await hold.key->mutex.Lock();
  hold.key->waiting.fetch_sub(1);
  if (job_.is_stopping()) {
    co_return Closing();
  }
  if (!Reigns(hold.reign)) {
    co_return Deposed();
  }
  if (!hold.key->settled.has_value() || hold.key->settled_under != hold.reign.epoch) {
    Status settled = co_await Settle(hold, pk);
    KVFS_CO_RETURN_IF_ERROR(settled);
  }
  co_return std::move(hold);
}

// ---- what predecessors left ------------------------------------------------

Task<Status> ReplicatedPrimary::Settle(const Hold& hold, Bytes pk) {
  const Electorate electorate = parts_.placement->ElectorateOf(hold.reign.partition);
  pb::StateRequest request;
  request.set_pk(pk);
  *request.mutable_epoch() = ToProto(hold.reign.epoch);
  Bytes body = request.SerializeAsString();
  const auto round = std::make_shared<Round>(electorate, parts_.placement, parts_.scheduler);
  const Verdict verdict =
      co_await pusher_.Ask(electorate.homes, hold.reign, Method::kState, std::move(body), round);
  if (verdict != Verdict::kReached) {
    co_return NotReached(verdict);
  }
  const std::map<env::NodeId, PkState> states = round->Granted();
  KVFS_CO_ASSIGN_OR_RETURN(const PkState own, parts_.replica->store.StateOf(pk));
  PkState highest = own;
  env::NodeId holder = options_.self;
  for (const auto& [home, state] : states) {
    if (state > highest) {
      highest = state;
      holder = home;
    }
  }
  const bool is_decided = electorate.HasMajority([&](env::NodeId home) {
    const auto told = states.find(home);
    return told != states.end() && told->second == highest;
  });
  Status committed;
  PkState settled = highest;
  if (own != highest || !is_decided) {
    // Nobody may ever have been told of it, or somebody may have: from now on it is in force, under
    // this epoch, so that no older state found later outranks it.
    settled = After(highest, hold.reign.epoch);
    if (own != highest) {
      KVFS_CO_ASSIGN_OR_RETURN(const pb::HomeReply installed,
                               co_await parts_.replica->transfer.Install(
                                   pk, hold.reign.epoch, holder, highest, settled, false));
      if (!installed.granted() || !installed.applied()) {
        EndReign(hold.reign, FromProto(installed.promised()));
        co_return Deposed();
      }
    }
    pb::ApplyRequest stamp;
    stamp.set_pk(pk);
    *stamp.mutable_epoch() = ToProto(hold.reign.epoch);
    *stamp.mutable_previous() = ToProto(highest);
    *stamp.mutable_next() = ToProto(settled);
    committed = co_await Replicate(hold, std::move(stamp));
    KVFS_CO_RETURN_IF_ERROR(committed);
  }
  hold.key->settled = settled;
  hold.key->settled_under = hold.reign.epoch;
  co_return committed;
}

Task<Status> ReplicatedPrimary::Confirm(const Hold& hold) {
  Electorate electorate = parts_.placement->ElectorateOf(hold.reign.partition);
  pb::PromiseRequest request;
  request.set_partition(hold.reign.partition);
  *request.mutable_epoch() = ToProto(hold.reign.epoch);
  Bytes body = request.SerializeAsString();
  std::vector<env::NodeId> homes = electorate.homes;
  const auto round =
      std::make_shared<Round>(std::move(electorate), parts_.placement, parts_.scheduler);
  const Verdict verdict =
      co_await pusher_.Ask(std::move(homes), hold.reign, Method::kPromise, std::move(body), round);
  if (verdict != Verdict::kReached) {
    co_return NotReached(verdict);
  }
  partitions_[hold.reign.partition]->NoteSuccess();
  co_return Status::Ok();
}

// ---- transactions ----------------------------------------------------------

Task<Status> ReplicatedPrimary::SyncAtMajority(const Hold& hold, Bytes pk) {
  KVFS_CO_ASSIGN_OR_RETURN(const PkState state, parts_.replica->store.StateOf(pk));
  pb::ApplyRequest nothing;
  nothing.set_pk(pk);
  *nothing.mutable_epoch() = ToProto(hold.reign.epoch);
  *nothing.mutable_previous() = ToProto(state);
  *nothing.mutable_next() = ToProto(After(state, hold.reign.epoch));
  nothing.set_sync(true);
  co_return co_await Replicate(hold, std::move(nothing));
}

Task<Status> ReplicatedPrimary::Replicate(const Hold& hold, pb::ApplyRequest request) {
  Electorate electorate = parts_.placement->ElectorateOf(hold.reign.partition);
  const auto entry = std::make_shared<const pb::ApplyRequest>(std::move(request));
  // Here first: what cannot be written here is refused before anybody has it.
  // It is synced below, while the others do.
  const auto applied = co_await parts_.replica->home.ApplyBorrowed(entry.get(), /*sync=*/false);
  if (!applied.ok()) {
    const auto state = parts_.replica->store.StateOf(entry->pk());
    if (state.ok() && *state == FromProto(entry->previous())) {
      co_return applied.status();
    }
    // It lies here, but could not be made durable: whoever settles the pk next takes it up.
    hold.key->settled.reset();
    co_return Unknown();
  }
  if (!applied->granted() || !applied->applied()) {
    EndReign(hold.reign, FromProto(applied->promised()));
    co_return Deposed();
  }
  hold.key->settled.reset();  // until a majority has it
  auto groups = SiteRelay::Groups(electorate, electorate.SiteOf(options_.self));
  const auto round =
      std::make_shared<Round>(std::move(electorate), parts_.placement, parts_.scheduler);
  const Position position = parts_.store->LastPosition();
  Task<Verdict> pushing = pusher_.Push(std::move(groups), hold.reign, entry, round);
  Status synced;
  if (entry->sync()) {
    synced = co_await parts_.store->Sync(position);
  }
  const Verdict verdict = co_await pushing;
  if (verdict != Verdict::kReached || !synced.ok()) {  // the majority counts this home
    co_return Unknown();
  }
  hold.key->settled = FromProto(entry->next());
  if (!entry->entries().empty()) {
    partitions_[hold.reign.partition]->NoteSuccess();
  }
  co_return Status::Ok();
}

Result<Outcome> ReplicatedPrimary::Recorded(const pb::SubmitRequest& request) {
  const OpId op{request.op().session(), request.op().sequence()};
  KVFS_ASSIGN_OR_RETURN(const Bytes stored, parts_.store->Get(OutcomeKey(request.pk(), op)));
  return DecodeOutcome(stored);
}

Task<Status> ReplicatedPrimary::HaveRoom(uint32_t partition, uint64_t bytes) {
  Status here = co_await parts_.store->Admit(bytes);
  KVFS_CO_RETURN_IF_ERROR(here);
  const bool have_room = parts_.placement->ElectorateOf(partition).HasMajority(
      [&](env::NodeId home) { return home == options_.self || !full_homes_.Contains(home); });
  co_return have_room ? Status::Ok()
                      : Status::NoSpace("too many replicas of the partition are out of space");
}

Task<Result<Outcome>> ReplicatedPrimary::Decide(const Hold& hold, pb::SubmitRequest request,
                                                Realm realm, versioning::HybridTime* time) {
  StoreItems items(parts_.store);
  if (!realm.is_everything()) {  // the pk is settled: what it is here it is
    KVFS_CO_RETURN_IF_ERROR(CheckChange(&items, TxnOf(request), realm));
  }
  Result<Outcome> recorded = Recorded(request);
  if (recorded.ok()) {
    // What lies here may come from a later primary that no majority has followed yet.
    Status confirmed;
    if (request.sync()) {
      confirmed = co_await SyncAtMajority(hold, request.pk());
    } else {
      confirmed = co_await Confirm(hold);
    }
    KVFS_CO_RETURN_IF_ERROR(confirmed);
    co_return recorded;
  }
  if (recorded.status().code() != Code::kNotFound) {
    co_return recorded.status();
  }
  const uint64_t session = request.op().session();
  KVFS_CO_ASSIGN_OR_RETURN(const uint64_t expired_below,
                           ExpiredBelow(&items, request.pk(), session));
  if (request.op().sequence() < expired_below) {
    // A request that was under way for very long, or one about what nobody may ask for: it does not
    // happen now.
    Status confirmed = co_await Confirm(hold);
    KVFS_CO_RETURN_IF_ERROR(confirmed);
    Outcome expired;
    expired.conflict = true;
    co_return expired;
  }
  KVFS_CO_ASSIGN_OR_RETURN(const uint64_t counter, co_await parts_.dots->Take(1));
  const Txn txn = TxnOf(request);
  TxnContext context;
  context.place = PlaceOf(txn.pk);
  context.work_place = FirstPlace(hold.reign.partition, options_.partition_bits);
  context.dot = {options_.storage_epoch, counter};
  context.time = parts_.hybrid_clock->Now(parts_.clock->WallNanos());
  context.epoch = hold.reign.epoch;
  context.keep_state = true;
  KVFS_CO_ASSIGN_OR_RETURN(TxnPlan plan, PlanTxn(txn, context, &items));

  Outcome outcome;
  pb::ApplyRequest apply;
  const Bytes prefix = PkPrefix(txn.pk);
  if (plan.failed_assert.has_value()) {
    outcome.conflict = true;
    outcome.failed_assert = static_cast<uint32_t>(*plan.failed_assert);
    if (request.attempt() == 1) {
      Status confirmed = co_await Confirm(hold);
      KVFS_CO_RETURN_IF_ERROR(confirmed);
      co_return outcome;
    }
    // An earlier attempt may still be under way; it must find this answer, not try again.
    KVFS_CO_ASSIGN_OR_RETURN(plan.previous, parts_.replica->store.StateOf(txn.pk));
    plan.next = After(plan.previous, hold.reign.epoch);
  } else {
    if (!request.may_use_reserve()) {
      Status room = co_await HaveRoom(hold.reign.partition, request.ByteSizeLong());
      KVFS_CO_RETURN_IF_ERROR(room);
    }
    outcome.version = plan.version;
    plan.writes.pop_back();  // the state: every home writes its own
    ToEntries(plan.writes, prefix.size(), apply.mutable_entries());
  }
  pb::Entry* const record = apply.add_entries();
  record->set_ck(
      OutcomeKey(txn.pk, {request.op().session(), request.op().sequence()}).substr(prefix.size()));
  record->set_value(EncodeOutcome(outcome));
  // The end of a job may be the last transaction ever, as on the key of a removed directory.
  if (request.settled() > expired_below &&
      (!txn.work_erases.empty() || IsTimeToExpire(request.op().sequence()))) {
    KVFS_CO_RETURN_IF_ERROR(Expire(parts_.store, txn.pk, session,
                                   std::min(request.settled(), request.op().sequence()),
                                   apply.mutable_entries()));
  }
  apply.set_pk(txn.pk);
  *apply.mutable_epoch() = ToProto(hold.reign.epoch);
  *apply.mutable_previous() = ToProto(plan.previous);
  *apply.mutable_next() = ToProto(plan.next);
  apply.set_sync(request.sync());
  Status replicated = co_await Replicate(hold, std::move(apply));
  KVFS_CO_RETURN_IF_ERROR(replicated);
  if (parts_.changed && !outcome.conflict && !txn.writes.empty()) {
    std::vector<Bytes> cks;
    for (const Write& write : txn.writes) {
      cks.push_back(write.ck);
    }
    parts_.changed(txn.pk, cks, session);
  }
  // What is strong nobody is to go on by, but to ask for.
  KVFS_CO_ASSIGN_OR_RETURN(const bool is_strong, parts_.store->Contains(prefix + kStrongCk));
  *time = outcome.conflict || is_strong || plan.is_overtaken ? 0 : context.time;
  co_return outcome;
}

uint32_t ReplicatedPrimary::PartitionAt(ByteView pk) const {
  return PartitionOf(PlaceOf(pk), options_.partition_bits);
}

bool ReplicatedPrimary::KnowsOfNoMajority(uint32_t partition) {
  return parts_.watch != nullptr && parts_.watch->KnowsOfNone(partition);
}

bool ReplicatedPrimary::FailedWithoutMajority(uint32_t partition) {
  if (parts_.watch != nullptr) {
    parts_.watch->OnFailure(partition);
  }
  return KnowsOfNoMajority(partition);
}

Status ReplicatedPrimary::NoQuorum(uint32_t partition) {
  AbsentReplicas absent = parts_.watch->AbsentFrom(partition);
  if (parts_.replica->store.IsRecovering(partition)) {
    absent.recovering.insert(options_.self);
  }
  return NoMajority(absent);
}

Task<pb::SubmitReply> ReplicatedPrimary::Submit(pb::SubmitRequest request, Realm realm) {
  const uint32_t partition = PartitionAt(request.pk());
  if (KnowsOfNoMajority(partition)) {
    const Result<Outcome> refused = NoQuorum(partition);
    co_return ReplyOf(refused);
  }
  Bytes pk = request.pk();
  auto hold = co_await LockSettled(std::move(pk));
  versioning::HybridTime time = 0;
  Result<Outcome> decided = Unknown();
  if (hold.ok()) {
    decided = co_await Decide(*hold, std::move(request), realm, &time);
  } else {
    decided = hold.status();
  }
  pb::SubmitReply reply = ReplyOf(decided);
  reply.set_time(time);
  if (!reply.decided() && FailedWithoutMajority(partition)) {
    reply.set_no_majority(true);  // found out meanwhile
  }
  if (hold.ok() && hold->key->settled.has_value()) {
    *reply.mutable_state() = ToProto(*hold->key->settled);
  }
  co_return reply;
}

Task<pb::ReadReply> ReplicatedPrimary::Read(pb::ReadRequest request, Realm realm) {
  const uint32_t partition = PartitionAt(request.pk());
  if (KnowsOfNoMajority(partition)) {
    co_return ReadError(NoQuorum(partition));
  }
  Bytes pk = request.pk();
  auto hold = co_await LockSettled(std::move(pk));
  Status failed = hold.status();
  if (hold.ok() && request.recover_only()) {
    co_return pb::ReadReply();
  }
  if (hold.ok()) {
    auto read = co_await parts_.replica->home.Read(std::move(request), realm);
    failed = read.status();
    if (read.ok()) {
      failed = co_await Confirm(*hold);
    }
    if (failed.ok()) {
      co_return std::move(*read);
    }
  }
  pb::ReadReply reply = ReadError(failed);
  reply.set_no_majority(reply.no_majority() || FailedWithoutMajority(partition));
  co_return reply;
}

env::BackgroundJob::Spec ReplicatedPrimary::JobSpec() {
  return {.kind = {"key-handoff", "send missed writes to replicas"},
          .pass = [this] { return RepairLagging(); },
          .pause_micros = options_.hints_every_micros};
}

Task<env::PassResult> ReplicatedPrimary::RepairLagging() {
  constexpr size_t kAtOnce = 64;
  Result<bool> has_worked = false;
  for (const auto& [home, count] : lagging_.Counts()) {
    const Status answer = co_await Ping(parts_.peers, home, options_.pusher.call_timeout_micros);
    for (const Bytes& pk : answer.ok() ? lagging_.Take(home, kAtOnce) : std::vector<Bytes>()) {
      pb::RepairRequest repair;
      repair.set_pk(pk);
      // Even if it was deposed unawares: its successor may be the very replica that lags.
      repair.set_as_primary(HasReign(PartitionAt(pk)));
      (void)co_await Repair(std::move(repair));
      if (HasReign(PartitionAt(pk))) {
        continue;
      }
      const bool is_done = co_await HandOver(home, pk);
      if (!is_done) {
        lagging_.Missed(home, pk);
      }
    }
    if (answer.ok() && count > 0 && lagging_.Counts()[home] >= count) {
      has_worked = Status::Unavailable("node " + std::to_string(home) + " is not catching up");
    } else if (answer.ok() && has_worked.ok()) {
      has_worked = true;
    }
  }
  co_return env::WorkedIf(has_worked);
}

Task<bool> ReplicatedPrimary::HandOver(env::NodeId home, Bytes pk) {
  const Electorate electorate = parts_.placement->ElectorateOf(PartitionAt(pk));
  if (!electorate.Includes(home) || !electorate.Includes(options_.self)) {
    co_return true;  // a change of the layout has seen to it
  }
  pb::ReadRequest ask;
  ask.set_pk(pk);
  ask.set_state_only(true);
  Bytes body = ask.SerializeAsString();
  const auto answer = co_await parts_.peers->Call(home, Method::kRead, std::move(body),
                                                  options_.pusher.call_timeout_micros);
  const auto there =
      answer.ok() ? Parse<pb::ReadReply>(*answer) : Result<pb::ReadReply>(answer.status());
  // What this home holds is no less than what the other has missed.
  const auto here = parts_.replica->store.StateOf(pk);
  if (there.ok() && there->ok() && here.ok() && FromProto(there->state()) >= *here) {
    co_return true;
  }
  pb::RepairRequest repair;
  repair.set_pk(std::move(pk));
  const Bytes request = repair.SerializeAsString();
  for (const env::NodeId other : electorate.homes) {
    if (other != options_.self && other != home) {
      body = request;
      const auto told = co_await parts_.peers->Call(other, Method::kRepair, std::move(body),
                                                    options_.pusher.call_timeout_micros);
      (void)told.ok();  // the next look tells
    }
  }
  co_return false;
}

Task<pb::RepairReply> ReplicatedPrimary::Repair(pb::RepairRequest request) {
  pb::RepairReply reply;
  const uint32_t partition = PartitionAt(request.pk());
  // An idle primary has not noticed that it was deposed, and would take the partition back.
  const Result<Epoch> promised = co_await parts_.replica->store.Promised(partition);
  if (promised.ok()) {
    Partition& here = *partitions_[partition];
    const std::lock_guard lock(here.mutex);
    if (here.reign.has_value() && *here.reign < *promised) {
      here.reign.reset();
    }
  }
  if (!request.as_primary() && !HasReign(partition) &&
      parts_.placement->HomesOf(partition).front() != options_.self) {
    co_return reply;
  }
  auto hold = co_await LockSettled(request.pk());
  if (!hold.ok()) {
    co_return reply;
  }
  const Reign reign = hold->reign;
  const PkState state = *hold->key->settled;
  hold->guard.Release();  // who takes it over follows what is written meanwhile
  const Electorate electorate = parts_.placement->ElectorateOf(partition);
  const std::function<bool()> are_homes = [placement = parts_.placement,
                                           version = electorate.version] {
    return placement->Version() == version;
  };
  std::vector<env::NodeId> homes = electorate.homes;
  const auto outcome =
      co_await pusher_.Repair(std::move(homes), reign, request.pk(), state, are_homes);
  reply.set_outcome(outcome);
  co_return reply;
}

}  // namespace kvfs::replication
