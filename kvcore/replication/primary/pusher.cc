#include "kvcore/replication/primary/pusher.h"

#include <algorithm>
#include <array>
#include <utility>

#include "kvcore/model/keys.h"
#include "kvcore/model/messages.h"
#include "kvcore/model/slow_link.h"

namespace kvfs::replication {
namespace {

// A replica that is not needed for the majority has several transactions waiting, and its threads
// may take them out of order. Sending one again costs far less than a state transfer.
// Longer pauses would hold up all the transactions that follow.
constexpr std::array<int64_t, 3> kOvertakingPausesMicros{1'000, 5'000, 25'000};

bool MayHaveOvertaken(const pb::ApplyRequest& entry, const pb::HomeReply& reply) {
  constexpr uint64_t kMaxWaiting = 256;
  const PkState held = FromProto(reply.state());
  const PkState needed = FromProto(entry.previous());
  return reply.granted() && !reply.applied() && held.epoch == needed.epoch &&
         held.seq < needed.seq && needed.seq - held.seq <= kMaxWaiting;
}

// An epoch has one history, so a later state of it includes the transaction.
bool IsAhead(const pb::ApplyRequest& entry, const pb::HomeReply& reply) {
  const PkState held = FromProto(reply.state());
  const PkState next = FromProto(entry.next());
  return reply.granted() && held.epoch == next.epoch && held.seq > next.seq;
}

}  // namespace

Pusher::Pusher(const PusherOptions& options, env::NodeId self, Peers* peers,
               env::Scheduler* scheduler, Denied denied, Missed missed, Hopeless hopeless,
               Taken taken)
    : options_(options),
      self_(self),
      peers_(peers),
      scheduler_(scheduler),
      relay_(peers),
      denied_(std::move(denied)),
      missed_(std::move(missed)),
      hopeless_(std::move(hopeless)),
      taken_(std::move(taken)),
      tasks_(scheduler) {}

Task<Result<pb::HomeReply>> Pusher::Call(env::NodeId home, Method method, Bytes body,
                                         int64_t timeout) {
  KVFS_CO_ASSIGN_OR_RETURN(const Bytes answer,
                           co_await peers_->Call(home, method, std::move(body), timeout));
  auto reply = Parse<pb::HomeReply>(answer);
  if (taken_ && method == Method::kApply && reply.ok()) {
    taken_(home, reply->full());
  }
  co_return reply;
}

void Pusher::Answer(env::NodeId home, const Reign& reign, const pb::HomeReply& reply,
                    Round* round) {
  if (!reply.granted()) {
    denied_(reign, FromProto(reply.promised()));
  }
  round->Answer(home, reply);
}

Task<void> Pusher::AskOne(env::NodeId home, Reign reign, Method method,
                          std::shared_ptr<const Bytes> body, std::shared_ptr<Round> round) {
  const auto reply = co_await Call(home, method, *body, options_.call_timeout_micros);
  if (reply.ok()) {
    Answer(home, reign, *reply, round.get());
  } else {
    round->Fail(home);
  }
}

Task<Quorum::Verdict> Pusher::Ask(std::vector<env::NodeId> homes, Reign reign, Method method,
                                  Bytes body, std::shared_ptr<Round> round) {
  const auto shared = std::make_shared<const Bytes>(std::move(body));
  for (const env::NodeId home : homes) {
    tasks_.Start(AskOne(home, reign, method, shared, round));
  }
  const Quorum::Verdict verdict = co_await round->Wait();
  co_return verdict;
}

Task<Quorum::Verdict> Pusher::Push(std::vector<std::vector<env::NodeId>> groups, Reign reign,
                                   Entry entry, std::shared_ptr<Round> round) {
  uint64_t push = 0;
  {
    std::lock_guard lock(mutex_);
    if (closing_) {
      co_return Quorum::Verdict::kOpen;
    }
    push = ++last_push_;
    rounds_[push] = round;
  }
  pb::HomeReply own;
  own.set_granted(true);
  round->Answer(self_, own);
  const auto body = std::make_shared<const Bytes>(entry->SerializeAsString());
  for (std::vector<env::NodeId>& homes : groups) {
    if (homes.size() > 1) {
      tasks_.Start(PushToSite(std::move(homes), reign, entry, body, round));
    } else if (homes.front() != self_) {
      tasks_.Start(PushTo(homes.front(), reign, entry, body, round));
    }
  }
  const Quorum::Verdict verdict = co_await round->Wait();
  std::lock_guard lock(mutex_);
  rounds_.erase(push);
  co_return verdict;
}

int64_t Pusher::ApplyMicros(const pb::ApplyRequest& entry, const Bytes& body) const {
  // A slice of a branch cannot be made smaller, and sending it again would only fill the link.
  const bool merges_branch = std::ranges::any_of(
      entry.entries(), [](const pb::Entry& one) { return one.ck() == kMergedCk; });
  return options_.call_timeout_micros + static_cast<int64_t>(body.size() / 8) +  // 8 MB a second
         (merges_branch ? SlowLinkMicros(body.size()) : 0);
}

Task<void> Pusher::PushToSite(std::vector<env::NodeId> homes, Reign reign, Entry entry,
                              std::shared_ptr<const Bytes> body, std::shared_ptr<Round> round) {
  const int64_t timeout = ApplyMicros(*entry, *body);
  std::vector<env::NodeId> asked = homes;
  const SiteAnswers answers =
      co_await relay_.Call(std::move(asked), Method::kApply, *body, timeout);
  for (const env::NodeId home : homes) {
    const auto answer = answers.find(home);
    const auto reply =
        answer == answers.end()
            ? Result<pb::HomeReply>(Status::Unavailable("no reply was relayed from the replica"))
            : Parse<pb::HomeReply>(answer->second);
    if (!reply.ok() || (reply->granted() && !reply->applied())) {
      if (!round->IsDecided()) {
        tasks_.Start(PushTo(home, reign, entry, body, round));
      } else if (missed_) {
        missed_(home, entry->pk());
      }
      continue;
    }
    if (taken_) {
      taken_(home, reply->full());
    }
    Answer(home, reign, *reply, round.get());
  }
}

Task<void> Pusher::PushTo(env::NodeId home, Reign reign, Entry entry,
                          std::shared_ptr<const Bytes> body, std::shared_ptr<Round> round) {
  const int64_t timeout = ApplyMicros(*entry, *body);
  // The first attempt is made even if another replica has completed the majority: a replica that
  // is left out needs a state transfer.
  for (bool is_first = true; is_first || !round->IsDecided(); is_first = false) {
    auto reply = co_await Call(home, Method::kApply, *body, timeout);
    for (const int64_t pause : kOvertakingPausesMicros) {
      if (!reply.ok() || !MayHaveOvertaken(*entry, *reply)) {
        break;
      }
      co_await env::SleepFor(scheduler_, pause);
      reply = co_await Call(home, Method::kApply, *body, timeout);
    }
    if (reply.ok() && IsAhead(*entry, *reply) && round->IsDecided()) {
      co_return;
    }
    if (reply.ok() && reply->granted() && !reply->applied()) {
      const PkState next = FromProto(entry->next());
      reply = co_await Install(home, reign, entry->pk(), next, entry->sync());
    }
    if (reply.ok() && (!reply->granted() || reply->applied())) {
      Answer(home, reign, *reply, round.get());
      co_return;
    }
    if (hopeless_ && hopeless_(reign.partition)) {
      round->GiveUp();
    } else if (!round->IsDecided()) {
      co_await env::SleepFor(scheduler_, options_.retry_micros);
    }
  }
  if (missed_) {
    missed_(home, entry->pk());
  }
}

Task<Result<pb::HomeReply>> Pusher::Install(env::NodeId home, const Reign& reign, const Bytes& pk,
                                            const PkState& state, bool sync) {
  pb::InstallRequest install;
  install.set_pk(pk);
  *install.mutable_epoch() = ToProto(reign.epoch);
  *install.mutable_state() = ToProto(state);
  install.set_sync(sync);
  return Call(home, Method::kInstall, install.SerializeAsString(), options_.install_timeout_micros);
}

Task<pb::RepairReply::Outcome> Pusher::Repair(std::vector<env::NodeId> homes, Reign reign, Bytes pk,
                                              PkState state, std::function<bool()> are_homes) {
  pb::StateRequest ask;
  ask.set_pk(pk);
  *ask.mutable_epoch() = ToProto(reign.epoch);
  auto outcome = pb::RepairReply::AGREE;
  for (const env::NodeId home : homes) {
    if (home == self_) {
      continue;
    }
    Bytes body = ask.SerializeAsString();
    auto reply = co_await Call(home, Method::kState, std::move(body), options_.call_timeout_micros);
    if (!are_homes()) {
      co_return pb::RepairReply::NOT_YET;
    }
    if (!reply.ok()) {
      continue;
    }
    if (reply->granted() && FromProto(reply->state()) < state) {
      reply = co_await Install(home, reign, pk, state, false);
      if (!reply.ok() && missed_) {
        missed_(home, pk);
      }
    }
    if (reply.ok() && !reply->granted()) {
      denied_(reign, FromProto(reply->promised()));
      co_return pb::RepairReply::NOT_YET;
    }
    const PkState held = reply.ok() ? FromProto(reply->state()) : PkState();
    if (held > state && held.epoch != reign.epoch) {
      outcome = pb::RepairReply::ASK_ANOTHER;  // only a reign of its own settles that
    } else if (held < state) {
      outcome = std::min(outcome, pb::RepairReply::NOT_YET);
    }
  }
  co_return outcome;
}

Task<void> Pusher::Close() {
  std::map<uint64_t, std::shared_ptr<Round>> rounds;
  {
    std::lock_guard lock(mutex_);
    closing_ = true;
    rounds = rounds_;
  }
  for (const auto& [push, round] : rounds) {
    round->GiveUp();
  }
  co_await tasks_.Drain();
}

}  // namespace kvfs::replication
