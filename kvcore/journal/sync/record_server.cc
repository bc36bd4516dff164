#include "kvcore/journal/sync/record_server.h"

#include <algorithm>
#include "kvcore/journal/log/keys.h"
#include "kvcore/journal/log/record_cursor.h"
#include "kvcore/journal/state/jobs.h"
#include "kvcore/model/messages.h"

namespace kvfs::journal {
namespace {

// A smaller backlog goes to each peer directly, which is quicker.
constexpr uint64_t kMinForwardedBytes = 256U << 10;
constexpr uint64_t kMaxForwarderLagBytes = 16U << 20;

// Returns the bytes of this node's own records that a peer lacks.
uint64_t OwnBytesAfter(const Journal& journal, const Frontier& held) {
  const auto next =
      ReadRecord(journal.store(), {journal.actor(), CountOf(held, journal.actor()) + 1});
  if (!next.ok()) {
    return 0;
  }
  const uint64_t later = std::max(journal.own_bytes(), next->total_bytes()) - next->total_bytes();
  return next->bytes() + later;
}

}  // namespace

// The records that one request asks for.
struct RecordServer::Wanted {
  Frontier after;
  Counts upto;
  // The part of `upto` that the peer does not fetch elsewhere. Other records are sent only if they
  // precede these.
  Counts needed;
  bool is_forwarded = false;
};

bool RecordServer::LeavesTo(env::NodeId forwarder, const Frontier& after) const {
  if (forwarder == 0 || !shared_.progress->IsReachable(forwarder)) {
    return false;
  }
  const uint64_t lacked = OwnBytesAfter(*shared_.journal, after);
  const auto is_receiving = [](const env::JobState& job) { return job.name == kReceiveJob.name; };
  if (lacked < kMinForwardedBytes) {
    return false;
  }
  // A forwarder that is stuck or far behind would hold the peer up.
  if (std::ranges::any_of(shared_.jobs->StuckOn(forwarder), is_receiving)) {
    return false;
  }
  const Frontier forwarded = shared_.progress->OfPeer(forwarder, Stage::kDurable);
  return OwnBytesAfter(*shared_.journal, forwarded) <= lacked + kMaxForwarderLagBytes;
}

RecordServer::Wanted RecordServer::FindWanted(env::NodeId from,
                                              const pb::FetchRequest& request) const {
  Wanted wanted;
  if (request.max_bytes() == 0) {
    return wanted;
  }
  wanted.after = shared_.progress->OfPeer(from, Stage::kDurable);
  JoinInto(&wanted.after, replication::FromProto(request.received()));
  wanted.needed = wanted.upto = Ahead(shared_.progress->Own(Stage::kDurable), wanted.after);
  for (const uint64_t actor : request.direct()) {
    wanted.needed.erase(actor);
  }
  // A forwarder with a backlog of its own may be leaving that one to this node.
  wanted.is_forwarded = wanted.needed.contains(shared_.journal->actor()) &&
                        !wanted.upto.contains(shared_.progress->ActorOf(request.forwarder())) &&
                        LeavesTo(request.forwarder(), wanted.after);
  // In the middle of a stash, chunks are missing whose drops the peer could not wait for.
  if (wanted.is_forwarded || stash_->is_applying()) {
    wanted.needed.clear();
  }
  return wanted;
}

// It does for a machine whose removal was undone (Pruner).
bool RecordServer::KeepsSettledFor(env::NodeId from, const pb::FetchRequest& request) const {
  Frontier held = shared_.progress->OfPeer(from, Stage::kDurable);
  JoinInto(&held, replication::FromProto(request.received()));
  const Counts lacked = Ahead(shared_.progress->Own(Stage::kFloor), held);
  return !lacked.empty() && std::ranges::all_of(lacked, [&](const auto& actor) {
    const Result<bool> is_stored = shared_.journal->store()->Contains(
        RecordKey({actor.first, CountOf(held, actor.first) + 1}));
    return is_stored.ok() && *is_stored;
  });
}

// Paces the replies after a burst, unless a program waits for them. The commits of a database that
// syncs in a loop then share replies, in which more chunks are superseded.
int64_t RecordServer::TakePause(env::NodeId from) {
  constexpr int64_t kMicrosPerReply = 30'000;
  constexpr int64_t kBurstReplies = 8;  // a save needs three
  if (shared_.progress->is_urgent()) {
    return 0;
  }
  const int64_t now = shared_.Now();
  const std::lock_guard lock(mutex_);
  int64_t& until = busy_until_[from];
  until = std::max(until, now) + kMicrosPerReply;
  return std::clamp<int64_t>(until - now - kBurstReplies * kMicrosPerReply, 0, kMicrosPerReply);
}

Task<void> RecordServer::Hold(env::NodeId from, const pb::FetchRequest* request, uint64_t number) {
  const auto is_recalled = [&] {
    return request->wait_millis() >= kParkMillis && shared_.progress->RequestsOf(from) != number;
  };
  const std::function<bool()> has_records = [&] {
    return !FindWanted(from, *request).needed.empty();
  };
  const std::function<bool()> has_news = [&] {
    return shared_.progress->HasNewsFor(from) || is_recalled() || has_records();
  };
  const int64_t wait = int64_t{std::min(request->wait_millis(), kParkMillis)} * 1000;
  const bool is_held = wait > 0 && !has_records();
  const bool is_woken = co_await shared_.changed->Await(has_news, wait);
  // Progress alone is not urgent, so it waits a little for records with which to share the reply.
  if (is_woken && !is_recalled()) {
    (void)co_await shared_.changed->Await(has_records, std::min(wait, kReportDelayMicros));
  }
  if (wait > 0 && has_records()) {
    const int64_t gather = is_held ? std::min(request->gather_micros(), kMaxGatherMicros) : 0;
    if (const int64_t pause = std::max(gather, TakePause(from)); pause > 0) {
      (void)co_await shared_.Sleep(pause);
    }
  }
}

Task<Result<pb::FetchReply>> RecordServer::Build(env::NodeId from, const pb::FetchRequest* request,
                                                 Wanted wanted) {
  StreamMemory memory;
  {
    const std::lock_guard lock(mutex_);
    std::swap(memory, streams_[from]);
  }
  const client::LocalReplica::BaseFinder find_bases =
      std::bind_front(&RecordServer::FindBases, this);
  ReplyBuilder builder(shared_, from, request, &memory, &find_bases);
  RecordCursor cursor(shared_.journal->store(), wanted.after, wanted.upto);
  const Frontier needed = std::move(wanted.needed);
  for (bool has_room = true; has_room && !CoversAll(wanted.after, needed);) {
    KVFS_CO_ASSIGN_OR_RETURN(std::optional<pb::Record> record, cursor.Next());
    // A gap lies below the floor, which the peer learns from the same reply.
    if (!record.has_value() || record->counter() != CountOf(wanted.after, record->actor()) + 1) {
      break;
    }
    assert(Has(wanted.upto, DotOf(*record)) && "only durable records are sent");
    Raise(&wanted.after, record->actor(), record->counter());
    has_room = co_await builder.Add(std::move(*record));
  }
  pb::FetchReply reply = builder.Finish();
  const std::lock_guard lock(mutex_);
  streams_[from] = std::move(memory);
  co_return reply;
}

Task<Result<pb::FetchReply>> RecordServer::Serve(env::NodeId from, pb::FetchRequest request) {
  pb::FetchReply reply;
  const uint64_t number = shared_.progress->CountRequest(from);
  if (request.max_bytes() == 0) {
    shared_.changed->Notify();  // for a parked request
  }
  const bool is_known = shared_.progress->Take(from, request.progress());
  if (is_known) {
    shared_.progress->SetMayForward(from, request.may_forward());
    co_await Hold(from, &request, number);
    Wanted wanted = FindWanted(from, request);
    reply.set_forwarder(wanted.is_forwarded ? request.forwarder() : 0);
    if (!wanted.needed.empty()) {
      Result<pb::FetchReply> built = co_await Build(from, &request, std::move(wanted));
      if (built.status().code() == Code::kCorruption) {  // else only the peer would report it
        env::Job(shared_.jobs, kSendJob).Report(built.status(), 0);
      }
      KVFS_CO_ASSIGN_OR_RETURN(reply, std::move(built));
    }
  }
  *reply.mutable_progress() = shared_.progress->ReportFor(from);
  reply.set_keeps_settled(!is_known || KeepsSettledFor(from, request));
  co_return reply;
}

Task<Result<pb::FetchReply>> RecordServer::ServeChunk(env::NodeId from, pb::Reference put) {
  KVFS_CO_RETURN_IF_ERROR(CheckReference(put));
  put.set_is_new(true);  // to the peer
  pb::FetchRequest request;
  request.set_max_bytes(kMaxFetchBytes);
  StreamMemory memory;  // not the stream's, because these requests overlap
  const client::LocalReplica::BaseFinder find_bases =
      std::bind_front(&RecordServer::FindBases, this);
  ReplyBuilder builder(shared_, from, &request, &memory, &find_bases);
  co_await builder.AddChunk(&put);
  co_return builder.Finish();
}

Task<void> RecordServer::SetBaseFinder(client::LocalReplica::BaseFinder finder) {
  const auto guard = co_await finder_mutex_.Lock();
  finder_ = std::move(finder);
}

Task<std::vector<client::ChunkDrop>> RecordServer::FindBases(client::ChunkRef ref) {
  const auto guard = co_await finder_mutex_.Lock();
  if (!finder_) {
    co_return std::vector<client::ChunkDrop>();
  }
  co_return co_await finder_(ref);
}

}  // namespace kvfs::journal
