#include "kvcore/chunks/client/drops.h"

#include <algorithm>
#include <utility>

#include "kvcore/model/keys.h"
#include "kvcore/model/messages.h"
#include "kvcore/proto/replication.pb.h"

namespace kvfs::client {

Task<Drops::HeldPks> Drops::HeldByAll(const Jobs* jobs) {
  std::map<Bytes, replication::PkState> left;  // the latest is at or beyond the others
  for (const DropJob& job : *jobs) {
    for (size_t i = 0; i < job.pks.size(); ++i) {
      replication::PkState& state = left[job.pks[i]];
      state = std::max(state, job.states[i]);
    }
  }
  std::vector<std::pair<const Bytes*, Task<Held>>> asked;
  for (const auto& [pk, state] : left) {
    for (const env::NodeId home : placement_->HomesOf(
             replication::PartitionOf(replication::PlaceOf(pk), options_.partition_bits))) {
      asked.emplace_back(&pk, replication::AskToDrop(peers_, home, pk, state, options_.ask_micros));
    }
  }
  HeldPks all;
  for (auto& [pk, one] : asked) {
    const Held held = co_await one;
    Held& of_pk = all.try_emplace(*pk, Held::kGiven).first->second;
    of_pk = std::max(of_pk, held);
  }
  co_return all;
}

Task<Drops::Jobs> Drops::Try(Jobs jobs, int64_t patience_micros) {
  const int64_t deadline = clock_->MonotonicMicros() + patience_micros;
  for (int64_t pause = 5'000; !jobs.empty(); pause *= 2) {
    const HeldPks held = co_await HeldByAll(&jobs);
    Jobs left;
    std::vector<Task<void>> dropping;
    bool is_near = false;  // a home is about to have it
    for (const auto cork = chunks_->Cork(); DropJob& job : jobs) {
      Held all = Held::kGiven;
      for (const Bytes& pk : job.pks) {
        all = std::max(all, held.at(pk));
      }
      is_near |= all == Held::kNotYet;
      if (all == Held::kGiven) {
        dropping.push_back(chunks_->Drop(std::move(job.drops), job.stamp));
      } else {
        left.push_back(std::move(job));
      }
    }
    for (Task<void>& one : dropping) {
      co_await one;
    }
    jobs = std::move(left);
    if (!is_near || clock_->MonotonicMicros() >= deadline) {
      break;
    }
    co_await env::SleepFor(scheduler_, pause);
  }
  co_return jobs;
}

Task<void> Drops::Do(DropJob job) {
  // Of one that somebody else has carried out it is not known what it left.
  const bool is_known = job.states.size() == job.pks.size() &&
                        std::none_of(job.states.begin(), job.states.end(), [](const auto& state) {
                          return state == replication::PkState();
                        });
  if (!is_known) {
    co_return;
  }
  bool is_first = false;
  Jobs at_once;
  {
    std::lock_guard lock(mutex_);
    if (job.is_awaited || new_drops_ >= options_.max_waiting) {
      at_once.push_back(std::move(job));
    } else {
      new_drops_ += job.drops.size();
      new_.push_back(std::move(job));
      is_first = !std::exchange(runs_soon_, true);
    }
  }
  if (is_first) {
    tasks_.Start(TrySoon());
  }
  if (!at_once.empty()) {
    Jobs left = co_await Try(std::move(at_once), options_.patience_micros);
    for (DropJob& one : left) {
      Later(std::move(one));
    }
  }
}

Task<void> Drops::TrySoon() {
  while (true) {
    (void)co_await job_.Sleep(options_.gather_micros);
    Jobs jobs;
    {
      std::lock_guard lock(mutex_);
      if (new_.empty()) {
        runs_soon_ = false;
        co_return;
      }
      jobs.swap(new_);
      new_drops_ = 0;
    }
    Jobs left = co_await Try(std::move(jobs), options_.patience_micros);
    for (DropJob& job : left) {
      Later(std::move(job));
    }
  }
}

void Drops::Later(DropJob job) {
  {
    std::lock_guard lock(mutex_);
    if (job_.is_stopping() || waiting_drops_ + job.drops.size() > options_.max_waiting) {
      return;
    }
    waiting_drops_ += job.drops.size();
    waiting_.push_back(std::move(job));
  }
  job_.Start();
}

env::BackgroundJob::Spec Drops::JobSpec() {
  return {.kind = {"drop", "free replaced content on the replicas"},
          .pass = [this] { return Again(); },
          .pause_micros = options_.again_micros};
}

Task<env::PassResult> Drops::Again() {
  Jobs jobs;
  {
    std::lock_guard lock(mutex_);
    jobs.swap(waiting_);
    waiting_drops_ = 0;
  }
  const size_t waiting = jobs.size();
  Jobs left = co_await Try(std::move(jobs), 0);
  for (DropJob& job : left) {
    Later(std::move(job));
  }
  if (!left.empty() && left.size() == waiting) {
    co_return Status::Unavailable("a replica is unreachable or has unmerged writes");
  }
  co_return env::PassEnd::kFinished;  // unless Later() has started the job again
}

Task<void> Drops::Close() {
  co_await job_.Stop();
  (void)(co_await Again()).ok();  // the sweep frees what stays
  co_await tasks_.Drain();
}

}  // namespace kvfs::client
