#include "kvcore/replication/coordinator/replica_round.h"

#include <algorithm>
#include <cassert>
#include <cstddef>

namespace kvfs::replication {

void ReplicaRound::Begin(std::vector<env::NodeId> replicas) {
  constexpr int kPatienceUnderContention = 4;
  replicas_ = std::move(replicas);
  next_ = 0;
  ++rounds_;
  patience_ = was_declined_ ? kPatienceUnderContention : 1;
  repeats_left_ = patience_ - 1;
  isolated_.clear();
  was_declined_ = false;
  has_found_unreachable_ = false;
}

env::NodeId ReplicaRound::Next() {
  assert(!is_over());
  return replicas_[next_++];
}

void ReplicaRound::Note(env::NodeId replica, Setback setback) {
  if (setback == Setback::kNoMajority) {
    isolated_.push_back(replica);
  }
  was_declined_ |= setback == Setback::kDeclined;
}

void ReplicaRound::StayIfContended() {
  assert(next_ > 0);
  if (repeats_left_ > 0 && isolated_.empty()) {
    --repeats_left_;
    --next_;
  }
}

void ReplicaRound::SkipUnreachable(const std::set<env::NodeId>& unreachable) {
  has_found_unreachable_ = !unreachable.empty();
  replicas_.erase(
      std::remove_if(replicas_.begin() + static_cast<std::ptrdiff_t>(next_), replicas_.end(),
                     [&](env::NodeId replica) { return unreachable.contains(replica); }),
      replicas_.end());
}

}  // namespace kvfs::replication
