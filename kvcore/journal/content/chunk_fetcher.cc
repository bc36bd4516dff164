#include "kvcore/journal/content/chunk_fetcher.h"

#include <set>

#include "kvcore/journal/content/chunk_delta.h"
#include "kvcore/journal/content/reply_packing.h"
#include "kvcore/journal/log/entry_check.h"
#include "kvcore/journal/log/keys.h"
#include "kvcore/model/pk_items.h"

namespace kvfs::journal {
namespace {

constexpr size_t kMissingPerRound = 1024;
constexpr size_t kConcurrentFetches = 8;
constexpr uint64_t kMaxChunkBytes = 128U << 10;
constexpr int64_t kFetchMissingMicros = 10'000'000;

replication::pb::PutChunkRequest PutOf(const pb::Reference& reference,
                                       const replication::pb::PkState& stamp) {
  replication::pb::PutChunkRequest put;
  put.set_id(reference.id());
  *put.add_refs() = reference.ref();
  *put.mutable_stamp() = stamp;
  return put;
}

// Whether the reply has a delta for the record's data. Those of its chunks that did not fit into
// the reply then probably have bases too.
bool HasDelta(const Received& received, int index) {
  return std::ranges::any_of(received.reply->records(index).puts(), [&](const pb::Reference& put) {
    const auto sent = received.chunks.find(put.id());
    return put.ref().level() == 0 && sent != received.chunks.end() && !sent->second.bases().empty();
  });
}

bool HasSeveralFiles(const pb::Record& record) {
  return std::ranges::any_of(record.puts(), [&](const pb::Reference& put) {
    return RefOf(put).ino != RefOf(record.puts(0)).ino;
  });
}

}  // namespace

Received::Received(pb::FetchReply* from) : reply(from) {
  for (pb::ChunkData& chunk : *from->mutable_chunks()) {
    chunks[chunk.id()].Swap(&chunk);
  }
  for (const pb::SupersededPuts& one : from->superseded()) {
    for (const uint32_t put : one.puts()) {
      superseded.emplace(one.record(), put);
    }
  }
}

Task<Result<ChunkFetcher::Outcome>> ChunkFetcher::FindLacked(Received* received, int index,
                                                             Forecast* pins, bool only_data,
                                                             std::vector<Lacked>* lacked) {
  const pb::Record& record = received->reply->records(index);
  const bool is_thin = shared_.caches();
  const Status followed = co_await Foresee(pins, &record);
  KVFS_CO_RETURN_IF_ERROR(followed);
  Outcome outcome = Outcome::kComplete;
  std::set<ByteView> checked;
  std::map<uint64_t, bool> wanted;  // by inode
  for (int i = 0; i < record.puts_size(); ++i) {
    const pb::Reference& put = record.puts(i);
    const replication::ChunkRef ref = RefOf(put);
    if (is_thin && ref.level == 0 && !wanted.contains(ref.ino)) {
      const File file{.home = ref.home, .ino = ref.ino};
      KVFS_CO_ASSIGN_OR_RETURN(const bool is_pinned,
                               co_await HoldIfPinned(pins, file, DotOf(record)));
      wanted[ref.ino] = is_pinned || cache_.is_cached(ref);
    }
    const auto found = received->chunks.find(put.id());
    const bool is_sent = found != received->chunks.end();
    const bool is_superseded = received->superseded.contains({index, i});
    const bool is_gone = is_sent && found->second.is_gone();
    // A thin member holds all nodes of content trees, or truncation, clones and conflict copies
    // would fail offline.
    const bool is_needed = ref.level == 0 ? !is_thin || wanted[ref.ino] : !only_data;
    // A thin member fetches later, so it must not show a version whose content is gone either.
    if (!is_needed && !is_superseded && !is_gone) {
      continue;
    }
    KVFS_CO_ASSIGN_OR_RETURN(const bool is_here, shared_.journal->store()->Contains(
                                                     replication::ChunkDataKey(IdOf(put))));
    if (is_here) {
      continue;
    }
    if (is_superseded) {
      outcome = std::max(outcome, Outcome::kSkipped);
    } else if (is_gone) {
      outcome = Outcome::kGone;
    } else if (checked.insert(put.id()).second) {
      lacked->push_back(Lacked::Of(record, put));
      if (is_sent) {
        lacked->back().sent = std::move(received->chunks.extract(found).mapped());
      }
    }
  }
  co_return outcome;
}

Task<Result<ChunkFetcher::Outcome>> ChunkFetcher::FetchFor(Received* received, int index,
                                                           Source source, bool joins_stash) {
  constexpr int kRecordsAhead = 128;
  const bool is_thin = shared_.caches();
  const pb::Record& record = received->reply->records(index);
  // The chunks of one file that came whole say nothing about the next file.
  const bool has_untried_files = source.vault == nullptr && HasSeveralFiles(record);
  const bool expects_deltas = is_thin || has_untried_files || HasDelta(*received, index);
  const std::unique_ptr<Forecast> pins = NewForecast();
  std::vector<Lacked> lacked;
  KVFS_CO_ASSIGN_OR_RETURN(Outcome outcome, co_await FindLacked(received, index, pins.get(),
                                                                /*only_data=*/false, &lacked));
  // In a stash, FetchPinned() knows which renames last.
  if (pins != nullptr && !joins_stash && outcome == Outcome::kComplete) {
    KVFS_CO_ASSIGN_OR_RETURN(const bool has_renamed,
                             co_await FetchRenamed(pins.get(), DotOf(record), source));
    outcome = has_renamed ? outcome : Outcome::kGone;
  }
  const size_t own = lacked.size();
  if (own == 0) {
    co_return outcome;
  }
  // No data comes unasked to a thin member, so the next records share this one's round trip.
  if (is_thin &&
      std::ranges::any_of(lacked, [](const Lacked& one) { return one.put.ref().level() == 0; })) {
    const int end = std::min(index + kRecordsAhead, received->reply->records_size());
    for (int next = index + 1; next < end && lacked.size() < kRecordsAhead; ++next) {
      const auto found =
          co_await FindLacked(received, next, pins.get(), /*only_data=*/true, &lacked);
      KVFS_CO_RETURN_IF_ERROR(found.status());
    }
    source.width *= 2;
  }
  KVFS_CO_ASSIGN_OR_RETURN(const bool has_all,
                           co_await FetchLacked(&lacked, own, expects_deltas, source));
  co_return has_all ? outcome : Outcome::kGone;
}

Task<Result<bool>> ChunkFetcher::FetchLacked(std::vector<Lacked>* lacked, size_t needed,
                                             bool expects_deltas, Source source) {
  const bool is_thin = shared_.caches();
  std::atomic<bool> has_all{true};
  const ChunkReader read = [this](const replication::ChunkId& id) {
    return shared_.journal->store()->Get(replication::ChunkDataKey(id));
  };
  const std::function<Task<Status>(size_t)> fetch = [&](size_t i) -> Task<Status> {
    Lacked& one = (*lacked)[i];
    if (expects_deltas && one.sent.data().empty()) {
      KVFS_CO_ASSIGN_OR_RETURN(one.sent, co_await AskFor(&one.put, source));
    }
    replication::pb::PutChunkRequest put = PutOf(one.put, one.stamp);
    // A delta that cannot be decoded leaves no data, so FetchOne() fetches the whole chunk.
    put.set_data(one.sent.bases().empty() ? std::move(*one.sent.mutable_data())
                                          : DecodeDelta(one.sent, read).value_or(Bytes()));
    put.set_has_data(!put.data().empty());
    Status fetched = co_await FetchOne(std::move(put), one.record, source);
    if (fetched.code() != Code::kNotFound && fetched.code() != Code::kCorruption) {
      co_return fetched;
    }
    if (i < needed) {
      has_all = false;
    }
    co_return Status::Ok();
  };
  const Status fetched = co_await ForEachConcurrently(lacked->size(), source.width, fetch);
  if (!is_thin || fetched.code() != Code::kNoSpace) {  // the mount reports pins that do not fit
    KVFS_CO_RETURN_IF_ERROR(fetched);
  }
  co_return has_all.load();
}

Task<Result<pb::ChunkData>> ChunkFetcher::AskFor(const pb::Reference* put, Source source) {
  const Status admitted = co_await shared_.journal->store()->Admit(kMaxChunkBytes);
  KVFS_CO_RETURN_IF_ERROR(admitted);
  Bytes body = put->SerializeAsString();
  const Result<Bytes> answer = co_await shared_.peers->Call(
      source.peer, replication::Method::kJournalChunk, std::move(body), source.timeout_micros);
  KVFS_CO_ASSIGN_OR_RETURN(auto reply, ParseMessage<pb::FetchReply>(answer));
  KVFS_CO_RETURN_IF_ERROR(ReplyHistory().Unpack(&reply));
  co_return reply.chunks().empty() ? pb::ChunkData() : std::move(*reply.mutable_chunks(0));
}

Task<Status> ChunkFetcher::FetchOne(replication::pb::PutChunkRequest put, std::optional<Dot> record,
                                    Source source) {
  if (!put.has_data()) {
    const Status admitted = co_await shared_.journal->store()->Admit(kMaxChunkBytes);
    KVFS_CO_RETURN_IF_ERROR(admitted);  // a full disk must not download in vain
  }
  if (!put.has_data() && source.vault != nullptr) {
    KVFS_CO_ASSIGN_OR_RETURN(*put.mutable_data(), co_await (*source.vault)(put.id()));
    put.set_has_data(true);
  } else if (!put.has_data()) {
    replication::pb::ReadChunkRequest read;
    read.set_id(put.id());
    *read.mutable_syncs() = put.refs(0);
    Bytes body = read.SerializeAsString();
    const Result<Bytes> answer = co_await shared_.peers->Call(
        source.peer, replication::Method::kReadChunk, std::move(body), source.timeout_micros);
    KVFS_CO_ASSIGN_OR_RETURN(auto chunk, ParseMessage<replication::pb::ReadChunkReply>(answer));
    if (!chunk.present()) {
      co_return Status::NotFound("the peer does not have the chunk");
    }
    put.set_data(std::move(*chunk.mutable_data()));
    put.set_has_data(true);
  }
  fetched_bytes_ += put.data().size();
  shared_.chunks->transfers()->Note(source.peer, replication::TransferDirection::kReceiving,
                                    put.refs(0));
  const auto stored = co_await shared_.chunks->Put(std::move(put), record);
  co_return stored.status().code() == Code::kInvalidArgument
      ? Status::Corruption("the peer's chunk does not match its hash")
      : stored.status();
}

Task<Status> ChunkFetcher::FetchFromAny(pb::PendingDrop missing) {
  Status worst;
  const auto members = shared_.members->Get();
  for (const env::NodeId member : members->nodes) {
    if (member != shared_.self() && !shared_.progress->IsConnected(member)) {
      continue;
    }
    const Source source{.peer = member, .timeout_micros = kFetchMissingMicros};
    const Status fetched =
        co_await FetchOne(PutOf(missing.reference(), missing.stamp()), std::nullopt, source);
    if (fetched.ok()) {
      co_return fetched;
    }
    if (fetched.code() != Code::kNotFound) {
      env::KeepWorst(&worst, fetched);
    }
  }
  if (fallback_.exists()) {
    const Source source{.vault = &fallback_.read};
    const Status fetched =
        co_await FetchOne(PutOf(missing.reference(), missing.stamp()), std::nullopt, source);
    if (fetched.code() != Code::kNotFound) {
      co_return fetched;
    }
  }
  co_return worst.ok() ? Status::NotFound("no reachable machine has the chunk") : worst;
}

Task<Result<bool>> ChunkFetcher::FetchMissing() {
  const uint64_t count = shared_.journal->missing_count();
  if (complete_at_ == count || !shared_.is_member()) {
    co_return false;
  }
  replication::LocalStore* const store = shared_.journal->store();
  std::vector<std::pair<Bytes, pb::PendingDrop>> missing;
  {
    const Bytes prefix = TablePrefix(Table::kMissing);
    const auto entries = store->Scan(prefix, replication::PrefixEnd(prefix));
    for (; entries->Valid() && missing.size() < kMissingPerRound; entries->Next()) {
      KVFS_CO_ASSIGN_OR_RETURN(pb::PendingDrop entry, ParseDrop(entries->value()));
      missing.emplace_back(entries->key(), std::move(entry));
    }
    KVFS_CO_RETURN_IF_ERROR(entries->status());
  }
  if (missing.empty()) {
    complete_at_ = count;
    co_return false;
  }
  // Right after a start no other member is connected yet, so "not found" would say nothing.
  const auto members = shared_.members->Get();
  const auto is_connected = [this](env::NodeId member) {
    return member != shared_.self() && shared_.progress->IsConnected(member);
  };
  if (members->nodes.size() > 1 && std::ranges::none_of(members->nodes, is_connected) &&
      !fallback_.exists()) {
    co_return Status::Unavailable("the machines that have the rest of the content are unreachable");
  }
  std::vector<Status> outcomes(missing.size());
  const std::function<Task<Status>(size_t)> fetch = [&](size_t i) -> Task<Status> {
    outcomes[i] = co_await FetchFromAny(missing[i].second);
    std::vector<replication::StoreWrite> writes(
        1, replication::WriteOf(missing[i].first, std::nullopt));
    if (outcomes[i].code() == Code::kNotFound) {  // its file's job waits for it, if it is named
      const replication::ChunkRef file = RefOf(missing[i].second.reference());
      writes.push_back(
          ContentJobWrite(file.ino, {.home = file.home}, {shared_.journal->actor(), 0}));
      outcomes[i] = Status::Ok();
    } else if (!outcomes[i].ok()) {
      co_return Status::Ok();  // the other chunks may be within reach
    }
    const bool has_job = writes.size() > 1;
    KVFS_CO_RETURN_IF_ERROR(store->Apply(std::move(writes), {}).status());
    if (has_job) {
      shared_.journal->NoteContentJobs();
    }
    co_return Status::Ok();
  };
  Status worst = co_await ForEachConcurrently(missing.size(), kConcurrentFetches, fetch);
  for (const Status& outcome : outcomes) {
    env::KeepWorst(&worst, outcome);
  }
  KVFS_CO_RETURN_IF_ERROR(worst);
  co_return true;
}

}  // namespace kvfs::journal
