#include "kvcore/chunks/client/chunk_client.h"

#include <algorithm>
#include <deque>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "kvcore/base/coding.h"
#include "kvcore/env/completion.h"
#include "kvcore/model/keys.h"
#include "kvcore/model/messages.h"
#include "kvcore/chunks/replica/chunk_difference.h"
#include "kvcore/chunks/replica/chunk_home.h"

namespace kvfs::client {

using replication::Method;
namespace pb = replication::pb;

namespace {

// Keeps the first error in `all`, or else whether any put lacked a majority.
void KeepWorst(const Result<ChunkClient::Stored>& put, Result<ChunkClient::Stored>* all) {
  if (all->ok() && (!put.ok() || put->degraded)) {
    *all = put;
  }
}

// Returns the encoding of `request` with `data` in it, which is copied only once.
Bytes EncodePut(pb::PutChunkRequest request, std::optional<ByteView> data) {
  constexpr char kDataTag = pb::PutChunkRequest::kDataFieldNumber << 3 | 2;  // length-delimited
  request.set_has_data(data.has_value());
  Bytes body = request.SerializeAsString();
  if (data.has_value()) {
    body += kDataTag;
    PutLengthPrefixed(&body, *data);
  }
  return body;
}

}  // namespace

// What the homes of one chunk answer to one put.
class ChunkClient::Round {
 public:
  // `available`: what fewer than a majority have stored counts too.
  Round(replication::Electorate electorate, const replication::Placement* placement, bool available,
        env::Scheduler* scheduler)
      : electorate_(std::move(electorate)),
        placement_(placement),
        available_(available),
        scheduler_(scheduler),
        over_(scheduler) {}

  enum class News : uint8_t { kNothing, kFirst, kMajority };
  // What this answer has brought, where others have not answered.
  News Add(env::NodeId home, const Result<pb::PutChunkReply>& reply) {
    std::lock_guard lock(mutex_);
    const bool had_majority = HasMajority();
    const bool is_first = holders_.empty();
    answered_.insert(home);
    if (!reply.ok()) {
      last_error_ = reply.status();
      errors_[home] = reply.status().code();
      has_no_room_ |= reply.status().code() == Code::kNoSpace;
    } else if (reply->stored()) {
      holders_.insert(home);
    } else {
      ++missing_;
    }
    const bool all = answered_.size() == electorate_.homes.size();
    const bool may_reach = electorate_.HasMajority(
        [&](env::NodeId one) { return holders_.contains(one) || !answered_.contains(one); });
    if (all || (!available_ && !may_reach)) {
      over_.SetNext(true);
    }
    if (all || !holders_.contains(home)) {
      return News::kNothing;
    }
    if (!had_majority && HasMajority()) {
      return News::kMajority;
    }
    return is_first ? News::kFirst : News::kNothing;
  }
  // It is over then at the latest.
  void EndAfter(int64_t micros) {
    std::lock_guard lock(mutex_);
    timers_.push_back(scheduler_->PostAfter(micros, env::Priority::kForeground,
                                            [over = over_] { over.SetNext(true); }));
  }
  Task<void> Wait() {
    co_await over_.Get();
    std::lock_guard lock(mutex_);
    for (const env::Scheduler::TimerId timer : timers_) {
      scheduler_->Cancel(timer);  // it would wake two threads for nothing
    }
  }

