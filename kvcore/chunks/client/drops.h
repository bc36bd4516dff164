// Drops: takes references to chunks away when nobody can come to need them again. A home whose
// copy of a pk is older than the commit that dropped them, or that holds a branch of it, may yet
// answer without a majority, and show, or let somebody build on, what refers to them: so they go
// only once every home of the commit's pks is at or beyond what the commit left, without a branch.
// And only once what a merge has left was looked at: who does that may want what both sides began
// with.
//
// Nobody waits for it: what several commits have dropped goes together a moment later. What cannot
// go yet is tried again, up to a bound and as long as this client lives; what is beyond that stays
// for good. Owned by the ClusterClient; borrowed parts. Thread-safe.
#pragma once

#include <deque>
#include <map>
#include <mutex>
#include <vector>

#include "kvcore/chunks/client/chunk_client.h"
#include "kvcore/env/background_job.h"
#include "kvcore/env/task_set.h"
#include "kvcore/model/epoch.h"
#include "kvcore/model/peers.h"
#include "kvcore/chunks/replica/drop_check.h"
#include "kvcore/replication/quorum/placement.h"

namespace kvfs::client {

struct DropsOptions {
  uint32_t partition_bits = 8;
  int64_t ask_micros = 1'000'000;     // what a home gets to tell its state
  int64_t gather_micros = 50'000;     // before the first attempt. 0 .. 10 s
  int64_t patience_micros = 300'000;  // with homes that are about to come to it
  int64_t again_micros = 5'000'000;   // before what could not go is tried again
  // References of commits that were not tried yet, and of those that are tried again. Who brings
  // more than the first waits until they have gone. 1 .. 10 M
  size_t max_waiting = 100'000;
  env::JobBoard* jobs = nullptr;  // may be null
};

struct DropJob {
  std::vector<Bytes> pks;                    // of the commit
  std::vector<replication::PkState> states;  // what it left, one per pk
  std::vector<ChunkDrop> drops;
  replication::PkState stamp;
  bool is_awaited = false;  // the first attempt is made before Do returns
};

class Drops {
 public:
  Drops(const DropsOptions& options, const replication::Placement* placement,
        replication::Peers* peers, ChunkClient* chunks, env::Clock* clock,
        env::Scheduler* scheduler)
      : options_(options),
        placement_(placement),
        peers_(peers),
        chunks_(chunks),
        clock_(clock),
        scheduler_(scheduler),
        tasks_(scheduler) {}

  // Done later, or never.
  Task<void> Do(DropJob job);
  // What is waiting is tried once more. Returns when nothing runs.
  Task<void> Close();

 private:
  using Jobs = std::deque<DropJob>;
  using Held = replication::DropConsent;
  using HeldPks = std::map<Bytes, Held>;
  // Of each pk of the jobs, whether every home has what they left.
  Task<HeldPks> HeldByAll(const Jobs* jobs);
  // Drops what can go, and returns the rest.
  Task<Jobs> Try(Jobs jobs, int64_t patience_micros);
  Task<void> TrySoon();
  void Later(DropJob job);
  env::BackgroundJob::Spec JobSpec();
  Task<env::PassResult> Again();

  const DropsOptions options_;
  const replication::Placement* const placement_;
  replication::Peers* const peers_;
  ChunkClient* const chunks_;
  env::Clock* const clock_;
  env::Scheduler* const scheduler_;
  std::mutex mutex_;  // guards the next five
  Jobs new_;          // not tried yet
  size_t new_drops_ = 0;
  bool runs_soon_ = false;
  Jobs waiting_;
  size_t waiting_drops_ = 0;
  env::TaskSet tasks_;
  env::BackgroundJob job_{scheduler_, options_.jobs, JobSpec()};
};

}  // namespace kvfs::client
