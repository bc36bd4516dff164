#include "kvcore/chunks/repair/scrubber.h"

#include <algorithm>
#include <vector>

#include "kvcore/base/coding.h"
#include "kvcore/model/keys.h"

namespace kvfs::antientropy {
namespace {

using replication::ChunkId;

constexpr int64_t kIdleMicros = 2'000'000;
// A step holds a thread that serves requests too.
constexpr uint64_t kStepBytes = 256u << 10;
// What a key counts for, as its value is not looked at: that would read a chunk.
constexpr uint64_t kEntryBytes = 256;
// Room for all that one step can find. What reads find beyond it they will find again.
constexpr size_t kMostReported = 2 * kStepBytes / kEntryBytes;

constexpr env::JobKind kScrubJob{"scrub", "verify stored data"};

Bytes PositionKey() { return replication::NodeLocalKey("scrub"); }

}  // namespace

void Scrubber::Start() {
  LoadPosition();
  job_.Start();
}

env::BackgroundJob::Spec Scrubber::JobSpec() {
  return {.kind = kScrubJob,
          .pass = [this] { return RunPass(); },
          .pause_micros = kIdleMicros,
          .idle_micros = [this]() -> int64_t {
            if (IsDue()) {
              return 0;
            }
            const std::optional<int64_t> age = AgeSeconds();
            return age ? (options_.interval_seconds - *age) * 1'000'000 : env::kUntilWoken;
          }};
}

Task<env::PassResult> Scrubber::RunPass() {
  const bool is_due = IsDue();
  job_.set_pause(is_due ? 1 + static_cast<int64_t>(Step() * 1'000'000 / bytes_per_second_)
                        : kIdleMicros);
  co_await MendReported();
  co_return is_due ? env::PassEnd::kUnreported : env::PassEnd::kNoWork;
}

void Scrubber::LoadPosition() {
  const Result<Bytes> note = parts_.store->Get(PositionKey());
  if (note.ok() && note->size() >= sizeof(uint64_t)) {
    ended_wall_seconds_ = static_cast<int64_t>(DecodeFixed64(note->data()));
    next_key_ = note->substr(sizeof(uint64_t));
  } else {
    ended_wall_seconds_ = WallSeconds();
    SavePosition();
  }
}

void Scrubber::SavePosition() {
  std::vector<replication::StoreWrite> writes(1);
  writes[0].key = PositionKey();
  PutFixed64(&writes[0].value, static_cast<uint64_t>(ended_wall_seconds_));
  writes[0].value += next_key_;
  // Without it some is read twice after a restart.
  (void)parts_.store->Apply(std::move(writes), {.may_use_reserve = false}).ok();
}

bool Scrubber::IsDue() const {
  const int64_t interval = options_.interval_seconds;
  const int64_t now = WallSeconds();
  const bool was_clock_ahead = ended_wall_seconds_ > now + interval;
  return interval > 0 &&
         (!next_key_.empty() || ended_wall_seconds_ <= now - interval || was_clock_ahead);
}

uint64_t Scrubber::Step() {
  const auto [first_place, end] = replication::PartitionRange(0, /*partition_bits=*/0);
  next_key_ = std::clamp(next_key_, first_place, end);
  uint64_t bytes = 0;
  const auto entries = parts_.store->Scan(next_key_, end);
  for (; entries->Valid() && bytes < kStepBytes; entries->Next()) {
    bytes += kEntryBytes;
    if (entries->key() < next_key_) {
      continue;  // another reference to the chunk that was just read
    }
    const auto key = replication::ParseKey(entries->key(), /*check_place=*/false);
    if (key.ok() && key->kind == replication::KeyKind::kChunkRef) {
      bytes += CheckChunk(replication::ChunkIdOfPk(key->pk), entries->key());
      next_key_ = replication::PrefixEnd(replication::PkPrefix(key->place, key->pk));
    } else {
      next_key_ = Bytes(entries->key()) + '\0';
    }
  }
  env::Job(parts_.jobs, kScrubJob).Report(entries->status(), 0);
  const bool is_unreadable = !entries->status().ok();
  if (!std::exchange(is_in_unreadable_, is_unreadable) && is_unreadable) {
    Count(&Counts::failures);
    Tell("scrub cannot read the stored keys: " + entries->status().ToString() +
         "; kvfsd rebuilds its store from the other replicas, and a mount must join again with an "
         "empty data directory");
  }
  if (is_unreadable) {  // on at the next place
    next_key_.resize(first_place.size());
    next_key_ = replication::PrefixEnd(next_key_);
  }
  if (is_unreadable ? next_key_ >= end : !entries->Valid()) {
    next_key_.clear();
    is_in_unreadable_ = false;
    ended_wall_seconds_ = WallSeconds();
    Count(&Counts::passes);
  }
  SavePosition();
  Count(&Counts::read_bytes, bytes);
  return bytes;
}

uint64_t Scrubber::CheckChunk(const ChunkId& id, ByteView reference_key) {
  const Result<Bytes> bytes = parts_.store->Get(replication::ChunkDataKey(id));
  if (!bytes.ok() || Sha256(*bytes) != id) {
    // It may have been dropped since the step began.
    const Result<bool> is_needed = parts_.store->Contains(reference_key);
    if (!is_needed.ok() || *is_needed) {
      Report(id);
    }
  }
  return bytes.ok() ? bytes->size() : 0;
}

void Scrubber::Report(const ChunkId& id) {
  const std::lock_guard lock(mutex_);
  if (reported_.size() < kMostReported) {
    reported_.insert(id);
  }
  env::Wake(parts_.jobs);
}

Task<void> Scrubber::MendReported() {
  std::set<ChunkId> reported;
  {
    const std::lock_guard lock(mutex_);
    std::swap(reported, reported_);
  }
  for (auto id = reported.begin(); id != reported.end() && !job_.is_stopping(); ++id) {
    (void)(co_await Mend(*id)).ok();  // else when it is read again
  }
}

Task<Result<bool>> Scrubber::Mend(ChunkId id) {
  Result<bool> mended = co_await parts_.mend(id);
  const std::string chunk = "chunk " + ToHex(AsBytes(id));
  if (!mended.ok()) {
    Count(&Counts::failures);
    Tell(chunk + " is damaged or missing: " + mended.status().message() +
         "; `kvfs scrub`, or on a server `kvfs-admin scrub`, retries the repair");
  } else if (*mended) {
    Count(&Counts::mended_chunks);
    Tell(chunk + " was damaged or missing and has been restored from another node");
  }
  co_return mended;
}

Scrubber::Counts Scrubber::GetCounts() const {
  const std::lock_guard lock(mutex_);
  return counts_;
}

void Scrubber::Count(uint64_t Counts::*what, uint64_t more) {
  const std::lock_guard lock(mutex_);
  counts_.*what += more;
}

void Scrubber::Tell(const std::string& words) const {
  if (options_.on_damage) {
    options_.on_damage(words);
  }
}

}  // namespace kvfs::antientropy
