#include "kvcore/node/topology/mover.h"

#include <algorithm>
#include <utility>

#include "kvcore/chunks/repair/anti_entropy.h"
#include "kvcore/env/concurrently.h"
#include "kvcore/model/keys.h"
#include "kvcore/model/messages.h"
#include "kvcore/ring/transition.h"

namespace kvfs::node {
namespace {

using replication::Method;

constexpr size_t kKeysAtOnce = 8;  // of one partition
constexpr size_t kCalmLooks = 25;  // between two questions whether there is anything new

ring::LayoutStage StageOf(const replication::pb::TransfersReply& reply) {
  return {{reply.layout_number(), 0}, reply.in_transition()};
}

Status Changed() { return Status::Unavailable("the cluster layout changed during the request"); }

constexpr env::JobKind kMoveJob{"move", "move partitions"};

}  // namespace

replication::pb::TransfersReply Mover::Progress() const {
  const ring::LayoutStage stage = parts_.placement->view()->stage();
  replication::pb::TransfersReply reply;
  reply.set_layout_number(stage.id.number);
  reply.set_in_transition(stage.in_transition);
  std::lock_guard lock(mutex_);
  if (version_ == stage.version()) {
    for (const uint32_t partition : moved_) {
      reply.add_moved(partition);
    }
    reply.set_wanted(static_cast<uint32_t>(wanted_.size()));
    reply.set_trouble(trouble_);
    if (stage.in_transition && trouble_.empty() && !moved_.empty() && moved_.size() < wanted_.size()) {
      const auto seconds =
          static_cast<uint64_t>(parts_.clock->MonotonicMicros() - began_micros_) / 1'000'000;
      reply.set_seconds_left(seconds * (wanted_.size() - moved_.size()) / moved_.size());
    }
  }
  reply.set_moved_keys(keys_);
  reply.set_moved_files(files_);
  reply.set_moved_chunks(chunks_);
  reply.set_moved_bytes(bytes_);
  return reply;
}

env::BackgroundJob::Spec Mover::JobSpec() {
  return {.kind = kMoveJob,
          .pass = [this] { return RunPass(); },
          .pause_micros = options_.look_micros,
          .idle_micros =
              [this] {
                return parts_.placement->view()->next() == nullptr ? env::kUntilWoken
                                                                   : env::BackOff(options_.jobs);
              }};
}

Task<env::PassResult> Mover::RunPass() {
  ++looks_;
  auto view = parts_.placement->view();
  if (view->next() != nullptr) {
    co_await Look(std::move(view));
    co_return env::PassEnd::kUnreported;
  }
  if (looks_ % kCalmLooks == 0) {
    const std::vector<env::NodeId> keepers = view->Keepers();
    const env::NodeId one = keepers[looks_ / kCalmLooks % keepers.size()];
    co_await AskForNews(one);
  }
  co_return env::PassEnd::kNoWork;
}

// Whoever keeps nothing is asked for little, and might never hear of a change.
Task<void> Mover::AskForNews(env::NodeId node) {
  if (node == options_.self) {
    co_return;
  }
  const auto answer =
      co_await parts_.peers->Call(node, Method::kTransfers, {}, options_.call_micros / 5);
  replication::pb::TransfersReply reply;
  if (answer.ok() && reply.ParseFromString(*answer) &&
      StageOf(reply).version() > parts_.placement->Version()) {
    parts_.newer(node);
  }
}

Task<void> Mover::Look(std::shared_ptr<const ring::RingView> view) {
  {
    std::lock_guard lock(mutex_);
    if (version_ != view->stage().version()) {
      version_ = view->stage().version();
      began_micros_ = parts_.clock->MonotonicMicros();
      wanted_.clear();
      moved_.clear();
      first_listed_micros_.clear();
      trouble_.clear();
      files_ = keys_ = chunks_ = bytes_ = 0;
      for (uint32_t partition = 0; partition < view->next()->partition_count(); ++partition) {
        if (view->Moves(partition) && view->next()->Keeps(options_.self, partition)) {
          wanted_.insert(partition);
        }
      }
    }
  }
  Status worst = co_await MoveMine(view);
  const Status completed = co_await AskOthers(view);
  env::KeepWorst(&worst, completed);
  env::Job(options_.jobs, kMoveJob).Report(worst, options_.look_micros);
}

Task<Status> Mover::MoveMine(std::shared_ptr<const ring::RingView> view) {
  std::vector<uint32_t> left;
  {
    std::lock_guard lock(mutex_);
    std::set_difference(wanted_.begin(), wanted_.end(), moved_.begin(), moved_.end(),
                        std::back_inserter(left));
  }
  Status trouble;
  const std::function<Task<Status>(size_t)> move = [&](size_t i) -> Task<Status> {
    const Status moved = co_await Move(left[i]);
    std::lock_guard lock(mutex_);
    if (job_.is_stopping() || parts_.placement->Version() != view->stage().version()) {
      co_return Changed();
    }
    if (moved.ok()) {
      moved_.insert(left[i]);
      env::Wake(options_.jobs);
      if (trouble.ok()) {  // a pass can take hours
        env::Job(options_.jobs, kMoveJob).Report(moved, 0);
      }
    } else {
      env::KeepWorst(&trouble, moved.Annotate("partition " + std::to_string(left[i])));
    }
    co_return Status::Ok();
  };
  const Status finished = co_await env::ForEachConcurrently(left.size(), options_.at_once, move);
  if (!finished.ok()) {
    co_return Status::Ok();  // the next look goes by the new layouts
  }
  std::lock_guard lock(mutex_);
  trouble_ = trouble.message();
  co_return trouble;
}

Task<Status> Mover::AskOthers(std::shared_ptr<const ring::RingView> view) {
  std::vector<env::NodeId> asked;
  std::vector<Task<Result<Bytes>>> answers;
  for (const env::NodeId node : view->Keepers()) {
    if (node != options_.self && parts_.is_alive(node)) {
      asked.push_back(node);
      answers.push_back(parts_.peers->Call(node, Method::kTransfers, {}, options_.call_micros / 5));
    }
  }
  ring::Moved moved;
  for (size_t i = 0; i < asked.size(); ++i) {
    Task<Result<Bytes>>& one = answers[i];
    const auto answer = co_await one;
    replication::pb::TransfersReply reply;
    if (!answer.ok() || !reply.ParseFromString(*answer)) {
      continue;
    }
    const ring::LayoutStage theirs = StageOf(reply);
    if (theirs.version() > view->stage().version()) {
      parts_.newer(asked[i]);
    } else if (theirs.version() == view->stage().version()) {
      moved[asked[i]].insert(reply.moved().begin(), reply.moved().end());
    }
  }
  {
    std::lock_guard lock(mutex_);
    if (version_ != view->stage().version()) {
      co_return Status::Ok();
    }
    moved[options_.self] = moved_;
  }
  // Who is believed to be there and does not answer is waited for.
  const bool has_roster = !parts_.roster().listed.empty();
  // Gossip may bring the news of a joining node later than the layout does.
  const bool awaits_newcomers =
      !has_roster && parts_.clock->MonotonicMicros() - began_micros_ < options_.patience_micros;
  const auto is_awaited = [&](env::NodeId node) {
    return parts_.is_alive(node) || (awaits_newcomers && view->current().FindMember(node) == nullptr);
  };
  const auto still = ring::StillMoving(*view, moved, is_awaited, !has_roster);
  if (still.empty() && !job_.is_stopping()) {
    co_return co_await parts_.complete(view->stage().id);
  }
  co_return Status::Ok();
}

Task<Status> Mover::Move(uint32_t partition) {
  const replication::Electorate electorate = parts_.placement->ElectorateOf(partition);
  Status moved = co_await MoveKeys(partition, electorate);
  const auto view = parts_.placement->view();
  if (moved.ok() && view->MovesChunks(partition) &&
      view->newest().KeepsChunks(options_.self, partition) && !LeavesChunksToJournal(partition)) {
    moved = co_await MoveChunks(partition);
  }
  KVFS_CO_RETURN_IF_ERROR(moved);
  Status synced = co_await parts_.store->Sync(parts_.store->LastPosition());
  KVFS_CO_RETURN_IF_ERROR(synced);
  co_return parts_.placement->Version() == electorate.version ? Status::Ok() : Changed();
}

Task<Status> Mover::MoveKeys(uint32_t partition, const replication::Electorate& electorate) {
  const std::vector<env::NodeId>& old = electorate.sets.front();
  std::vector<env::NodeId> asked;
  std::vector<Task<Result<replication::Listing>>> answers;
  for (const env::NodeId home : old) {
    if (home != options_.self && parts_.is_alive(home)) {
      replication::pb::ListRequest request;
      request.set_partition(partition);
      asked.push_back(home);
      answers.push_back(
          replication::ListAt(parts_.peers, home, std::move(request), options_.call_micros));
    }
  }
  std::set<env::NodeId> sound;
  replication::Epoch promised;
  std::map<Bytes, Listed> states;
  for (size_t i = 0; i < asked.size(); ++i) {
    Task<Result<replication::Listing>>& one = answers[i];
    auto listing = co_await one;
    if (!listing.ok() || listing->suspect) {
      continue;
    }
    sound.insert(asked[i]);
    promised = std::max(promised, listing->promised);
    for (const auto& [pk, state] : listing->states) {
      Listed& highest = states[pk];
      if (state > highest.state) {
        highest = {state, {}};
      }
      if (state == highest.state) {
        highest.holders.push_back(asked[i]);
      }
    }
  }
  const auto own_epoch = co_await parts_.replica->store.Promised(partition);
  KVFS_CO_RETURN_IF_ERROR(own_epoch.status());
  const auto counts = [&](env::NodeId home) {
    return home == options_.self || sound.contains(home);
  };
  if (static_cast<size_t>(std::count_if(old.begin(), old.end(), counts)) <= old.size() / 2) {
    co_return Status::Unavailable("a majority of its previous replicas is unreachable");
  }
  // Whoever reigned by the old layout alone has had this promised by a majority of the old homes.
  if (promised > *own_epoch) {
    const auto obeyed = co_await parts_.replica->home.Promise(partition, promised);
    KVFS_CO_RETURN_IF_ERROR(obeyed.status());
  }
  const std::vector<std::pair<Bytes, Listed>> keys(states.begin(), states.end());
  const std::function<Task<Status>(size_t)> move = [&](size_t i) {
    return MoveKey(partition, &electorate, keys[i].first, &keys[i].second);
  };
  co_return co_await env::ForEachConcurrently(keys.size(), kKeysAtOnce, move);
}

Task<Status> Mover::MoveKey(uint32_t partition, const replication::Electorate* electorate, Bytes pk,
                            const Listed* listed) {
  KVFS_CO_ASSIGN_OR_RETURN(const replication::PkState own, parts_.replica->store.StateOf(pk));
  if (own >= listed->state) {
    co_return Status::Ok();
  }
  const std::function<Task<Status>()> fetch = [&]() -> Task<Status> {
    if (job_.is_stopping() || parts_.placement->Version() != electorate->version) {
      co_return Changed();
    }
    // Every later primary builds on a state that a majority of the old replicas holds.
    Listed decided = *listed;
    if (listed->holders.size() <= electorate->sets.front().size() / 2) {
      KVFS_CO_ASSIGN_OR_RETURN(decided, co_await Recover(partition, pk));
    }
    while (parts_.replica->transfer.IsBusy(pk) &&
           !job_.is_stopping()) {  // the primary has started a copy
      co_await env::SleepFor(parts_.scheduler, options_.look_micros);
    }
    KVFS_CO_ASSIGN_OR_RETURN(const auto epoch, co_await parts_.replica->store.Promised(partition));
    co_return co_await parts_.replica->transfer.Pull(pk, std::max(epoch, decided.state.epoch),
                                                     decided.holders.front(), decided.state,
                                                     decided.state);
  };
  const Status fetched = co_await parts_.window->Run(fetch);
  KVFS_CO_RETURN_IF_ERROR(fetched);
  co_await Pace(Count(pk));
  co_return Status::Ok();
}

Task<Result<Mover::Listed>> Mover::Recover(uint32_t partition, Bytes pk) {
  replication::pb::ReadRequest request;
  request.set_pk(std::move(pk));
  request.set_state_only(true);
  request.set_settled(true);
  std::vector<env::NodeId> replicas = parts_.placement->HomesOf(partition);
  std::stable_partition(replicas.begin(), replicas.end(), parts_.is_alive);
  Status last = Status::Unavailable("no replica of a partition key is reachable");
  for (const env::NodeId replica : replicas) {
    Bytes body = request.SerializeAsString();
    const auto answer = co_await parts_.peers->Call(replica, Method::kRead, std::move(body),
                                                    options_.recover_micros);
    const auto reply = answer.ok() ? replication::Parse<replication::pb::ReadReply>(*answer)
                                   : Result<replication::pb::ReadReply>(answer.status());
    if (reply.ok() && reply->ok()) {
      co_return Listed{replication::FromProto(reply->state()), std::vector(1, replica)};
    }
    last = Status::Unavailable(reply.ok() ? reply->message() : reply.status().message());
  }
  co_return last;
}

bool Mover::LeavesChunksToJournal(uint32_t partition) const {
  const replication::Electorate old(parts_.placement->ChunkElectorateOf(partition).sets.front());
  return parts_.roster().listed.contains(options_.self) && !old.HasMajority(parts_.is_alive);
}

replication::Hears Mover::WhomToHear(uint32_t partition) {
  const int64_t now = parts_.clock->MonotonicMicros();
  std::lock_guard lock(mutex_);
  const int64_t first = first_listed_micros_.try_emplace(partition, now).first->second;
  return now - first < options_.patience_micros ? replication::Hears::kAllAlive
                                                : replication::Hears::kMajority;
}

Task<Status> Mover::MoveChunks(uint32_t partition) {
  const replication::Hears hears = WhomToHear(partition);
  const std::vector<env::NodeId> old = parts_.placement->ChunkElectorateOf(partition).sets.front();
  const auto are_alive = [&] {
    return std::ranges::all_of(
        old, [this](env::NodeId node) { return node == options_.self || parts_.is_alive(node); });
  };
  const bool were_alive = are_alive();
  const uint64_t version = parts_.placement->Version();
  bool have_stayed = true;
  replication::ChunkCopy::Order order{.partition = partition, .hears = hears};
  order.on_batch = [&](uint64_t chunks, uint64_t bytes) -> Task<Status> {
    {
      std::lock_guard lock(mutex_);
      chunks_ += chunks;
      bytes_ += bytes;
    }
    co_await Pace(bytes);
    have_stayed = have_stayed && are_alive();
    co_return job_.is_stopping() || parts_.placement->Version() != version ? Changed()
                                                                           : Status::Ok();
  };
  const Status copied = co_await parts_.chunks->Run(std::move(order));
  KVFS_CO_RETURN_IF_ERROR(copied);
  // A replica that was not asked may have the only copy of a chunk.
  if (hears != replication::Hears::kAllAlive || !were_alive || !have_stayed || !are_alive()) {
    std::vector<replication::StoreWrite> writes(1);
    writes[0].key = antientropy::MayLackChunksKey();
    KVFS_CO_RETURN_IF_ERROR(parts_.store->Apply(std::move(writes), {}).status());
  }
  co_return Status::Ok();
}

uint64_t Mover::Count(const Bytes& pk) {
  uint64_t files = 0;
  uint64_t bytes = 0;
  const Bytes prefix = replication::PkPrefix(pk);
  const auto entries = parts_.store->Scan(prefix, replication::PrefixEnd(prefix));
  for (; entries->Valid(); entries->Next()) {
    bytes += entries->key().size() + entries->value().size();
    files += entries->key().substr(prefix.size()).starts_with(options_.file_tag) ? 1 : 0;
  }
  std::lock_guard lock(mutex_);
  ++keys_;
  files_ += files;
  bytes_ += bytes;
  return bytes;
}

Task<void> Mover::Pace(uint64_t bytes) {
  const int64_t now = parts_.clock->MonotonicMicros();
  int64_t wait = 0;
  {
    std::lock_guard lock(mutex_);
    free_at_micros_ =
        std::max(free_at_micros_, now) +
        static_cast<int64_t>(bytes * 1'000'000 / std::max<uint64_t>(bytes_per_second_, 1));
    wait = free_at_micros_ - now;
  }
  constexpr int64_t kWorthWaiting = 2'000;
  if (wait >= kWorthWaiting) {
    (void)co_await job_.Sleep(wait);
  }
}

}  // namespace kvfs::node
