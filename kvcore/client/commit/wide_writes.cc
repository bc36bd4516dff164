#include "kvcore/client/commit/wide_writes.h"

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "kvcore/model/keys.h"
#include "kvcore/model/messages.h"

namespace kvfs::client {

using replication::Method;
using replication::Round;
namespace pb = replication::pb;

namespace {

constexpr int64_t kWideAskMicros = 1'000'000;
constexpr int64_t kSyncMicros = 5'000'000;
constexpr int64_t kWideFirstPauseMicros = 5'000;  // a home is about to have it
constexpr int64_t kWideLongestPauseMicros = 500'000;

}  // namespace

Task<bool> WideWrites::HoldsAt(env::NodeId home, Bytes pk, State state, bool sync) {
  if (!state.has_value() && peers_->HasAnsweredLately(home)) {
    co_return true;
  }
  pb::ReadRequest request;
  request.set_pk(std::move(pk));
  request.set_state_only(true);
  Bytes body = request.SerializeAsString();
  const auto answer = co_await peers_->Call(home, Method::kRead, std::move(body), kWideAskMicros);
  if (!answer.ok()) {
    co_return false;
  }
  const auto reply = replication::Parse<pb::ReadReply>(*answer);
  if (!reply.ok() || !reply->ok() ||
      (state.has_value() && replication::FromProto(reply->state()) < *state)) {
    co_return false;
  }
  if (sync) {
    Bytes nothing;
    const auto synced = co_await peers_->Call(home, Method::kSync, std::move(nothing), kSyncMicros);
    co_return synced.ok();
  }
  co_return true;
}

Task<void> WideWrites::AskOne(env::NodeId home, Bytes pk, State state, bool sync,
                              std::shared_ptr<Round> round) {
  const bool holds = co_await HoldsAt(home, std::move(pk), state, sync);
  if (holds) {
    pb::HomeReply yes;
    yes.set_granted(true);
    round->Answer(home, yes);
  } else {
    round->Fail(home);
  }
}

Task<Status> WideWrites::Await(Bytes pk, State state, bool sync, int64_t deadline) {
  const uint32_t partition = replication::PartitionOf(replication::PlaceOf(pk), partition_bits_);
  for (int64_t pause = kWideFirstPauseMicros;;
       pause = std::min(2 * pause, kWideLongestPauseMicros)) {
    auto electorate = replication::ElectorateAt(level_, {}, peers_->ElectorateOf(partition));
    const std::vector<env::NodeId> homes = electorate.homes;
    const auto round = std::make_shared<Round>(std::move(electorate), peers_, scheduler_);
    for (const env::NodeId home : homes) {
      tasks_.Start(AskOne(home, pk, state, sync, round));
    }
    const Round::Verdict verdict = co_await round->Wait();
    if (verdict == Round::Verdict::kReached) {
      co_return Status::Ok();
    }
    if (clock_->MonotonicMicros() >= deadline) {
      std::string missing;
      for (const env::NodeId home : round->Failed()) {
        missing += (missing.empty() ? "node " : ", node ") + std::to_string(home);
      }
      co_return Status::Unavailable(
          "consistency level " + std::string(LevelName(level_)) + " cannot be met " +
          (missing.empty() ? "during a layout change" : "without " + missing));
    }
    co_await env::SleepFor(scheduler_, pause);
  }
}

}  // namespace kvfs::client
