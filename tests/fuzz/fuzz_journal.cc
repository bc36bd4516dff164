// The journal's decoders; the first byte selects one. 'e' is a stored entry as a length-prefixed
// key and a value, 'f' a reply of the record stream, 'j' a request with stuck jobs, 'p' a packed
// reply, 'd' a delta.
#include "kvcore/base/coding.h"
#include "kvcore/base/hash.h"
#include "kvcore/chunks/replica/chunk_difference.h"
#include "kvcore/journal/cache/cache_index.h"
#include "kvcore/journal/content/chunk_delta.h"
#include "kvcore/journal/content/reply_packing.h"
#include "kvcore/journal/log/entry_check.h"
#include "kvcore/journal/log/keys.h"
#include "kvcore/model/job_messages.h"
#include "tests/fuzz/check.h"
#include "tests/fuzz/targets.h"

namespace kvfs::fuzz {
namespace {

void FuzzJournalEntry(ByteView input) {
  ByteView key;
  if (GetLengthPrefixed(&input, &key)) {
    const Status checked = journal::CheckEntry(key, input);
    FUZZ_CHECK(checked.ok() || checked.code() == Code::kCorruption);
    const auto cached = journal::ParseCacheEntry(key, input);
    FUZZ_CHECK(!cached.ok() || key.ends_with(AsBytes(cached->id)));
  }
}

// A record that passes the check must pass it again when it is read from the store.
void FuzzFetchReply(ByteView input) {
  journal::pb::FetchReply reply;
  if (!reply.ParseFromArray(input.data(), static_cast<int>(input.size()))) {
    return;
  }
  for (const journal::pb::Record& record : reply.records()) {
    const Status stored =
        journal::CheckEntry(journal::RecordKey(journal::DotOf(record)), record.SerializeAsString());
    FUZZ_CHECK(stored.ok() == journal::CheckRecord(record).ok());
  }
}

void FuzzPackedReply(ByteView input) {
  journal::ReplyHistory history;
  for (int round = 0; round < 2; ++round) {
    journal::pb::FetchReply reply;
    reply.set_packed(Bytes(input));
    reply.set_has_history(round > 0);
    const Status unpacked = history.Unpack(&reply);
    FUZZ_CHECK(unpacked.ok() || unpacked.code() == Code::kCorruption);
  }
}

// The input is first a delta from a peer, and then a base for one.
void FuzzDelta(ByteView input) {
  const journal::ChunkReader read = [input](const replication::ChunkId&) { return Bytes(input); };
  journal::pb::ChunkData chunk;
  if (chunk.ParseFromArray(input.data(), static_cast<int>(input.size()))) {
    const auto data = journal::DecodeDelta(chunk, read);
    FUZZ_CHECK(!data.has_value() || AsBytes(Sha256(*data)) == chunk.id());
  }
  replication::pb::ChunkDifference difference;
  if (difference.ParseFromArray(input.data(), static_cast<int>(input.size()))) {
    const auto data = replication::ApplyDifference(Bytes(input), difference);
    FUZZ_CHECK(!data.has_value() || data->size() == difference.size());
  }
  const Bytes edited = "x" + Bytes(input.substr(0, 100'000));
  chunk.Clear();
  chunk.set_id(Bytes(AsBytes(Sha256(edited))));
  chunk.set_data(edited);
  FUZZ_CHECK(!journal::EncodeDelta({Sha256(input)}, read, &chunk) ||
             journal::DecodeDelta(chunk, read) == edited);
}

void FuzzStuckJobs(ByteView input) {
  journal::pb::FetchRequest request;
  if (request.ParseFromArray(input.data(), static_cast<int>(input.size()))) {
    for (const env::JobState& job : replication::DecodeJobs(request.stuck_jobs())) {
      FUZZ_CHECK(job.health <= env::JobHealth::kFailing &&
                 job.last_error.code() <= Code::kOutcomeUnknown);
    }
  }
}

}  // namespace

void FuzzJournal(const uint8_t* data, size_t size) {
  if (size == 0) {
    return;
  }
  const ByteView input(reinterpret_cast<const char*>(data) + 1, size - 1);
  if (data[0] == 'e') {
    FuzzJournalEntry(input);
  } else if (data[0] == 'p') {
    FuzzPackedReply(input);
  } else if (data[0] == 'd') {
    FuzzDelta(input);
  } else if (data[0] == 'j') {
    FuzzStuckJobs(input);
  } else {
    FuzzFetchReply(input);
  }
}

}  // namespace kvfs::fuzz
