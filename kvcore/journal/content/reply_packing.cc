#include "kvcore/journal/content/reply_packing.h"

#include <algorithm>
#include "kvcore/base/hash.h"
#include "kvcore/model/wire_compression.h"

namespace kvfs::journal {
namespace {

constexpr size_t kHistoryBytes = 256U << 10;
constexpr size_t kBulkHistoryBytes = 48U << 10;  // more than a file's inline bytes
constexpr size_t kBulkFactBytes = 16U << 10;     // those of some dozens of files
constexpr size_t kMaxPlainBytes = 2 * kMaxRecordBytes;

}  // namespace

void ReplyHistory::Append(ByteView plain, ByteView frame) {
  constexpr size_t kTailBytes = 8;  // a frame ends in a checksum of its content
  plain.remove_prefix(plain.size() - std::min(plain.size(), kHistoryBytes));
  bytes_.erase(0, bytes_.size() - std::min(bytes_.size(), kHistoryBytes - plain.size()));
  bytes_.append(plain);
  const ByteView tail = frame.substr(frame.size() - std::min(frame.size(), kTailBytes));
  digest_ = SipHash24({digest_, frame.size()}, tail) | 1;  // 0 would mean no history
}

void ReplyHistory::Pack(const pb::FetchReply& part, uint64_t digest, pb::FetchReply* reply) {
  // The two histories differ after a lost reply, so both sides start afresh.
  if (digest != digest_) {
    *this = {};
  }
  const Bytes plain = part.SerializeAsString();
  reply->set_has_history(digest_ != 0);
  // Indexing the history pays if content is rewritten. A stream of new or deleted files repeats
  // little of it, and the program that causes them needs the processor.
  const bool rewrites = std::ranges::any_of(
      part.records(), [](const pb::Record& record) { return !record.drops().empty(); });
  size_t fact_bytes = 0;
  for (const pb::Record& record : part.records()) {
    fact_bytes += record.facts().size();
  }
  const bool is_bulk = !rewrites && fact_bytes >= kBulkFactBytes;
  const ByteView base = ByteView(bytes_).substr(
      is_bulk ? bytes_.size() - std::min(bytes_.size(), kBulkHistoryBytes) : 0);
  reply->set_packed(replication::Compress(
      plain, base, is_bulk ? replication::Effort::kLow : replication::Effort::kDefault));
  Append(plain, reply->packed());
}

Status ReplyHistory::Unpack(pb::FetchReply* reply) {
  if (!reply->packed().empty()) {
    if (!reply->has_history()) {
      *this = {};
    }
    const Bytes frame = std::move(*reply->mutable_packed());
    const Result<Bytes> plain = replication::Decompress(frame, kMaxPlainBytes, bytes_);
    if (!plain.ok() || !reply->MergeFromString(*plain)) {
      *this = {};
      return plain.ok() ? Status::Corruption("malformed reply of the journal") : plain.status();
    }
    reply->clear_packed();
    Append(*plain, frame);
  }
  for (const pb::Record& record : reply->records()) {
    KVFS_RETURN_IF_ERROR(CheckRecord(record));
  }
  return Status::Ok();
}

}  // namespace kvfs::journal
