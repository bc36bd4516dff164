#include "kvcore/journal/sync/reply_builder.h"

#include <algorithm>
#include "kvcore/journal/content/chunk_delta.h"
#include "kvcore/journal/log/entry_check.h"
#include "kvcore/journal/log/keys.h"
#include "kvcore/journal/log/record_cursor.h"
#include "kvcore/model/messages.h"

namespace kvfs::journal {
namespace {

// What an omitted chunk counts in a reply, so that a peer that lacks them soon asks anew.
constexpr uint64_t kOmittedChunkBytes = 64U << 10;
// What a delta counts at least, for the time that it takes.
constexpr uint64_t kDeltaBytes = 4U << 10;
// The peer shows nothing between a superseded put and its drop, so the saving must be worth that.
constexpr uint64_t kMaxDelayedPerSavedByte = 1024;
constexpr size_t kSmallChunkBytes = 64U << 10;
// After this many chunks of a file without a base, only one in kProbeOneIn is tried.
constexpr uint64_t kMaxMisses = 4;
constexpr uint64_t kProbeOneIn = 32;

void Remember(const replication::ChunkId& id, std::set<replication::ChunkId>* ids) {
  constexpr size_t kMaxIds = 4096;
  if (ids->size() == kMaxIds) {
    ids->clear();
  }
  ids->insert(id);
}

}  // namespace

ReplyBuilder::ReplyBuilder(const Shared& shared, env::NodeId peer, const pb::FetchRequest* request,
                           StreamMemory* memory, const client::LocalReplica::BaseFinder* find_bases)
    : shared_(shared),
      peer_(peer),
      store_(shared.journal->store()),
      request_(request),
      memory_(memory),
      find_bases_(find_bases),
      max_bytes_(std::min(request->max_bytes(), shared.max_fetch_bytes)),
      peer_records_(shared.progress->OfPeer(peer, Stage::kDurable)),
      horizon_(request->horizon().empty() ? shared.progress->Own(Stage::kDurable)
                                          : Meet(replication::FromProto(request->horizon()),
                                                 shared.progress->Own(Stage::kDurable))) {}

Task<bool> ReplyBuilder::Add(pb::Record record) {
  bytes_ += record.ByteSizeLong();
  // The first record goes whatever its size, or the stream could never pass it.
  if (bytes_ > max_bytes_ && !compressible_.records().empty()) {
    rest_.set_more(true);
    co_return false;
  }
  std::map<uint64_t, uint64_t> puts_by_file;
  for (const pb::Reference& put : record.puts()) {
    ++puts_by_file[RefOf(put).ino];
  }
  pb::SupersededPuts superseded;
  for (int i = 0; i < record.puts_size(); ++i) {
    const uint64_t file_bytes = record.bytes() * puts_by_file[RefOf(record.puts(i)).ino] /
                                static_cast<uint64_t>(record.puts_size());
    if (TrySupersede(record, record.puts(i), file_bytes)) {
      superseded.add_puts(i);
    } else if (request_->is_thin() && record.puts(i).ref().level() == 0 &&
               HasChunk(record.puts(i))) {
      bytes_ += kDeltaBytes;  // a thin member asks for the data that it wants
    } else {
      co_await AddChunk(&record.puts(i));
    }
  }
  if (!superseded.puts().empty()) {
    superseded.set_record(compressible_.records_size());
    *compressible_.add_superseded() = std::move(superseded);
  }
  // Only now, because the peer stores the chunks of one record in any order.
  for (const replication::ChunkId& id : std::exchange(sent_with_record_, {})) {
    Remember(id, &memory_->sent);
  }
  *compressible_.add_records() = std::move(record);
  co_return true;
}

pb::FetchReply ReplyBuilder::Finish() {
  const bool is_empty = compressible_.records().empty() && compressible_.chunks().empty();
  if (!is_empty) {
    replication::ToProto(superseded_by_.ToCounts(), compressible_.mutable_superseded_by());
    memory_->history.Pack(compressible_, request_->history(), &rest_);
  }
  return std::move(rest_);
}

bool ReplyBuilder::TrySupersede(const pb::Record& record, const pb::Reference& put,
                                uint64_t file_bytes) {
  // A put cancels a queued drop, so this one is later, unless it is concurrent.
  const Result<Bytes> stored = store_->Get(ReferenceKey(Table::kDrop, IdOf(put), RefOf(put)));
  const Result<pb::PendingDrop> drop = stored.ok() ? ParseDrop(*stored) : stored.status();
  if (!drop.ok() || drop->actor() != record.actor() || drop->counter() <= record.counter()) {
    return false;
  }
  const Dot dropper{drop->actor(), drop->counter()};
  const auto [dropper_bytes, is_unread] =
      dropper_bytes_.try_emplace({drop->actor(), drop->counter()});
  if (is_unread) {
    const Result<pb::Record> later = ReadRecord(store_, dropper);
    dropper_bytes->second = later.ok() ? later->total_bytes() : UINT64_MAX;
  }
  // Without the horizon, a continuous writer could keep the peer waiting for ever.
  if (!Has(horizon_, dropper)) {
    return false;
  }
  const uint64_t delayed_bytes = dropper_bytes->second - record.total_bytes();
  if (delayed_bytes / kMaxDelayedPerSavedByte > file_bytes) {
    return false;
  }
  Raise(&superseded_by_, dropper.epoch, dropper.counter);
  if (put.is_new()) {
    Remember(IdOf(put), &memory_->left_out);
  }
  return true;
}

bool ReplyBuilder::HasChunk(const pb::Reference& put) const {
  const Result<bool> is_here = store_->Contains(replication::ChunkDataKey(IdOf(put)));
  return is_here.ok() && *is_here;
}

Task<void> ReplyBuilder::AddChunk(const pb::Reference* put) {
  const replication::ChunkId id = IdOf(*put);
  const Bytes key = replication::ChunkDataKey(id);
  const bool is_new = memory_->left_out.erase(id) > 0 || put->is_new();
  const auto size = store_->SizeOf(key);
  pb::ChunkData chunk;
  chunk.set_is_gone(size.status().code() == Code::kNotFound);
  bytes_ += request_->omits_chunks() && is_new ? kOmittedChunkBytes : 0;
  if (size.ok() && !request_->omits_chunks() && is_new && bytes_ < max_bytes_) {
    Result<Bytes> data = store_->Get(key);
    chunk.set_data(data.ok() ? std::move(*data) : Bytes());
  }
  if (size.ok()) {
    sent_with_record_.push_back(id);
  }
  if (!chunk.is_gone() && chunk.data().empty()) {
    co_return;
  }
  chunk.set_id(put->id());
  bool is_delta = false;
  if (!chunk.is_gone()) {
    shared_.chunks->transfers()->Note(peer_, replication::TransferDirection::kSending, put->ref());
    is_delta = co_await TryDelta(RefOf(*put), &chunk);
  }
  bytes_ += std::max<uint64_t>(chunk.ByteSizeLong(), is_delta ? kDeltaBytes : 0);
  // The store has already found out whether a large chunk compresses.
  const bool compresses = chunk.data().size() <= kSmallChunkBytes || is_delta ||
                          size->stored_bytes < size->raw_bytes / 8 * 7;
  *(compresses ? compressible_ : rest_).add_chunks() = std::move(chunk);
}

Task<bool> ReplyBuilder::TryDelta(replication::ChunkRef ref, pb::ChunkData* chunk) {
  if (std::exchange(memory_->unmatched_ino, ref.ino) != ref.ino) {
    memory_->misses = 0;
  }
  const bool is_data = ref.level == 0;
  const bool searches =
      is_data && (memory_->misses < kMaxMisses || memory_->misses % kProbeOneIn == 0);
  const ChunkReader read = [this](const replication::ChunkId& id) {
    return store_->Get(replication::ChunkDataKey(id));
  };
  bool is_delta = EncodeDelta(ReplacedChunks(ref), read, chunk);
  // A program that saves through a temporary file has replaced no chunk yet, so the mount guesses
  // the original.
  if (!is_delta && searches && (ref.position > 0 || chunk->data().size() > kSmallChunkBytes)) {
    const std::vector<client::ChunkDrop> found = co_await (*find_bases_)(ref);
    std::vector<replication::ChunkId> candidates;
    for (const client::ChunkDrop& base : found) {
      if (PeerHas(base.id, base.ref)) {
        candidates.push_back(base.id);
      }
    }
    is_delta = EncodeDelta(candidates, read, chunk);
  }
  if (is_data) {
    memory_->misses = is_delta ? 0 : memory_->misses + 1;
  }
  co_return is_delta;
}

std::vector<replication::ChunkId> ReplyBuilder::ReplacedChunks(replication::ChunkRef ref) const {
  constexpr int kMaxScanned = 1024;
  const uint64_t position = ref.position;
  std::vector<replication::ChunkId> replaced;
  for (const uint64_t beside : {position, position - 1, position + 1}) {
    ref.position = beside;
    const Bytes first = ReferenceKey(Table::kDrop, {}, ref);
    const auto drops = store_->Scan(first, replication::PrefixEnd(ByteView(first).substr(
                                               0, first.size() - sizeof(replication::ChunkId))));
    std::optional<pb::PendingDrop> latest;
    for (int i = 0; i < kMaxScanned && drops->Valid(); ++i, drops->Next()) {
      Result<pb::PendingDrop> drop = ParseDrop(drops->value());
      if (drop.ok() && (!latest.has_value() || drop->counter() > latest->counter()) &&
          PeerHas(IdOf(drop->reference()), ref)) {
        latest = std::move(*drop);
      }
    }
    if (latest.has_value()) {
      replaced.push_back(IdOf(latest->reference()));
    } else if (beside == position) {
      break;  // as for every chunk of a new file
    }
  }
  return replaced;
}

bool ReplyBuilder::PeerHas(const replication::ChunkId& id, const replication::ChunkRef& ref) const {
  // This is a guess. If it is wrong, the peer fetches the whole chunk.
  if (memory_->left_out.contains(id)) {
    return false;
  }
  if (memory_->sent.contains(id)) {
    return true;
  }
  const auto found = shared_.chunks->DotOf(id, ref);
  const std::optional<Dot> put = found.ok() ? *found : std::nullopt;
  return put.has_value() &&
         (Has(peer_records_, *put) || !shared_.journal->HasApplied({{put->epoch, put->counter}}));
}

}  // namespace kvfs::journal
