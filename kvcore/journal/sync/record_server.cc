#include "kvcore/journal/sync/record_server.h"

#include <algorithm>
#include <cassert>

#include "kvcore/journal/log/record_cursor.h"

namespace kvfs::journal {
namespace {

// Progress alone is not urgent, so its changes are gathered.
constexpr int64_t kReportDelayMicros = 200'000;
// What an omitted chunk counts in a reply, so that a peer that lacks them soon asks anew.
constexpr uint64_t kOmittedChunkBytes = 64U << 10;

// The records that one request asks for.
struct Wanted {
  Frontier after;
  Frontier upto;
  // The part of `upto` that the peer does not fetch elsewhere. Other records are sent only if they
  // precede these.
  Counts needed;
};

Wanted FindWanted(const Shared& shared, env::NodeId from, const pb::FetchRequest& request) {
  Wanted wanted;
  if (request.max_bytes() == 0) {
    return wanted;
  }
  wanted.after = shared.progress->OfPeer(from, Stage::kDurable);
  JoinInto(&wanted.after, replication::FromProto(request.received()));
  wanted.upto = Ahead(shared.progress->Own(Stage::kDurable), wanted.after);
  wanted.needed = wanted.upto.ToCounts();
  for (const uint64_t actor : request.direct()) {
    wanted.needed.erase(actor);
  }
  return wanted;
}

// Adds the bytes of the record's new chunks as far as they fit. The peer fetches the rest itself.
void AddChunks(replication::LocalStore* store, const pb::Record& record, uint64_t max_bytes,
               bool omits_chunks, uint64_t* bytes, pb::FetchReply* reply) {
  for (const pb::Reference& put : record.puts()) {
    const Bytes key = replication::ChunkDataKey(IdOf(put));
    pb::ChunkData chunk;
    *bytes += omits_chunks && put.is_new() ? kOmittedChunkBytes : 0;
    if (!omits_chunks && put.is_new() && *bytes < max_bytes) {
      Result<Bytes> data = store->Get(key);
      chunk.set_is_gone(data.status().code() == Code::kNotFound);
      chunk.set_data(data.ok() ? std::move(*data) : Bytes());
    } else if (const Result<bool> is_here = store->Contains(key); is_here.ok()) {
      chunk.set_is_gone(!*is_here);
    }
    if (chunk.is_gone() || !chunk.data().empty()) {
      chunk.set_id(put.id());
      *bytes += chunk.ByteSizeLong();
      *reply->add_chunks() = std::move(chunk);
    }
  }
}

Status AddRecords(replication::LocalStore* store, Wanted wanted, uint64_t max_bytes,
                  bool omits_chunks, pb::FetchReply* reply) {
  RecordCursor cursor(store, wanted.after, wanted.upto);
  uint64_t bytes = 0;
  while (!CoversAll(wanted.after, wanted.needed)) {
    KVFS_ASSIGN_OR_RETURN(std::optional<pb::Record> record, cursor.Next());
    // A gap lies below the floor, which the peer learns from the same reply.
    if (!record.has_value() || record->counter() != CountOf(wanted.after, record->actor()) + 1) {
      break;
    }
    assert(Has(wanted.upto, DotOf(*record)) && "only durable records are sent");
    bytes += record->ByteSizeLong();
    if (bytes > max_bytes && !reply->records().empty()) {
      reply->set_more(true);
      break;
    }
    AddChunks(store, *record, max_bytes, omits_chunks, &bytes, reply);
    Raise(&wanted.after, record->actor(), record->counter());
    *reply->add_records() = std::move(*record);
  }
  return Status::Ok();
}

}  // namespace

Task<Result<pb::FetchReply>> ServeFetch(const Shared* shared, env::NodeId from,
                                        pb::FetchRequest request) {
  pb::FetchReply reply;
  const uint64_t number = shared->progress->CountRequest(from);
  if (request.max_bytes() == 0) {
    shared->changed->Notify();  // for a parked request
  }
  const auto is_recalled = [&] {
    return request.wait_millis() >= kParkMillis && shared->progress->RequestsOf(from) != number;
  };
  if (shared->progress->Take(from, request.progress())) {
    const std::function<bool()> has_records = [&] {
      return !FindWanted(*shared, from, request).needed.empty();
    };
    const std::function<bool()> has_news = [&] {
      return shared->progress->HasNewsFor(from) || is_recalled() || has_records();
    };
    const int64_t wait = int64_t{std::min(request.wait_millis(), kParkMillis)} * 1000;
    const bool is_held = wait > 0 && !has_records();
    const bool is_woken = co_await shared->changed->Await(has_news, wait);
    if (is_woken && !is_recalled()) {
      (void)co_await shared->changed->Await(has_records, std::min(wait, kReportDelayMicros));
    }
    if (is_held && has_records()) {
      (void)co_await shared->Sleep(std::min(request.gather_micros(), kMaxGatherMicros));
    }
    KVFS_CO_RETURN_IF_ERROR(AddRecords(shared->journal->store(), FindWanted(*shared, from, request),
                                       std::min(request.max_bytes(), shared->max_fetch_bytes),
                                       request.omits_chunks(), &reply));
  }
  *reply.mutable_progress() = shared->progress->ReportFor(from);
  co_return reply;
}

}  // namespace kvfs::journal