  // Of the homes by the layouts in force: what was counted by older ones does not count.
  bool has_majority() const {
    std::lock_guard lock(mutex_);
    return HasMajority() && placement_->Version() == electorate_.version;
  }
  // The layouts have changed, or are about to.
  bool is_void() const {
    std::lock_guard lock(mutex_);
    return last_error_.code() == Code::kBusy || placement_->Version() != electorate_.version;
  }
  // If all holders stand in one datacentre: the replicas elsewhere that have not refused the chunk.
  struct OtherSites {
    std::vector<env::NodeId> homes;
    bool may_be_slow = false;  // one of them is not known to be unreachable from here
  };
  OtherSites other_sites() const {
    std::lock_guard lock(mutex_);
    OtherSites others;
    if (holders_.empty()) {
      return others;
    }
    const std::string_view site = electorate_.SiteOf(*holders_.begin());
    for (const env::NodeId home : electorate_.homes) {
      if (electorate_.SiteOf(home) == site) {
        continue;
      }
      if (holders_.contains(home)) {
        return {};
      }
      const auto error = errors_.find(home);
      const bool may_be_slow = error == errors_.end() || error->second == Code::kOutcomeUnknown;
      if (may_be_slow || error->second == Code::kUnavailable) {
        others.homes.push_back(home);
        others.may_be_slow |= may_be_slow;
      }
    }
    return others;
  }
  std::vector<env::NodeId> holders() const {
    std::lock_guard lock(mutex_);
    return {holders_.begin(), holders_.end()};
  }
  bool lacks_bytes() const {
    std::lock_guard lock(mutex_);
    return missing_ > 0;
  }
  bool has_no_room() const {
    std::lock_guard lock(mutex_);
    return has_no_room_;
  }
  Status last_error() const {
    std::lock_guard lock(mutex_);
    return last_error_;
  }

 private:
  bool HasMajority() const {
    return electorate_.HasMajority([&](env::NodeId home) { return holders_.contains(home); });
  }

