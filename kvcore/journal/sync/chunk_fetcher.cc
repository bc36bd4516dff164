#include "kvcore/journal/sync/chunk_fetcher.h"

#include <set>

#include "kvcore/journal/log/entry_check.h"
#include "kvcore/journal/log/keys.h"
#include "kvcore/journal/sync/chunk_delta.h"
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

}  // namespace

Task<Result<ChunkFetcher::Outcome>> ChunkFetcher::FetchFor(const pb::Record* record,
                                                           const std::set<uint32_t>* superseded,
                                                           ReceivedChunks* received,
                                                           Source source) {
  std::atomic<bool> has_all{true};
  std::vector<replication::pb::PutChunkRequest> puts;
  std::vector<pb::ChunkData> sent;  // for each of these
  std::set<ByteView> checked;
  bool has_skipped = false;
  for (int i = 0; i < record->puts_size(); ++i) {
    const pb::Reference& reference = record->puts(i);
    KVFS_CO_ASSIGN_OR_RETURN(const bool is_here, shared_.journal->store()->Contains(
                                                     replication::ChunkDataKey(IdOf(reference))));
    has_skipped |= !is_here && superseded->contains(i);
    if (is_here || superseded->contains(i) || !checked.insert(reference.id()).second) {
      continue;
    }
    const auto found = received->find(reference.id());
    if (found != received->end() && found->second.is_gone()) {
      has_all = false;
      continue;
    }
    puts.push_back(PutOf(reference, record->put_stamp()));
    sent.push_back(found == received->end() ? pb::ChunkData()
                                            : std::move(received->extract(found).mapped()));
  }
  const ChunkReader read = [this](const replication::ChunkId& id) {
    return shared_.journal->store()->Get(replication::ChunkDataKey(id));
  };
  const std::function<Task<Status>(size_t)> fetch = [&](size_t i) -> Task<Status> {
    puts[i].set_data(sent[i].bases().empty() ? std::move(*sent[i].mutable_data())
                                             : DecodeDelta(sent[i], read).value_or(Bytes()));
    puts[i].set_has_data(!puts[i].data().empty());
    Status fetched = co_await FetchOne(std::move(puts[i]), DotOf(*record), source);
    if (fetched.code() != Code::kNotFound && fetched.code() != Code::kCorruption) {
      co_return fetched;
    }
    has_all = false;
    co_return Status::Ok();
  };
  if (!puts.empty()) {
    const Status fetched = co_await ForEachConcurrently(puts.size(), source.width, fetch);
    KVFS_CO_RETURN_IF_ERROR(fetched);
  }
  co_return !has_all ? Outcome::kGone : has_skipped ? Outcome::kSkipped : Outcome::kComplete;
}

Task<Status> ChunkFetcher::FetchOne(replication::pb::PutChunkRequest put, std::optional<Dot> record,
                                    Source source) {
  if (!put.has_data()) {
    const Status admitted = co_await shared_.journal->store()->Admit(kMaxChunkBytes);
    KVFS_CO_RETURN_IF_ERROR(admitted);  // a full disk must not download in vain
    replication::pb::ReadChunkRequest read;
    read.set_id(put.id());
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
  const auto stored = co_await shared_.chunks->Put(std::move(put), record);
  co_return stored.status().code() == Code::kInvalidArgument
      ? Status::Corruption("the peer's chunk does not match its hash")
      : stored.status();
}

Task<Status> ChunkFetcher::FetchFromAny(pb::PendingDrop missing) {
  Status worst;
  const auto members = shared_.members->Get();
  for (const env::NodeId member : members->electorate.homes) {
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
  co_return worst;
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
  std::vector<Status> outcomes(missing.size());
  const std::function<Task<Status>(size_t)> fetch = [&](size_t i) -> Task<Status> {
    outcomes[i] = co_await FetchFromAny(missing[i].second);
    if (!outcomes[i].ok()) {
      co_return Status::Ok();  // the other chunks may be within reach
    }
    std::vector<replication::StoreWrite> writes(
        1, replication::WriteOf(missing[i].first, std::nullopt));
    co_return store->Apply(std::move(writes), {}).status();
  };
  Status worst = co_await ForEachConcurrently(missing.size(), kConcurrentFetches, fetch);
  for (const Status& outcome : outcomes) {
    env::KeepWorst(&worst, outcome);
  }
  KVFS_CO_RETURN_IF_ERROR(worst);
  co_return true;
}

}  // namespace kvfs::journal
