#include "kvcore/replication/branches/branch_log.h"

#include <algorithm>

#include "kvcore/base/coding.h"
#include "kvcore/model/keys.h"
#include "kvcore/model/messages.h"
#include "kvcore/model/outcome.h"
#include "kvcore/model/pk_items.h"

namespace kvfs::replication {
namespace {

// An operation that ran on both sides of a cut is among the first that its actor accepted, because
// it was in flight. Every later slice repeats their outcomes, or a write that replaces the branch's
// copy of the operation would conflict with the trunk's (rule 25).
constexpr uint64_t kEarlyOperations = 64;
constexpr uint64_t kEarlyOutcomesPosition = 0;
constexpr size_t kPositionBytes = sizeof(uint64_t);

// Grows with every transaction, and is at least 1.
uint64_t PositionOf(const BranchCounts& held) {
  uint64_t transactions = 0;
  for (const auto& [actor, count] : held) {
    transactions += count;
  }
  return transactions;
}

bool IsNoteCk(ByteView ck) { return ck == ByteView(&kStateCk, 1); }

void AddEntry(ByteView ck, ByteView value, pb::BranchPageReply* reply) {
  pb::Entry* const entry = reply->add_entries();
  entry->set_ck(Bytes(ck));
  entry->set_value(Bytes(value));
}

}  // namespace

BranchLog::BranchLog(LocalStore* store, ByteView pk)
    : store_(store),
      branch_prefix_(BranchPrefix(pk)),
      prefix_(NodeLocalKey("branch-log") + static_cast<char>(pk.size()) + Bytes(pk)) {}

Bytes BranchLog::BatchPrefix(uint64_t position) const {
  Bytes key = prefix_;
  PutBigEndian64(&key, position);
  return key;
}

Result<bool> BranchLog::Exists() const {
  const auto entries = store_->Scan(prefix_, PrefixEnd(prefix_));
  KVFS_RETURN_IF_ERROR(entries->status());
  return entries->Valid();
}

Result<std::vector<StoreWrite>> BranchLog::Start() const {
  std::vector<StoreWrite> batch;
  const auto entries = store_->Scan(branch_prefix_, PrefixEnd(branch_prefix_));
  for (; entries->Valid(); entries->Next()) {
    batch.push_back(WriteOf(Bytes(entries->key()), Bytes(entries->value())));
  }
  KVFS_RETURN_IF_ERROR(entries->status());
  return batch.empty() ? batch : Append(batch);
}

Result<std::vector<StoreWrite>> BranchLog::Append(const std::vector<StoreWrite>& batch) const {
  const auto note = std::ranges::find(batch, branch_prefix_ + kStateCk, &StoreWrite::key);
  if (note == batch.end()) {
    return Status::Corruption("a branch has no record of its transactions");
  }
  KVFS_ASSIGN_OR_RETURN(const BranchCounts held, DecodeCounts(note->value));
  const Bytes batch_prefix = BatchPrefix(PositionOf(held));
  std::vector<StoreWrite> writes;
  for (const StoreWrite& write : batch) {
    const Bytes ck = write.key.substr(branch_prefix_.size());
    writes.push_back(WriteOf(batch_prefix + ck, write.value));
    if (IsBranchOutcomeCk(ck)) {
      KVFS_ASSIGN_OR_RETURN(const Outcome outcome, DecodeOutcome(write.value));
      const bool is_adopted = !held.contains(DecodeBranchOutcomeCk(ck).second);
      if (is_adopted || outcome.version.low <= kEarlyOperations) {
        Bytes key = BatchPrefix(kEarlyOutcomesPosition);
        PutBigEndian64(&key, PositionOf(held));
        writes.push_back(WriteOf(key + ck, write.value));
      }
    }
  }
  return writes;
}

Result<uint64_t> BranchLog::FirstBeyond(const BranchCounts& have, uint64_t last) const {
  uint64_t low = 1;
  for (uint64_t high = last + 1; low < high;) {
    const uint64_t middle = low + (high - low) / 2;
    const auto entries = store_->Scan(BatchPrefix(middle), PrefixEnd(prefix_));
    KVFS_RETURN_IF_ERROR(entries->status());
    bool is_beyond = false;
    // A batch without its note is being deleted, so it was merged.
    if (entries->Valid() && IsNoteCk(entries->key().substr(prefix_.size() + kPositionBytes))) {
      KVFS_ASSIGN_OR_RETURN(const BranchCounts held, DecodeCounts(entries->value()));
      is_beyond = !CoversAll(have, held);
    }
    if (is_beyond) {
      high = middle;
    } else {
      low = middle + 1;
    }
  }
  return low;
}

Status BranchLog::AddEarlyOutcomes(uint64_t before, pb::BranchPageReply* reply) const {
  const Bytes begin = BatchPrefix(kEarlyOutcomesPosition);
  Bytes end = begin;
  PutBigEndian64(&end, before);
  const auto entries = store_->Scan(begin, end);
  for (; entries->Valid(); entries->Next()) {
    AddEntry(entries->key().substr(end.size()), entries->value(), reply);
  }
  return entries->status();
}

Status BranchLog::ReadPage(const pb::BranchPageRequest& request, const BranchCounts& held,
                           uint64_t page_bytes, pb::BranchPageReply* reply) const {
  BranchCounts reached = FromProto(request.held());
  Bytes begin = prefix_ + request.cursor();
  if (request.cursor().empty()) {
    KVFS_ASSIGN_OR_RETURN(const uint64_t first,
                          FirstBeyond(FromProto(request.have()), PositionOf(held)));
    KVFS_RETURN_IF_ERROR(AddEarlyOutcomes(first, reply));
    begin = BatchPrefix(first);
    reached = held;  // if no batch follows
  }
  reply->set_valid(CoversAll(held, reached));  // otherwise the cursor is of an earlier branch
  reply->set_is_slice(true);
  uint64_t bytes = 0;
  const auto entries = store_->Scan(begin, PrefixEnd(prefix_));
  for (; entries->Valid(); entries->Next()) {
    const ByteView ck = entries->key().substr(prefix_.size() + kPositionBytes);
    if (bytes >= (IsNoteCk(ck) ? page_bytes : 2 * page_bytes)) {
      reply->set_cursor(Bytes(entries->key().substr(prefix_.size())));
      reply->set_more(!IsNoteCk(ck));
      break;
    }
    if (IsNoteCk(ck)) {
      KVFS_ASSIGN_OR_RETURN(reached, DecodeCounts(entries->value()));
    } else {
      AddEntry(ck, entries->value(), reply);
    }
    bytes += BytesOf(ck, entries->value());
  }
  ToProto(reached, reply->mutable_held());
  return entries->status();
}

}  // namespace kvfs::replication