  const replication::Electorate electorate_;
  const replication::Placement* const placement_;
  const bool available_;
  env::Scheduler* const scheduler_;
  mutable std::mutex mutex_;  // guards the rest
  std::set<env::NodeId> answered_;
  std::set<env::NodeId> holders_;
  std::map<env::NodeId, Code> errors_;
  size_t missing_ = 0;
  bool has_no_room_ = false;
  Status last_error_;
  std::vector<env::Scheduler::TimerId> timers_;
  const env::Completion<bool> over_;
};

uint32_t ChunkClient::PartitionOf(const ChunkId& id) const {
  return replication::PartitionOf(replication::PlaceOf(id), options_.partition_bits);
}

std::vector<env::NodeId> ChunkClient::HomesOf(const ChunkId& id) const {
  return placement_->ChunkElectorateOf(PartitionOf(id)).homes;
}

std::vector<env::NodeId> ChunkClient::HomesAndCachesOf(const ChunkId& id) const {
  std::vector<env::NodeId> nodes = HomesOf(id);
  for (const env::NodeId node : placement_->HomesOf(PartitionOf(id))) {
    if (std::ranges::count(nodes, node) == 0 && placement_->IsThin(node)) {
      nodes.push_back(node);
    }
  }
  return nodes;
}

Task<Result<Bytes>> ChunkClient::CallAgain(env::NodeId home, Method method,
                                           std::shared_ptr<const Bytes> body, int64_t micros) {
  const int64_t began = clock_->MonotonicMicros();
  auto answer = co_await batcher_.Call(home, method, body, micros);
  const int64_t left = micros - (clock_->MonotonicMicros() - began);
  if (answer.status().code() == Code::kOutcomeUnknown && left > micros / 2) {
    Bytes second = *body;
    auto again = co_await peers_->Call(home, method, std::move(second), left);
    co_return again;
  }
  co_return answer;
}

Task<void> ChunkClient::PutAt(env::NodeId home, std::shared_ptr<const Bytes> body,
                              std::shared_ptr<Round> round, bool available) {
  const auto answer = co_await CallAgain(home, Method::kPutChunk, body, options_.put_micros);
  TakeAnswer(home, answer, round, available);
}

Task<void> ChunkClient::PutAtSite(std::vector<env::NodeId> homes, std::shared_ptr<const Bytes> body,
                                  std::shared_ptr<Round> round, bool available) {
  Bytes copy = *body;
  std::vector<env::NodeId> asked = homes;
  replication::SiteAnswers answers = co_await relay_.Call(std::move(asked), Method::kPutChunk,
                                                          std::move(copy), options_.put_micros);
  for (const env::NodeId home : homes) {
    if (const auto answer = answers.find(home); answer != answers.end()) {
      TakeAnswer(home, std::move(answer->second), round, available);
    } else {
      tasks_.Start(PutAt(home, body, round, available));
    }
  }
}

void ChunkClient::TakeAnswer(env::NodeId home, const Result<Bytes>& answer,
                             const std::shared_ptr<Round>& round, bool available) {
  Result<pb::PutChunkReply> reply = pb::PutChunkReply();
  if (!answer.ok()) {
    reply = answer.status();
  } else if (!reply->ParseFromString(*answer)) {
    reply = Status::InvalidArgument("invalid reply from a peer: cannot be parsed");
  }
  const Round::News news = round->Add(home, reply);
  const bool may_degrade = news == Round::News::kFirst && available &&
                           !(options_.awaits_second_site && round->other_sites().may_be_slow);
  if (news == Round::News::kMajority || may_degrade) {
    round->EndAfter(news == Round::News::kMajority ? options_.linger_micros
                                                   : options_.degrade_micros);
  }
}

Task<std::shared_ptr<ChunkClient::Round>> ChunkClient::PutOnce(replication::Electorate electorate,
                                                               Bytes body, bool available) {
  auto groups = replication::SiteRelay::Groups(electorate, options_.datacentre);
  const auto round =
      std::make_shared<Round>(std::move(electorate), placement_, available, scheduler_);
  const auto shared = std::make_shared<const Bytes>(std::move(body));
  for (std::vector<env::NodeId>& homes : groups) {
    tasks_.Start(homes.size() > 1 ? PutAtSite(std::move(homes), shared, round, available)
                                  : PutAt(homes.front(), shared, round, available));
  }
  co_await round->Wait();
  co_return round;
}

// A site counts as lost only on the word of two: this client's own link may be what has failed.
Task<bool> ChunkClient::CoverSecondSite(std::shared_ptr<Round> round,
                                        const pb::PutChunkRequest* request,
                                        std::optional<ByteView> data) {
  const Round::OtherSites others = round->other_sites();
  if (others.homes.empty() || others.may_be_slow) {
    co_return others.homes.empty();
  }
  std::vector<env::NodeId> homes = others.homes;
  homes.insert(homes.begin(), round->holders().front());
  const auto reached =
      co_await relay_.CallThroughFirst(homes, Method::kSpace, Bytes(), options_.put_micros);
  if (!reached.ok()) {
    co_return false;
  }
  const auto is_reached = [&](env::NodeId home) { return reached->contains(home); };
  if (std::ranges::none_of(others.homes, is_reached)) {
    co_return true;
  }
  Bytes body = EncodePut(*request, data);
  const auto stored = co_await relay_.CallThroughFirst(homes, Method::kPutChunk, std::move(body),
                                                       options_.put_micros);
  if (!stored.ok()) {
    co_return false;
  }
  for (const auto& [home, answer] : *stored) {
    TakeAnswer(home, answer, round, /*available=*/true);
  }
  co_return round->other_sites().homes.empty();
}

Task<Status> ChunkClient::HintAt(env::NodeId node, std::shared_ptr<const Bytes> body) {
  const auto answer = co_await CallAgain(node, Method::kPutChunk, body, options_.put_micros);
  pb::PutChunkReply reply;
  if (answer.ok() && !(reply.ParseFromString(*answer) && reply.stored())) {
    co_return Status::Unavailable("node " + std::to_string(node) + " does not have the chunk");
  }
  co_return answer.status();
}

Task<Status> ChunkClient::Hint(std::vector<env::NodeId> homes, pb::PutChunkRequest request,
                               std::optional<ByteView> data) {
  KVFS_CO_ASSIGN_OR_RETURN(const ChunkId id, replication::ChunkIdOf(request.id()));
  const ChunkCopies fallbacks =
      co_await CopiesAt(placement_->ChunkFallbacksOf(PartitionOf(id)), id);
  std::vector<env::NodeId> nodes = homes;
  nodes.insert(nodes.end(), fallbacks.holders.begin(), fallbacks.holders.end());
  if (data.has_value()) {
    nodes.insert(nodes.end(), fallbacks.lacking.begin(), fallbacks.lacking.end());
  }
  request.set_hint(true);
  const auto whole = std::make_shared<const Bytes>(EncodePut(request, data));
  const auto bare = std::make_shared<const Bytes>(EncodePut(request, std::nullopt));

  const size_t wanted = std::max(homes.size(), HomesOf(id).size() / 2 + 1);
  Status last =
      Status::Unavailable("no fallback node can store the chunk for its unreachable replicas");
  size_t kept = 0;
  for (size_t i = 0; i < nodes.size() && kept < wanted; ++i) {
    const auto& body = i < homes.size() ? bare : whole;
    last = co_await HintAt(nodes[i], body);
    kept += last.ok() ? 1 : 0;
  }
  co_return kept > 0 ? Status::Ok() : last;
}

Task<Result<ChunkClient::Stored>> ChunkClient::PutOne(pb::PutChunkRequest request,
                                                      std::optional<ByteView> data,
                                                      int64_t deadline, bool available) {
  Bytes fetched;  // holds `data` if the caller had none
  KVFS_CO_ASSIGN_OR_RETURN(const ChunkId id, replication::ChunkIdOf(request.id()));
  for (int attempt = 0;; ++attempt) {
    auto electorate = ElectorateAt(std::max(options_.level, replication::Level::kQuorum), {},
                                   placement_->ChunkElectorateOf(PartitionOf(id)));
    const bool is_difference = request.has_difference();
    Bytes body = EncodePut(request, is_difference ? std::nullopt : data);
    request.clear_difference();
    const auto round = co_await PutOnce(std::move(electorate), std::move(body), available);
    if (is_difference && round->lacks_bytes()) {
      continue;
    }
    if (round->has_majority()) {
      co_return Stored{.degraded = false};
    }
    if (round->is_void() && clock_->MonotonicMicros() < deadline) {
      --attempt;  // it was for homes that are not all of them, or not those any more
      co_await env::SleepFor(scheduler_, options_.retry_micros / 2);
      continue;
    }
    if (round->has_no_room()) {
      co_return round->last_error();
    }
    // Not at the first attempt: a lost message is no silence.
    bool may_degrade = available && attempt > 0;
    if (may_degrade && options_.awaits_second_site) {
      may_degrade = co_await CoverSecondSite(round, &request, data);
    }
    if (may_degrade) {
      Status hinted = co_await Hint(round->holders(), request, data);
      if (hinted.ok()) {
        co_return Stored{.degraded = true};
      }
      if (hinted.code() == Code::kNoSpace) {
        co_return hinted;
      }
    }
    if (clock_->MonotonicMicros() >= deadline) {
      co_return Status::Unavailable("cannot store a chunk on enough replicas: " +
                                    round->last_error().message());
    }
    if (round->lacks_bytes()) {
      // A home that missed them gets them with the reference. Who is told that there are none
      // goes on without the reference, so that has to be sure.
      auto bytes = co_await Find(id, Part(), deadline, Absence::kAtFallbacksToo);
      if (!bytes.ok()) {
        co_return bytes.status();
      }
      fetched = std::move(*bytes);
      data = fetched;
      continue;
    }
    co_await env::SleepFor(scheduler_, options_.retry_micros);
  }
}

Task<Result<ChunkClient::Stored>> ChunkClient::PutBatch(
    std::span<const replication::ChunkChange> changes, replication::PkState stamp, int64_t deadline,
    bool available) {
  std::vector<Task<Result<Stored>>> puts;
  {
    const ChunkBatcher::Cork cork(&batcher_);
    for (const replication::ChunkChange& change : changes) {
      pb::PutChunkRequest request;
      request.set_id(Bytes(AsBytes(change.id)));
      *request.mutable_stamp() = replication::ToProto(stamp);
      // The record that names the chunk lies on other disks, which may sync at any moment.
      request.set_sync(true);
      for (const ChunkRef& ref : change.puts) {
        *request.add_refs() = replication::ToProto(ref);
      }
      if (change.base.has_value() && change.data.has_value() &&
          std::ranges::is_permutation(HomesOf(change.base->id), HomesOf(change.id))) {
        if (auto difference = replication::MakeDifference(*change.data, *change.base)) {
          *request.mutable_difference() = std::move(*difference);
        }
      }
      puts.push_back(PutOne(std::move(request), change.data, deadline, available));
    }
  }
  Result<Stored> all = Stored();
  for (Task<Result<Stored>>& task : puts) {
    const Result<Stored> put = co_await task;
    KeepWorst(put, &all);
  }
  co_return all;
}

Task<Result<ChunkClient::Stored>> ChunkClient::Put(std::vector<ChunkPut> puts,
                                                   replication::PkState stamp, int64_t deadline,
                                                   bool available) {
  constexpr uint64_t kBatchBytes = 1u << 20;
  // Keeps a window of small puts within a node's limit on waiting requests.
  constexpr uint64_t kMinPutBytes = 4096;
  struct Sent {
    Task<Result<Stored>> task;
    uint64_t bytes;
    int64_t began_micros;
  };
  const std::vector<ChunkDrop> no_drops;
  const std::vector<replication::ChunkChange> changes = replication::GroupByChunk(puts, no_drops);
  const int64_t timeout = deadline - clock_->MonotonicMicros();
  Result<Stored> all = Stored();
  std::deque<Sent> in_flight;
  uint64_t bytes_in_flight = 0;
  for (size_t next = 0; (next < changes.size() && all.ok()) || !in_flight.empty();) {
    // Without a majority each put waits for a time-out, which says nothing about the link.
    const uint64_t window = all.ok() && all->degraded ? options_.max_window_bytes : window_.bytes();
    while (next < changes.size() && all.ok() && bytes_in_flight < window) {
      const size_t first = next;
      uint64_t bytes = 0;
      for (; next < changes.size() && bytes < std::min(kBatchBytes, window / 2); ++next) {
        bytes += std::max(kMinPutBytes, changes[next].data.value_or("").size());
      }
      const auto batch = std::span(changes).subspan(first, next - first);
      const int64_t now = clock_->MonotonicMicros();
      bytes_in_flight += bytes;
      in_flight.push_back({PutBatch(batch, stamp, now + timeout, available), bytes, now});
    }
    Sent& oldest = in_flight.front();
    const Result<Stored> put = co_await oldest.task;
    if (put.ok() && !put->degraded) {
      window_.OnTransferred(oldest.bytes, bytes_in_flight, oldest.began_micros,
                            clock_->MonotonicMicros());
    }
    KeepWorst(put, &all);
    bytes_in_flight -= oldest.bytes;
    in_flight.pop_front();
  }
  co_return all;
}

Task<void> ChunkClient::DropAt(env::NodeId home, std::shared_ptr<const Bytes> body) {
  const auto dropped = co_await CallAgain(home, Method::kDropChunk, body, options_.drop_micros);
  (void)dropped.ok();
}

Task<void> ChunkClient::Drop(std::vector<ChunkDrop> drops, replication::PkState stamp) {
  constexpr size_t kAtATime = 64;
  const std::vector<ChunkPut> no_puts;
  const std::vector<replication::ChunkChange> changes = replication::GroupByChunk(no_puts, drops);
  for (size_t next = 0; next < changes.size();) {
    std::vector<Task<void>> window;
    const size_t end = std::min(next + kAtATime, changes.size());
    for (const ChunkBatcher::Cork cork(&batcher_); next < end; ++next) {
      pb::DropChunkRequest request;
      request.set_id(Bytes(AsBytes(changes[next].id)));
      *request.mutable_stamp() = replication::ToProto(stamp);
      for (const ChunkRef& ref : changes[next].drops) {
        *request.add_refs() = replication::ToProto(ref);
      }
      const auto body = std::make_shared<const Bytes>(request.SerializeAsString());
      for (const env::NodeId home : HomesAndCachesOf(changes[next].id)) {
        window.push_back(DropAt(home, body));
      }
    }
    for (Task<void>& task : window) {
      co_await task;
    }
  }
}

}  // namespace kvfs::client
