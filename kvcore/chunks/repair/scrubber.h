// Scrubber: keeps the chunks of a node whole (doc/design/repair.md). From time to time it reads all
// that something refers to, slowly, and compares each with its name. What is damaged or missing,
// and what reads report so, it has brought from another home. A pass goes on after a restart.
//
// Owned by the node; what it is built from is borrowed. Thread-safe.
#pragma once

#include <cstdint>
#include <functional>
#include <mutex>
#include <set>
#include <string>
#include <utility>

#include "kvcore/env/background_job.h"
#include "kvcore/env/clock.h"
#include "kvcore/model/local_store.h"
#include "kvcore/model/types.h"

namespace kvfs::antientropy {

struct ScrubberOptions {
  // From the end of one pass to the beginning of the next; 0: there are none. 0 .. 2^32 - 1.
  uint32_t interval_seconds = 7 * 86'400;
  uint64_t bytes_per_second = 8u << 20;  // at the most; 1 .. 2^40
  // Told in words of damage, and what became of it; must not wait. May be empty.
  std::function<void(const std::string&)> on_damage{};
};

class Scrubber {
 public:
  struct Parts {
    replication::LocalStore* store = nullptr;
    env::Clock* clock = nullptr;
    env::Scheduler* scheduler = nullptr;
    // As ChunkRepair::MendChunk.
    std::function<Task<Result<bool>>(replication::ChunkId)> mend;
    env::JobBoard* jobs = nullptr;  // may be null
  };
  // Since the start of the node.
  struct Counts {
    uint64_t passes = 0;  // ended
    uint64_t read_bytes = 0;
    uint64_t mended_chunks = 0;
    uint64_t failures = 0;  // damage that stays
  };

  Scrubber(ScrubberOptions options, Parts parts)
      : options_(std::move(options)), parts_(std::move(parts)) {}

  void Start();
  // Returns when nothing runs.
  Task<void> Close() { return job_.Stop(); }

  // A read has found the chunk damaged or missing: it is mended within seconds.
  void Report(const replication::ChunkId& id);
  // At once. False: it is whole. kUnavailable: nobody who answers has it whole.
  Task<Result<bool>> Mend(replication::ChunkId id);
  Counts GetCounts() const;
  // Takes effect with the next step. 1 .. 2^40.
  void set_bytes_per_second(uint64_t bytes) { bytes_per_second_ = bytes; }
  // Since the last pass ended, or the store was made. Nothing if no passes are scheduled.
  std::optional<int64_t> AgeSeconds() const {
    const int64_t ended = ended_wall_seconds_;
    return options_.interval_seconds == 0 || ended == 0 ? std::nullopt
                                                        : std::optional(WallSeconds() - ended);
  }

 private:
  env::BackgroundJob::Spec JobSpec();
  Task<env::PassResult> RunPass();
  Task<void> MendReported();
  void LoadPosition();
  void SavePosition();
  int64_t WallSeconds() const { return parts_.clock->WallNanos() / 1'000'000'000; }
  bool IsDue() const;
  // The next piece of a pass; the bytes that it has read.
  uint64_t Step();
  uint64_t CheckChunk(const replication::ChunkId& id, ByteView reference_key);
  void Count(uint64_t Counts::*what, uint64_t more = 1);
  void Tell(const std::string& words) const;

  const ScrubberOptions options_;
  const Parts parts_;
  std::atomic<uint64_t> bytes_per_second_{options_.bytes_per_second};
  // These three are Run's alone.
  std::atomic<int64_t> ended_wall_seconds_ =
      0;                            // the last pass; before the first, when the node began
  Bytes next_key_;                  // empty: no pass is under way
  bool is_in_unreadable_ = false;   // the last step ended in it

  mutable std::mutex mutex_;  // guards the next two
  std::set<replication::ChunkId> reported_;
  Counts counts_;
  env::BackgroundJob job_{parts_.scheduler, parts_.jobs, JobSpec()};
};

}  // namespace kvfs::antientropy
