#include "kvcore/client/session/near_writes.h"

#include <algorithm>

#include "kvcore/model/keys.h"
#include "kvcore/model/messages.h"
#include "kvcore/replication/quorum/level.h"

namespace kvfs::client {

using replication::Method;
namespace pb = replication::pb;

namespace {

constexpr int64_t kNearAskMicros = 1'000'000;
constexpr int64_t kOfferMicros = 4'000'000;   // a home has to be sure that it reaches no majority
constexpr int64_t kNearFirstPauseMicros = 1'000;  // it is about to arrive
constexpr int64_t kNearLongestPauseMicros = 200'000;

}  // namespace

Task<CommitResult> NearWrites::Hold(pb::SubmitRequest offer, CommitResult decided, int64_t deadline,
                                    env::NodeId* holder) {
  const replication::PkState state = decided.states[0];
  const int64_t began = clock_->MonotonicMicros();
  std::vector<env::NodeId> homes = HomesOf(offer.pk());
  for (int64_t pause = kNearFirstPauseMicros;;
       pause = std::min(2 * pause, kNearLongestPauseMicros)) {
    const Standing standing = co_await Ask(homes, offer.pk(), state);
    const int64_t now = clock_->MonotonicMicros();
    const bool is_in_vain = now - began >= options_.wait_micros;
    if (is_in_vain) {  // that this commit has no time left says nothing of them
      Excuse(standing.lacking);
    }
    if (standing.lacking.empty() || is_in_vain || now >= deadline) {
      co_return decided;
    }
    if (now - began >= options_.offer_micros) {
      // Who holds it passes it on under the dot that it has; anybody else has to mint another.
      std::vector<env::NodeId> takers = standing.holding;
      takers.insert(takers.end(), standing.lacking.begin(), standing.lacking.end());
      for (const env::NodeId home : takers) {
        const bool is_done = co_await Offer(home, &offer, &decided, holder);
        if (is_done) {
          std::erase(homes, home);
        }
      }
    }
    if (!homes.empty()) {
      co_await env::SleepFor(scheduler_, pause);
    }
  }
}

std::vector<env::NodeId> NearWrites::HomesOf(ByteView pk) {
  const replication::Electorate electorate = peers_->ElectorateOf(
      replication::PartitionOf(replication::PlaceOf(pk), options_.partition_bits));
  std::vector<env::NodeId> homes =
      ElectorateAt(replication::Level::kLocalQuorum, options_.datacentre, electorate).homes;
  if (electorate.HasMajority(
          [&](env::NodeId home) { return std::ranges::count(homes, home) > 0; })) {
    return {};
  }
  std::lock_guard lock(mutex_);
  std::erase_if(excused_,
                [now = clock_->MonotonicMicros()](const auto& one) { return one.second <= now; });
  std::erase_if(homes, [this](env::NodeId home) { return excused_.contains(home); });
  return homes;
}

Task<NearWrites::Standing> NearWrites::Ask(std::vector<env::NodeId> homes, Bytes pk,
                                           replication::PkState state) {
  pb::ReadRequest request;
  request.set_pk(std::move(pk));
  request.set_state_only(true);
  std::vector<Task<Result<Bytes>>> asked;  // all at once
  asked.reserve(homes.size());
  for (const env::NodeId home : homes) {
    asked.push_back(peers_->Call(home, Method::kRead, request.SerializeAsString(), kNearAskMicros));
  }
  Standing standing;
  for (size_t i = 0; i < asked.size(); ++i) {
    Task<Result<Bytes>>& one = asked[i];
    const auto answer = co_await one;
    if (!answer.ok()) {
      continue;
    }
    if (const auto reply = replication::Parse<pb::ReadReply>(*answer); reply.ok() && reply->ok()) {
      const bool holds = replication::FromProto(reply->state()) >= state;
      (holds ? standing.holding : standing.lacking).push_back(homes[i]);
    }
  }
  co_return standing;
}

Task<bool> NearWrites::Offer(env::NodeId home, const pb::SubmitRequest* offer, CommitResult* result,
                             env::NodeId* holder) {
  Bytes body = offer->SerializeAsString();
  const auto answer = co_await peers_->Call(home, Method::kSubmit, std::move(body), kOfferMicros);
  const auto reply = answer.ok() ? replication::Parse<pb::SubmitReply>(*answer)
                                 : Result<pb::SubmitReply>(answer.status());
  if (!reply.ok()) {
    result->degraded |= answer.status().code() != Code::kUnavailable;  // it may have arrived
    co_return false;
  }
  result->degraded |= reply->decided() || reply->unknown();
  if (reply->decided()) {
    if (!reply->outcome().conflict()) {  // what is read there from now on
      *holder = home;
      result->versions[0] = {reply->outcome().version_high(), reply->outcome().version_low()};
    }
    co_return true;
  }
  // Unavailable: it reaches a majority, which is to give it that.
  const Status refusal = replication::ErrorOf(*reply);
  co_return refusal.code() != Code::kUnavailable || replication::IsStrongRefusal(refusal);
}

void NearWrites::Excuse(const std::vector<env::NodeId>& homes) {
  std::lock_guard lock(mutex_);
  for (const env::NodeId home : homes) {
    excused_[home] = clock_->MonotonicMicros() + options_.excuse_micros;
  }
}

}  // namespace kvfs::client
