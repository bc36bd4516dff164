// OnlinePeers: refuses calls at once when the journal has found this machine offline, or a majority
// without the node. A client by itself would wait for one absent machine after the other. Borrows
// its arguments. Thread-safe.
#pragma once

#include "kvcore/journal/replicator.h"

namespace kvfs::journal {

class OnlinePeers final : public replication::Peers {
 public:
  OnlinePeers(Peers* base, const Replicator* replicator) : base_(base), replicator_(replicator) {}

  Task<Result<Bytes>> Call(env::NodeId to, replication::Method method, Bytes body,
                           int64_t timeout_micros) override {
    const Progress& progress = *replicator_->shared().progress;
    if (to != progress.self() && progress.LastReportOf(to) != 0 &&
        replicator_->mode() == Replicator::Mode::kLocal &&
        (progress.AloneSince().has_value() ||
         (progress.ReachesMajority() && !progress.IsReachable(to)))) {
      co_return Status::Unavailable("node " + std::to_string(to) + " does not answer");
    }
    Result<Bytes> reply = co_await base_->Call(to, method, std::move(body), timeout_micros);
    if (env::IsUnanswered(reply.status()) && to != progress.self() && progress.IsReachable(to)) {
      env::Wake(replicator_->shared().jobs);  // an idle stream has not noticed the loss
    }
    co_return reply;
  }
  // This would also end the stream's call, which the node's failure detector takes for an answer.
  // That detector ends the calls to a lost member itself.
  void GiveUp(env::NodeId to) override {
    if (replicator_->mode() != Replicator::Mode::kLocal ||
        !replicator_->shared().progress->IsReachable(to)) {
      base_->GiveUp(to);
    }
  }
  int64_t RoundTripTo(env::NodeId node) override { return base_->RoundTripTo(node); }
  replication::FeatureLevel feature_level() const override { return base_->feature_level(); }
  bool derives_tree() const override { return base_->derives_tree(); }

 private:
  Peers* const base_;
  const Replicator* const replicator_;
};

}  // namespace kvfs::journal
