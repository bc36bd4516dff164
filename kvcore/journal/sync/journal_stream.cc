#include "kvcore/journal/sync/journal_stream.h"

#include <algorithm>

#include "kvcore/journal/content/reply_packing.h"
#include "kvcore/journal/state/space_balance.h"
#include "kvcore/journal/sync/record_server.h"
#include "kvcore/model/job_messages.h"
#include "kvcore/model/keys.h"

namespace kvfs::journal {
namespace {

constexpr uint32_t kMinFetchBytes = 128U << 10;
// The reply to a parked request is small, because it is given up soon after its recall.
constexpr uint32_t kParkedFetchBytes = 512U << 10;

// Whether the store has nearly all chunks that are new in the reply's records, as when two machines
// have imported the same files. Returns nullopt if there are none.
std::optional<bool> HasNewChunks(replication::LocalStore* store, const pb::FetchReply& reply) {
  constexpr int kToleratedOneIn = 8;
  int all = 0;
  int lacking = 0;
  for (const pb::Record& record : reply.records()) {
    for (const pb::Reference& put : record.puts()) {
      if (put.is_new()) {
        const Result<bool> is_here = store->Contains(replication::ChunkDataKey(IdOf(put)));
        ++all;
        lacking += is_here.ok() && *is_here ? 0 : 1;
      }
    }
  }
  return all == 0 ? std::nullopt : std::optional(lacking * kToleratedOneIn <= all);
}

// Returns how many of the chunks that the reply had no room for are fetched at once: about as many
// bytes as a reply has. Otherwise a record of small files would take a round trip for every few.
uint32_t FetchWidthFor(const pb::Record& record, uint32_t max_bytes) {
  constexpr uint64_t kMaxFetchWidth = 64;
  if (record.puts().empty()) {  // a file that it renames may have chunks of any size
    return max_bytes / kMinFetchBytes;
  }
  const auto new_chunks =
      static_cast<uint64_t>(std::ranges::count_if(record.puts(), &pb::Reference::is_new));
  const uint64_t mean_bytes =
      std::clamp<uint64_t>(record.bytes() / std::max<uint64_t>(new_chunks, 1), 1, kMinFetchBytes);
  return std::max(max_bytes / kMinFetchBytes,
                  static_cast<uint32_t>(std::min(max_bytes / mean_bytes, kMaxFetchWidth)));
}

}  // namespace

// The state of the stream from one peer. Only one Fetch() uses it at a time.
struct JournalStream::Link {
  env::NodeId peer = 0;
  bool has_failed = true;
  bool has_lost_probe = false;  // the last probe timed out, although the peer was calling
  // Since the last reply. Only a fetch that does not wait shows whether the link is that slow, or
  // a reply was lost.
  bool has_timed_out = false;
  bool omits_chunks = false;
  std::atomic<uint32_t> max_bytes{1U << 20};
  std::atomic<int64_t> transfer_micros{kMinTransferMicros};  // time-out
  int64_t round_trip_micros = INT64_MAX;                     // the quickest call since a failure
  // The records in the stash, and those to wait for before applying them. Both are usually empty.
  Frontier stashed;
  Frontier stash_until;
  Frontier superseded_by;  // as in the reply that is being applied
  Frontier horizon;  // what the peer had when the stash began, so that a busy writer lets it end
  ReplyHistory history;
  // While the disk is full: the error, and the records that were read since.
  Status no_space;
  std::optional<SpaceBalance> balance;
  Frontier fitting;  // records that make room for themselves, so that their chunks may follow later

  Result<pb::FetchReply> Unpack(Result<pb::FetchReply> reply) {
    if (reply.ok()) {
      KVFS_RETURN_IF_ERROR(history.Unpack(&*reply));
    }
    return reply;
  }

