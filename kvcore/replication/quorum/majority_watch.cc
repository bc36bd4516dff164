#include "kvcore/replication/quorum/majority_watch.h"

#include <algorithm>
#include <utility>

#include "kvcore/env/completion.h"
#include "kvcore/model/messages.h"

namespace kvfs::replication {
namespace {

constexpr int64_t kPauseMicros = 100'000;
constexpr int64_t kPingsPerSilence = 6;

}  // namespace

// One question to the homes of a partition, shared by who waits and who brings the answers.
struct MajorityWatch::Asking {
  Asking(Electorate its_electorate, env::NodeId self, env::NodeId its_vote,
         env::Scheduler* scheduler)
      : electorate(std::move(its_electorate)),
        own_vote(its_vote),
        open(electorate.homes.size() - (electorate.Includes(self) ? 1 : 0)),
        over(scheduler) {}

  const Electorate electorate;
  const env::NodeId own_vote;
  std::mutex mutex;  // guards the three below
  size_t open;       // that have not answered
  std::set<env::NodeId> sound;
  AbsentReplicas absent;
  const env::Completion<bool> over;

  void Add(env::NodeId home, const Result<pb::ListReply>& reply) {
    std::lock_guard lock(mutex);
    --open;
    if (!reply.ok()) {
      absent.unreachable.insert(home);
    } else if (reply->suspect()) {
      absent.recovering.insert(home);
    } else {
      sound.insert(home);
    }
    if (open == 0 || electorate.HasMajority(
                         [&](env::NodeId one) { return one == own_vote || sound.contains(one); })) {
      over.Set(true);
    }
  }
};

MajorityWatch::MajorityWatch(const MajorityWatchOptions& options, const Placement* placement,
                             Peers* peers, env::Clock* clock, env::Scheduler* scheduler)
    : options_(options),
      placement_(placement),
      peers_(peers),
      clock_(clock),
      scheduler_(scheduler),
      detector_({.ping_interval_micros = options.reach.degrade_after_micros / kPingsPerSilence,
                 .silence_micros = options.reach.degrade_after_micros,
                 .jobs = options.jobs},
                peers, clock, scheduler),
      reach_(options.reach, [this](env::NodeId node) { return detector_.HealthOf(node); }),
      tasks_(scheduler) {}

Task<Result<Bytes>> MajorityWatch::Call(env::NodeId to, Method method, Bytes body,
                                        int64_t timeout_micros) {
  Peers* const through = to == options_.self ? peers_ : &detector_;
  return through->Call(to, method, std::move(body), timeout_micros);
}

Task<void> MajorityWatch::AskOne(env::NodeId home, uint32_t partition,
                                 std::shared_ptr<Asking> asking) {
  pb::ListRequest request;
  request.set_partition(partition);
  request.set_promised_only(true);
  Bytes body = request.SerializeAsString();
  const auto answer =
      co_await detector_.Call(home, Method::kList, std::move(body), options_.ask_micros);
  const auto reply =
      answer.ok() ? Parse<pb::ListReply>(*answer) : Result<pb::ListReply>(answer.status());
  asking->Add(home, reply);
}

Task<bool> MajorityWatch::AskHomes(uint32_t partition) {
  const Electorate electorate = placement_->ElectorateOf(partition);
  if (electorate.homes.size() < 2) {
    co_return true;
  }
  const int64_t began = Now();
  const env::NodeId vote = OwnVote(partition);
  const auto asking = std::make_shared<Asking>(electorate, options_.self, vote, scheduler_);
  for (const env::NodeId home : electorate.homes) {
    if (home != options_.self) {
      tasks_.Start(AskOne(home, partition, asking));
    }
  }
  (void)co_await asking->over.Get();
  std::set<env::NodeId> sound;
  AbsentReplicas absent;
  {
    std::lock_guard lock(asking->mutex);
    sound = asking->sound;
    absent = asking->absent;
  }
  std::lock_guard lock(mutex_);
  const bool has_majority = reach_.Asked(partition, electorate, vote, sound, began, Now());
  if (has_majority) {
    absent_.erase(partition);
  } else {
    absent_[partition] = std::move(absent);
  }
  co_return has_majority;
}

AbsentReplicas MajorityWatch::AbsentFrom(uint32_t partition) {
  std::lock_guard lock(mutex_);
  const auto found = absent_.find(partition);
  return found == absent_.end() ? AbsentReplicas() : found->second;
}

Task<void> MajorityWatch::AskInBackground(uint32_t partition) {
  (void)co_await AskHomes(partition);
  std::lock_guard lock(mutex_);
  asking_.erase(partition);
}

bool MajorityWatch::KnowsOfNone(uint32_t partition) {
  const Electorate electorate = placement_->ElectorateOf(partition);
  {
    std::lock_guard lock(mutex_);
    if (!reach_.IsWithout(partition, electorate, options_.self, Now())) {
      return false;
    }
  }
  AskIfDue(partition);
  return true;
}

void MajorityWatch::OnFailure(uint32_t partition) {
  // While all replicas are reachable, recovery is about to finish and is worth the wait.
  const bool is_any_away =
      std::ranges::any_of(placement_->HomesOf(partition), [this](env::NodeId node) {
        return node != options_.self && detector_.HealthOf(node).is_unreachable;
      });
  if (is_any_away) {
    AskIfDue(partition);
  }
}

void MajorityWatch::AskIfDue(uint32_t partition) {
  {
    const std::lock_guard lock(mutex_);
    if (closing_ || !reach_.IsDue(partition, Now()) || !asking_.insert(partition).second) {
      return;
    }
  }
  tasks_.Start(AskInBackground(partition));
}

env::NodeId MajorityWatch::OwnVote(uint32_t partition) const {
  return options_.is_recovering && options_.is_recovering(partition) ? 0 : options_.self;
}

Task<bool> MajorityWatch::IsWithout(uint32_t partition) {
  const int64_t deadline = Now() + 2 * options_.reach.degrade_after_micros;
  while (!closing_ && Now() < deadline) {
    if (KnowsOfNone(partition)) {
      co_return true;
    }
    const bool has_one = co_await AskHomes(partition);
    if (has_one) {
      co_return false;
    }
    if (KnowsOfNone(partition)) {
      co_return true;
    }
    co_await env::SleepFor(scheduler_, kPauseMicros);
  }
  co_return false;
}

Task<void> MajorityWatch::Close() {
  closing_ = true;
  co_await detector_.Close();
  co_await tasks_.Drain();
}

}  // namespace kvfs::replication
