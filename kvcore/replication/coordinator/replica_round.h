// ReplicaRound: chooses the replica that is asked next to act as primary for one request, and
// concludes from a round of answers whether any of them reaches a majority. Pure.
#pragma once

#include <cstdint>
#include <set>
#include <utility>
#include <vector>

#include "kvcore/env/message_bus.h"

namespace kvfs::replication {

// Why a replica has not served a request.
enum class Setback : uint8_t { kNoAnswer, kNoMajority, kDeclined };

class ReplicaRound {
 public:
  // Starts the next round. `replicas` are in order of preference.
  void Begin(std::vector<env::NodeId> replicas);
  void End() { next_ = replicas_.size(); }
  bool is_over() const { return next_ == replicas_.size(); }

  // REQUIRES: !is_over().
  env::NodeId Next();
  void Note(env::NodeId replica, Setback setback);
  // Each replica that is asked deposes the one before it, so several clients on a slow link could
  // go on for ever. After a round in which a replica had a majority, this has Next() repeat itself
  // a few times, and patience(), a factor for time-outs, rises.
  void StayIfContended();
  int patience() const { return patience_; }

  // Whether to find out which replicas are unreachable, so that Next() need not wait for each.
  bool should_probe() const { return !isolated_.empty() && !has_found_unreachable_; }
  void SkipUnreachable(const std::set<env::NodeId>& unreachable);

  // Whether replicas have answered, and none of them reaches a majority.
  bool is_cut_off() const { return !was_declined_ && !isolated_.empty(); }
  const std::vector<env::NodeId>& isolated() const { return isolated_; }
  // Whether each replica has had a turn, in this round or an earlier one.
  bool has_asked_all() const { return rounds_ > 1 || is_over(); }

 private:
  std::vector<env::NodeId> replicas_;
  size_t next_ = 0;  // <= replicas_.size()
  int rounds_ = 0;
  int patience_ = 1;
  int repeats_left_ = 0;
  // The rest is of the current round.
  std::vector<env::NodeId> isolated_;
  bool was_declined_ = false;
  bool has_found_unreachable_ = false;
};

}  // namespace kvfs::replication