  void Adapt(const Result<pb::FetchReply>& reply, bool has_waited, int64_t took_micros) {
    const bool is_full = reply.ok() && (reply->more() || reply->ByteSizeLong() >= max_bytes);
    has_timed_out = has_timed_out && !reply.ok();
    if (!reply.ok() && took_micros >= transfer_micros) {
      has_timed_out = true;
      transfer_micros = std::min(2 * transfer_micros, kMaxTransferMicros);
    } else if (reply.ok() && !has_waited && took_micros < kTargetTransferMicros) {
      transfer_micros = kMinTransferMicros;
    }
    // A larger reply saves round trips, but one that takes long delays all other traffic.
    if (is_full && took_micros < kTargetTransferMicros) {
      max_bytes = std::min(2 * max_bytes, kMaxFetchBytes);
    } else if (reply.status().code() == Code::kOutcomeUnknown ||
               (is_full && !has_waited && took_micros > 2 * kTargetTransferMicros)) {
      max_bytes = std::max(max_bytes / 2, kMinFetchBytes);
    }
  }
};

struct JournalStream::ParkedCall {
  Result<pb::FetchReply> reply = pb::FetchReply();  // valid once it is done
  std::atomic<bool> is_done{false};
};

void JournalStream::Connect(env::NodeId peer) {
  if (peer == shared_.self() || shared_.is_closing() || !IsWanted(peer)) {
    return;
  }
  const std::lock_guard lock(mutex_);
  if (connected_.insert(peer).second) {
    parts_.tasks->Post(env::Priority::kForeground, [this, peer] { return Run(peer); });
  }
}

bool JournalStream::IsWanted(env::NodeId peer) const {
  const Progress& progress = *shared_.progress;
  const auto members = shared_.members->Get();
  if (members->IsReadOnly(peer)) {  // only to learn how far it is
    return shared_.is_member() && members->IsListed(peer);
  }
  // A peer that has left may still have records that no member has. One that was removed may be
  // stolen, so nothing is fetched from it.
  if (!members->Includes(peer)) {
    return shared_.is_member() && !members->roster.removed.contains(peer) &&
           !shared_.journal->HasApplied(progress.OfPeer(peer, Stage::kDurable));
  }
  // A node that was removed stays in touch until a majority has its records.
  return shared_.is_member() ||
         !CoversAll(progress.Own(Stage::kMerged), progress.Own(Stage::kDurable));
}

// Only a lower id will do, so that one of the receivers is left to fetch from the author.
env::NodeId JournalStream::ForwarderFor(env::NodeId author) const {
  constexpr int64_t kJitterMicros = 5'000;
  replication::Peers* const peers = shared_.unwatched_peers;
  for (const env::NodeId node : shared_.progress->ReachableMembers()) {
    if (node < shared_.self() && node != author && shared_.progress->MayForward(node) &&
        peers->RoundTripTo(node) <= peers->RoundTripTo(author) + kJitterMicros) {
      return node;
    }
  }
  return 0;
}

Task<Result<pb::FetchReply>> JournalStream::Call(env::NodeId peer, pb::FetchRequest request,
                                                 int64_t timeout_micros) {
  *request.mutable_progress() = shared_.progress->ReportFor(peer);
  *request.mutable_base() = shared_.base->state();
  const std::vector<env::JobState> stuck = shared_.jobs->ListStuck();
  shared_.progress->SetFull(shared_.self(), SaysDiskIsFull(stuck));
  *request.mutable_stuck_jobs() = replication::EncodeJobs(stuck);
  // A forwarder uploads the content of others, so it needs all of it, and no bandwidth limit.
  request.set_may_forward(shared_.max_fetch_bytes == kMaxFetchBytes && shared_.is_member() &&
                          !shared_.caches());
  const auto method = request.max_bytes() == 0 ? replication::Method::kJournalProgress
                                               : replication::Method::kJournalFetch;
  Bytes body = request.SerializeAsString();
  replication::Peers* const peers =
      request.wait_millis() == kParkMillis ? shared_.unwatched_peers : shared_.peers;
  const Result<Bytes> answer = co_await peers->Call(peer, method, std::move(body), timeout_micros);
  KVFS_CO_ASSIGN_OR_RETURN(pb::FetchReply reply, ParseMessage<pb::FetchReply>(answer));
  KVFS_CO_RETURN_IF_ERROR(parts_.joiner->Note(peer, reply.base()));
  // Every reply of the stream passes here, so nothing else of a read-only member's is ever applied.
  if (shared_.members->Get()->IsReadOnly(peer)) {
    pb::FetchReply report;
    report.mutable_progress()->Swap(reply.mutable_progress());
    reply = std::move(report);
  }
  if (!shared_.progress->Take(peer, reply.progress())) {
    co_return Status::Busy("node " + std::to_string(peer) + " has restarted");
  }
  co_return reply;
}

Task<Status> JournalStream::Refresh(env::NodeId peer) {
  pb::FetchRequest request;
  co_return (co_await Call(peer, std::move(request), kMinTransferMicros)).status();
}

Task<void> JournalStream::AwaitParked(env::NodeId peer, pb::FetchRequest request,
                                      std::shared_ptr<ParkedCall> call) {
  request.set_wait_millis(kParkMillis);
  request.set_max_bytes(std::min(request.max_bytes(), kParkedFetchBytes));
  call->reply =
      co_await Call(peer, std::move(request), int64_t{kParkMillis} * 1000 + kMaxTransferMicros);
  call->is_done = true;
  shared_.changed->Notify();
}

Task<void> JournalStream::Recall(env::NodeId peer) {
  const Status recalled = co_await Refresh(peer);
  // A peer that is off or has restarted is normal, and the stream's next call deals with it.
  const bool is_normal =
      recalled.ok() || env::IsUnanswered(recalled) || recalled.code() == Code::kBusy;
  if (!is_normal && !shared_.is_closing() && IsWanted(peer)) {
    env::Job(shared_.jobs, kReceiveJob, peer).Report(recalled, kRecallMicros);
  }
}

Task<Result<pb::FetchReply>> JournalStream::Park(env::NodeId peer, pb::FetchRequest request) {
  const auto call = std::make_shared<ParkedCall>();
  parts_.tasks->Start(AwaitParked(peer, std::move(request), call));
  const std::function<bool()> is_done = [&] { return call->is_done.load(); };
  const std::function<bool()> is_over = [&] { return is_done() || !shared_.is_idle(); };
  (void)co_await shared_.changed->Await(is_over, env::kUntilWoken);
  if (!is_done() && !shared_.is_closing()) {
    parts_.tasks->Start(Recall(peer));  // a reply that is on its way must not wait for that
    (void)co_await shared_.changed->Await(is_done, kRecallMicros);
  }
  co_return is_done() ? std::move(call->reply) : pb::FetchReply();
}

Task<Result<pb::FetchReply>> JournalStream::Fetch(Link* link, Frontier received) {
  const Progress& progress = *shared_.progress;
  pb::FetchRequest request;
  // After a failure, a request without records tells a slow link from a dead one.
  const bool is_probe = link->has_failed;
  JoinInto(&received, link->stashed);
  const bool may_wait = !is_probe && !link->has_timed_out && received.empty();
  if (link->balance.has_value()) {
    JoinInto(&received, link->balance->records());
  }
  const bool is_full = link->balance.has_value() || !shared_.journal->HasApplied(link->fitting);
  // Records that only thin members had could be merged, and then lose their content with one disk.
  const bool are_both_thin = shared_.caches() && shared_.members->Get()->Caches(link->peer);
  const bool takes_records = !are_both_thin && !shared_.members->Get()->IsReadOnly(link->peer);
  request.set_is_thin(shared_.caches());
  request.set_max_bytes(!is_probe && takes_records && shared_.is_member()
                            ? std::min(link->max_bytes.load(), shared_.max_fetch_bytes)
                            : 0);
  // After a copy of the tree, content jobs fetch those that are still needed.
  request.set_omits_chunks(link->omits_chunks || is_full || !shared_.journal->is_tree_current());
  request.set_history(link->history.digest());
  if (!link->stashed.empty()) {
    replication::ToProto(link->horizon.ToCounts(), request.mutable_horizon());
  }
  request.set_wait_millis(may_wait ? kFetchWaitMillis : 0);
  request.set_gather_micros(
      static_cast<uint32_t>(std::min<int64_t>(link->round_trip_micros / 4, kMaxGatherMicros)));
  JoinInto(&received, Ahead(shared_.journal->extent().applied, progress.Own(Stage::kDurable)));
  replication::ToProto(received.ToCounts(), request.mutable_received());
  if (link->stashed.empty() && !is_full) {
    const std::vector<uint64_t> direct = progress.LiveActors(link->peer);
    request.mutable_direct()->Add(direct.begin(), direct.end());
    request.set_forwarder(request.is_thin() ? 0 : ForwarderFor(link->peer));
  }
  // An idle node that lacks nothing parks its request, so it need not poll, and the peer's next
  // save needs no handshake.
  if (may_wait && shared_.is_idle() && shared_.is_member() && parts_.joiner->HasMet(link->peer) &&
      (!takes_records ||
       shared_.journal->HasApplied(progress.OfPeer(link->peer, Stage::kDurable)))) {
    Result<pb::FetchReply> reply = co_await Park(link->peer, std::move(request));
    reply = link->Unpack(std::move(reply));
    link->has_failed = !reply.ok();
    co_return reply;
  }
  const int64_t began = shared_.Now();
  const uint64_t requests = progress.RequestsOf(link->peer);
  const int64_t timeout =
      is_probe ? kProbeCallMicros : int64_t{request.wait_millis()} * 1000 + link->transfer_micros;
  Result<pb::FetchReply> reply = co_await Call(link->peer, std::move(request), timeout);
  reply = link->Unpack(std::move(reply));
  link->has_failed = !reply.ok();
  link->round_trip_micros =
      reply.ok() ? std::min(link->round_trip_micros, shared_.Now() - began) : INT64_MAX;
  if (reply.ok() && reply->more()) {  // a backlog; else another peer may just have been quicker
    link->omits_chunks =
        HasNewChunks(shared_.journal->store(), *reply).value_or(link->omits_chunks);
  } else {
    link->omits_chunks = false;
  }
  if (!is_probe) {
    link->Adapt(reply, may_wait, shared_.Now() - began);
    shared_.progress->SetStalled(link->peer, !reply.ok());
  } else if (reply.status().code() != Code::kBusy) {  // which follows a restart or a layout change
    // A probe that left just before the link returned, as after a suspend, gets a second try.
    const bool is_lost = !reply.ok() && shared_.Now() - began >= timeout &&
                         progress.RequestsOf(link->peer) != requests;
    if (std::exchange(link->has_lost_probe, is_lost) || !is_lost) {
      shared_.progress->SetReachable(link->peer, reply.ok());
    }
  }
  co_return reply;
}

Task<void> JournalStream::Run(env::NodeId peer) {
  Link link;
  link.peer = peer;
  const env::Job job(shared_.jobs, kReceiveJob, peer);
  std::optional<Task<Result<pb::FetchReply>>> ahead;
  while (ahead.has_value() || (!shared_.is_closing() && IsWanted(peer))) {
    const bool is_probe = !ahead.has_value() && link.has_failed;
    if (!ahead.has_value()) {
      ahead.emplace(Fetch(&link, {}));
    }
    Task<Result<pb::FetchReply>> fetching = std::move(*ahead);
    ahead.reset();
    Result<pb::FetchReply> reply = co_await fetching;
    Status status = reply.status();
    shared_.progress->SetForwarder(peer, reply.ok() ? reply->forwarder() : 0);
    if (reply.ok()) {
      if (reply->more() && !shared_.is_closing()) {  // keeps the link busy meanwhile
        Frontier received;
        for (const pb::Record& record : reply->records()) {
          Raise(&received, record.actor(), record.counter());
        }
        ahead.emplace(Fetch(&link, std::move(received)));
      }
      status = co_await TakeReply(&link, &*reply);
    }
    if (!status.ok()) {
      if (ahead.has_value()) {
        Task<Result<pb::FetchReply>>& useless = *ahead;
        const Result<pb::FetchReply> unused = co_await useless;
        env::KeepWorst(&status, unused.status());
        ahead.reset();
      }
      const bool is_down = !shared_.progress->IsConnected(peer);
      int64_t pause = kRetryJobMicros;  // the reply has come, but could not be applied
      if (!reply.ok()) {
        pause = is_down ? kReconnectMicros : kReconnectMicros / 10;
      }
      if (is_down && env::IsUnanswered(status)) {
        job.ReportIdle();  // a machine that is off is normal, and shown as such
      } else {
        job.Report(status, pause);
      }
      (void)co_await shared_.Sleep(pause);
      co_await shared_.AwaitEvent(std::min(job.Patience(), kIdleProbeMicros));
    } else if (!is_probe && !link.balance.has_value()) {
      // A probe, or reading ahead, also succeeds while the records do not get through.
      job.ReportPass(!reply->records().empty(), 0);
    }
  }
  job.ReportIdle();
  shared_.progress->SetReachable(peer, false);
  const std::lock_guard lock(mutex_);
  connected_.erase(peer);
}

Task<Status> JournalStream::TakeReply(Link* link, pb::FetchReply* reply) {
  if (link->balance.has_value()) {
    co_return ReadAhead(link, *reply);
  }
  Status applied = co_await ApplyReply(link, reply);
  // A deletion that makes room may follow, so the stream reads ahead for it.
  if (applied.code() == Code::kNoSpace) {
    link->no_space = applied;
    link->balance.emplace(shared_.journal->store());
    link->stashed = {};
  }
  co_return applied;
}

Status JournalStream::ReadAhead(Link* link, const pb::FetchReply& reply) {
  assert(link->balance.has_value());
  for (const pb::Record& record : reply.records()) {
    KVFS_RETURN_IF_ERROR(link->balance->Add(record));
  }
  if (reply.more()) {
    return Status::Ok();
  }
  // Drops wait for all of the peer's records, so only the whole run can make room.
  KVFS_ASSIGN_OR_RETURN(auto verdict, link->balance->Judge());
  const std::lock_guard lock(mutex_);
  blocked_.insert_or_assign(link->peer, *link->balance);
  if (!shared_.journal->HasApplied(forced_)) {
    verdict = SpaceBalance::Verdict::kFits;
  }
  if (verdict == SpaceBalance::Verdict::kFits) {
    link->fitting = link->balance->records();
  }
  if (verdict != SpaceBalance::Verdict::kFull ||
      shared_.journal->HasApplied(link->balance->records())) {
    link->balance.reset();
  }
  return link->no_space;
}

Task<void> JournalStream::SkipRestOf(uint64_t ino) {
  constexpr int64_t kMaxWaitMicros = 20'000'000;
  Frontier records;
  {
    const std::lock_guard lock(mutex_);
    for (const auto& [peer, balance] : blocked_) {
      if (balance.LacksChunksOf(ino) && shared_.progress->IsReachable(peer)) {
        JoinInto(&records, balance.records());
      }
    }
    JoinInto(&forced_, records);
  }
  env::Wake(shared_.jobs);
  const std::function<bool()> has_records = [&] { return shared_.journal->HasApplied(records); };
  (void)co_await shared_.changed->Await(has_records, kMaxWaitMicros);
}

Task<Status> JournalStream::ApplyReply(Link* link, pb::FetchReply* reply) {
  // The peer counts stashed records as received, although the tree does not show them yet.
  Frontier received_so_far = shared_.journal->extent().applied;
  JoinInto(&received_so_far, link->stashed);
  const bool has_stashed_settled =
      !link->stashed.empty() &&
      CoversAll(received_so_far, shared_.progress->OfPeer(link->peer, Stage::kFloor));
  const bool needs_no_copy = (reply->keeps_settled() || has_stashed_settled) &&
                             !shared_.awaits_bases() && shared_.journal->has_tree();
  // A parked call that was given up has no base.
  if (reply->has_base() && shared_.is_member() && !needs_no_copy) {
    const Status met =
        co_await parts_.joiner->Meet(link->peer, reply->base(), reply->progress().order());
    KVFS_CO_RETURN_IF_ERROR(met);
  }
  if (reply->records().empty() && link->stashed.empty()) {
    co_return Status::Ok();
  }
  Status status;
  Received received(reply);
  link->superseded_by = replication::FromProto(reply->superseded_by());
  for (int i = 0; i < reply->records_size() && status.ok() && !shared_.is_closing(); ++i) {
    co_await parts_.before_record();
    status = co_await ApplyRecord(link, &received, i);
  }
  if (status.ok() && !link->stashed.empty()) {
    status = co_await Unstash(link);
  }
  const Status synced = co_await parts_.syncer->SyncNow();
  co_return status.ok() ? synced : status;
}

Task<Status> JournalStream::ApplyRecord(Link* link, Received* received, int index) {
  pb::Record* const record = received->reply->mutable_records(index);
  const Frontier itself{{record->actor(), record->counter()}};
  if (!record->puts().empty() && shared_.journal->HasApplied(itself)) {
    co_return Status::Ok();
  }
  const ChunkFetcher::Source source{link->peer, FetchWidthFor(*record, link->max_bytes),
                                    4 * link->transfer_micros};
  KVFS_CO_ASSIGN_OR_RETURN(const bool is_covered, co_await shared_.journal->TrimIfCopied(record));
  Result<ChunkFetcher::Outcome> fetched = ChunkFetcher::Outcome::kComplete;
  if (!is_covered) {
    fetched = co_await parts_.chunks->FetchFor(received, index, source, !link->stashed.empty());
    if (fetched.ok() && record->is_trimmed()) {  // like a chunk that a later record has dropped
      fetched = ChunkFetcher::Outcome::kGone;
    }
  }
  const bool has_chunks = fetched.ok() && *fetched == ChunkFetcher::Outcome::kComplete;
  if (fetched.status().code() == Code::kNoSpace && Has(link->fitting, DotOf(*record))) {
    JoinInto(&link->stash_until, link->fitting);
  } else if (!fetched.ok()) {
    co_return fetched.status();
  } else if (*fetched == ChunkFetcher::Outcome::kSkipped) {
    JoinInto(&link->stash_until, link->superseded_by);
  } else if (!has_chunks) {  // the peer has the record that dropped them, unless it has lost them
    link->stash_until = shared_.progress->OfPeer(link->peer, Stage::kDurable);
  }
  // A record without its chunks would show an unreadable file, so it waits for the one that has
  // dropped them. Those that follow it wait too, because records are applied in order.
  if (!has_chunks || !link->stashed.empty()) {
    if (link->stashed.empty()) {
      link->horizon = Ahead(shared_.progress->OfPeer(link->peer, Stage::kDurable),
                            shared_.progress->Own(Stage::kDurable));
    }
    const Status stashed = co_await parts_.stash->Add(record);
    KVFS_CO_RETURN_IF_ERROR(stashed);
    JoinInto(&link->stashed, itself);
    co_return Status::Ok();
  }
  const MissingChunks missing = shared_.caches() ? MissingChunks::kSkip : MissingChunks::kFail;
  co_return (co_await shared_.journal->Apply(record, missing)).status();
}

Task<Status> JournalStream::Unstash(Link* link) {
  Frontier received = shared_.journal->extent().applied;
  JoinInto(&received, link->stashed);
  if (CoversAll(received, link->stash_until)) {
    const ChunkFetcher::Source source{link->peer, link->max_bytes / kMinFetchBytes,
                                      4 * link->transfer_micros};
    const Status fetched = co_await parts_.chunks->FetchPinned(link->stashed, source);
    KVFS_CO_RETURN_IF_ERROR(fetched);
    co_return co_await parts_.stash->Apply(std::exchange(link->stashed, {}));
  }
  if (!shared_.is_member() ||
      !CoversAll(shared_.progress->OfPeer(link->peer, Stage::kDurable), link->stash_until)) {
    // The rest will not come from this peer.
    link->stashed = {};
    link->stash_until = {};
    link->fitting = {};
  }
  co_return Status::Ok();
}

}  // namespace kvfs::journal
