// Mover: while one layout takes the place of another, brings this node everything of the partitions
// that it is to keep, tells others how far it is, and finds out when all are so far that the old
// layout is needed no longer. Why nothing is lost: doc/design/ring.md, "From one layout to the next".
//
// It fetches from a majority of the old homes after these have learnt of the transition. What is
// here already is not fetched again, so one that was interrupted goes on where it was.
//
// Owned by the node; what it is built from is borrowed. Thread-safe.
#pragma once

#include <atomic>
#include <functional>
#include <map>
#include <mutex>
#include <set>
#include <string>
#include <vector>

#include "kvcore/client/placement/ring_placement.h"
#include "kvcore/env/background_job.h"
#include "kvcore/env/clock.h"
#include "kvcore/journal/state/roster.h"
#include "kvcore/proto/storage.pb.h"
#include "kvcore/chunks/replica/chunk_copy.h"
#include "kvcore/chunks/replica/chunk_repair.h"
#include "kvcore/replication/replica/rebuilder.h"
#include "kvcore/replication/replica/replica.h"

namespace kvfs::node {

struct MoverOptions {
  env::NodeId self = 0;
  uint32_t partition_bits = 8;
  int64_t look_micros = 200'000;      // between two looks at what there is to do
  int64_t call_micros = 5'000'000;    // what another node gets to answer
  int64_t recover_micros = 30'000'000;  // and to recover one partition key
  // How long an old home that is alive is waited for, though a majority has listed their chunks: it
  // may be the only one that is left with some.
  int64_t patience_micros = 60'000'000;
  size_t at_once = 32;  // partitions; 1 .. 64
  char file_tag = 0;    // the first byte of the clustering keys that count as files, for progress
  // What is fetched at the most, so that clients are served meanwhile; 64 KiB .. 2^40.
  uint64_t bytes_per_second = 64u << 20;
  env::JobBoard* jobs = nullptr;  // may be null
};

class Mover {
 public:
  struct Parts {
    const client::RingPlacement* placement = nullptr;
    replication::Peers* peers = nullptr;
    replication::Replica* replica = nullptr;
    replication::ChunkCopy* chunks = nullptr;
    env::TransferWindow* window = nullptr;
    replication::LocalStore* store = nullptr;
    env::Clock* clock = nullptr;
    env::Scheduler* scheduler = nullptr;
    std::function<bool(env::NodeId)> is_alive{};
    // Its listed members get their chunks through the journal in any case.
    std::function<journal::Roster()> roster{};
    // The transition to this layout is over; another node goes by newer layouts.
    std::function<Task<Status>(ring::LayoutId)> complete{};
    std::function<void(env::NodeId)> newer{};
  };
  Mover(const MoverOptions& options, Parts parts) : options_(options), parts_(std::move(parts)) {}

  void set_bytes_per_second(uint64_t bytes) { bytes_per_second_ = bytes; }

  void Start() { job_.Start(); }
  replication::pb::TransfersReply Progress() const;
  // Returns when nothing runs.
  Task<void> Close() { return job_.Stop(); }

 private:
  env::BackgroundJob::Spec JobSpec();
  Task<env::PassResult> RunPass();
  // One look: fetches what is missing, asks the others, and ends the transition if it is over.
  Task<void> Look(std::shared_ptr<const ring::RingView> view);
  Task<Status> MoveMine(std::shared_ptr<const ring::RingView> view);
  Task<void> AskForNews(env::NodeId node);
  Task<Status> AskOthers(std::shared_ptr<const ring::RingView> view);
  // OK: everything of the partition is here, on the disk.
  Task<Status> Move(uint32_t partition);
  Task<Status> MoveKeys(uint32_t partition, const replication::Electorate& electorate);
  // The latest state of a key, and the old replicas that have listed it.
  struct Listed {
    replication::PkState state;
    std::vector<env::NodeId> holders;
  };
  Task<Status> MoveKey(uint32_t partition, const replication::Electorate* electorate, Bytes pk,
                       const Listed* listed);
  Task<Status> MoveChunks(uint32_t partition);
  // Whether the journal has to bring the chunks, because too few of their old replicas are on.
  bool LeavesChunksToJournal(uint32_t partition) const;
  replication::Hears WhomToHear(uint32_t partition);
  // Has a primary decide the state of a key that no majority has listed.
  Task<Result<Listed>> Recover(uint32_t partition, Bytes pk);
  // Waits as long as fetching so much takes.
  Task<void> Pace(uint64_t bytes);
  // Adds a key that has arrived to the progress, and returns its bytes.
  uint64_t Count(const Bytes& pk);

  const MoverOptions options_;
  std::atomic<uint64_t> bytes_per_second_{options_.bytes_per_second};
  const Parts parts_;
  mutable std::mutex mutex_;  // guards the rest but job_
  uint64_t version_ = 0;      // of the layouts that the rest is about
  std::set<uint32_t> wanted_;
  std::set<uint32_t> moved_;
  std::map<uint32_t, int64_t> first_listed_micros_;  // the chunks of a partition
  uint64_t keys_ = 0;
  uint64_t files_ = 0;
  uint64_t chunks_ = 0;
  uint64_t bytes_ = 0;
  std::string trouble_;
  int64_t free_at_micros_ = 0;  // when what was fetched so far is paid for
  int64_t began_micros_ = 0;    // of the transition; only the job uses it
  size_t looks_ = 0;            // only the job uses it
  env::BackgroundJob job_{parts_.scheduler, options_.jobs, JobSpec()};
};

}  // namespace kvfs::node
