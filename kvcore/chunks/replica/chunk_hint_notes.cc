// The part of ChunkHome that remembers which chunks other homes miss.
#include <algorithm>
#include <cstring>
#include <map>
#include <utility>

#include "kvcore/base/coding.h"
#include "kvcore/model/keys.h"
#include "kvcore/model/messages.h"
#include "kvcore/chunks/replica/chunk_home.h"

namespace kvfs::replication {
namespace {

constexpr char kHintName[] = "chunk-hint";
constexpr char kPartitionHintName[] = "partition-hint";

Bytes PartitionHintKey(uint32_t partition) {
  Bytes name = kPartitionHintName;
  PutFixed32(&name, partition);
  return NodeLocalKey(name);
}

Bytes HintKey(const ChunkId& id) { return NodeLocalKey(kHintName + Bytes(AsBytes(id))); }

Result<ChunkHome::Hint> DecodeHint(const StoreIterator& entry, size_t prefix_bytes) {
  ChunkHome::Hint hint;
  KVFS_ASSIGN_OR_RETURN(hint.id, ChunkIdOf(entry.key().substr(prefix_bytes)));
  ByteView value = entry.value();
  if (!GetFixed64(&value, &hint.number) || !value.empty()) {
    return Status::Corruption("malformed chunk hint");
  }
  return hint;
}

}  // namespace

Result<std::vector<ChunkHome::Hint>> ChunkHome::Hints(const ChunkId& after, size_t limit) {
  std::vector<Hint> hints;
  const Bytes prefix = NodeLocalKey(kHintName);
  const Bytes begin = after == ChunkId{} ? prefix : HintKey(after) + '\0';
  const auto entries = store_->Scan(begin, PrefixEnd(prefix));
  for (; entries->Valid() && hints.size() < limit; entries->Next()) {
    KVFS_ASSIGN_OR_RETURN(const Hint hint, DecodeHint(*entries, prefix.size()));
    hints.push_back(hint);
  }
  KVFS_RETURN_IF_ERROR(entries->status());
  return hints;
}

Result<bool> ChunkHome::HasHint(const ChunkId& id) { return store_->Contains(HintKey(id)); }

Result<uint64_t> ChunkHome::HintCount() {
  KVFS_ASSIGN_OR_RETURN(const uint64_t chunks, ChunkHintCount());
  if (chunks > 0) {
    return chunks;
  }
  KVFS_ASSIGN_OR_RETURN(const auto partitions, PartitionHints());
  return uint64_t{partitions.empty() ? 0U : 1U};
}

Result<uint64_t> ChunkHome::ChunkHintCount() {
  std::lock_guard lock(hints_mutex_);
  if (!hint_count_.has_value()) {
    uint64_t count = 0;
    const Bytes prefix = NodeLocalKey(kHintName);
    const auto entries = store_->Scan(prefix, PrefixEnd(prefix));
    for (; entries->Valid(); entries->Next()) {
      ++count;
    }
    KVFS_RETURN_IF_ERROR(entries->status());
    hint_count_ = count;
  }
  return *hint_count_;
}

Result<StoreWrite> ChunkHome::NoteHint(const ChunkId& id, uint64_t number) {
  KVFS_ASSIGN_OR_RETURN(const bool is_noted, store_->Contains(HintKey(id)));
  StoreWrite note;
  note.key = HintKey(id);
  PutFixed64(&note.value, number);
  if (is_noted) {
    return note;
  }
  KVFS_ASSIGN_OR_RETURN(const uint64_t count, ChunkHintCount());
  if (count < max_hints_) {
    std::lock_guard lock(hints_mutex_);
    ++*hint_count_;
    return note;
  }
  const std::optional<uint32_t> partition = options_.partition_to_hint(id);
  if (!partition.has_value()) {
    return Status::NoSpace(
        "a majority of the chunk's replicas is unreachable, and this node has reached its limit "
        "of hints (max-hints); bring the other nodes back");
  }
  note.key = PartitionHintKey(*partition);
  return note;
}

Result<std::vector<ChunkHome::PartitionHint>> ChunkHome::PartitionHints() {
  std::vector<PartitionHint> hints;
  const Bytes prefix = NodeLocalKey(kPartitionHintName);
  const auto entries = store_->Scan(prefix, PrefixEnd(prefix));
  for (; entries->Valid(); entries->Next()) {
    ByteView partition = entries->key().substr(prefix.size());
    ByteView number = entries->value();
    PartitionHint& hint = hints.emplace_back();
    if (!GetFixed32(&partition, &hint.partition) || !GetFixed64(&number, &hint.number)) {
      return Status::Corruption("malformed partition hint");
    }
  }
  KVFS_RETURN_IF_ERROR(entries->status());
  return hints;
}

Task<Status> ChunkHome::ForgetPartitionHint(PartitionHint hint) {
  // The chunks of a partition can be in any stripe, and a put of any of them renews the hint.
  std::vector<env::AsyncMutex::Guard> guards;
  for (const auto& stripe : stripes_) {
    auto guard = co_await stripe->Lock();
    guards.push_back(std::move(guard));
  }
  std::vector<StoreWrite> writes(1);
  writes[0].kind = StoreWrite::Kind::kDelete;
  writes[0].key = PartitionHintKey(hint.partition);
  const auto stored = store_->Get(writes[0].key);
  if (!stored.ok()) {
    co_return stored.status().code() == Code::kNotFound ? Status::Ok() : stored.status();
  }
  ByteView value = *stored;
  uint64_t number = 0;
  if (!GetFixed64(&value, &number) || number != hint.number) {
    co_return Status::Ok();
  }
  co_return store_->Apply(std::move(writes), {}).status();
}

Result<std::vector<pb::PutChunkRequest>> ChunkHome::PutsOf(const ChunkId& id) {
  std::map<PkState, pb::PutChunkRequest> puts;
  const auto [begin, end] = ChunkRefRange(id);
  const auto entries = store_->Scan(begin, end);
  for (; entries->Valid(); entries->Next()) {
    KVFS_ASSIGN_OR_RETURN(const ParsedKey key, ParseKey(entries->key(), false));
    if (key.kind == KeyKind::kChunkHold) {
      continue;
    }
    KVFS_ASSIGN_OR_RETURN(const ChunkRef ref, DecodeRefCk(key.ck));
    KVFS_ASSIGN_OR_RETURN(const PkState stamp, StampOf(entries->value()));
    *puts[stamp].add_refs() = ToProto(ref);
  }
  KVFS_RETURN_IF_ERROR(entries->status());
  std::vector<pb::PutChunkRequest> requests;
  if (puts.empty()) {
    return requests;
  }
  pb::PutChunkRequest& first = puts.begin()->second;
  KVFS_ASSIGN_OR_RETURN(*first.mutable_data(), store_->Get(ChunkDataKey(id)));
  first.set_has_data(true);
  for (auto& [stamp, put] : puts) {
    put.set_id(Bytes(AsBytes(id)));
    *put.mutable_stamp() = ToProto(stamp);
    requests.push_back(std::move(put));
  }
  return requests;
}

Task<Status> ChunkHome::ForgetHint(Hint hint) {
  auto guard = co_await StripeOf(hint.id).Lock();
  const auto stored = store_->Get(HintKey(hint.id));
  if (!stored.ok()) {
    co_return stored.status().code() == Code::kNotFound ? Status::Ok() : stored.status();
  }
  ByteView value = *stored;
  uint64_t number = 0;
  if (!GetFixed64(&value, &number) || number != hint.number) {
    co_return Status::Ok();
  }
  std::vector<StoreWrite> writes(1);
  writes[0].kind = StoreWrite::Kind::kDelete;
  writes[0].key = HintKey(hint.id);
  KVFS_CO_RETURN_IF_ERROR(store_->Apply(std::move(writes), {}).status());
  std::lock_guard lock(hints_mutex_);
  if (hint_count_.has_value() && *hint_count_ > 0) {
    --*hint_count_;
  }
  co_return Status::Ok();
}

}  // namespace kvfs::replication
