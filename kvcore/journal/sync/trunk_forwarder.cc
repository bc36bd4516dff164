#include "kvcore/journal/sync/trunk_forwarder.h"

#include <algorithm>
#include <set>

#include "kvcore/model/keys.h"
#include "kvcore/model/messages.h"

namespace kvfs::journal {
namespace {

constexpr size_t kMaxForwardableChanges = 4096;
constexpr size_t kConcurrentForwards = 32;
constexpr int64_t kForwardCallMicros = 5'000'000;
constexpr int64_t kRetryForwardMicros = 200'000;
// A node that writes reports a failed link within this time.
constexpr int64_t kNoticeCutMicros = 15'000'000;

// A merge of records shows nothing new, because every member receives the records themselves.
bool ChangesViews(const replication::pb::ApplyRequest& transaction) {
  const auto& entries = transaction.entries();
  return std::ranges::none_of(
             entries, [](const auto& entry) { return entry.ck() == replication::kJournalCk; }) &&
         std::ranges::any_of(
             entries, [](const auto& entry) { return replication::CheckUserCk(entry.ck()).ok(); });
}

}  // namespace

void TrunkForwarder::Note(const replication::pb::ApplyRequest& transaction) {
  const replication::PkState state = replication::FromProto(transaction.next());
  if (state.epoch.node == shared_.self() || !ChangesViews(transaction)) {
    return;
  }
  const uint64_t layout = shared_.members->Get()->electorate.version;
  {
    const std::lock_guard lock(mutex_);
    const uint64_t number = changes_.empty() ? 1 : changes_.back().number + 1;
    changes_.push_back({number, shared_.Now(), layout, transaction.pk(), state});
    latest_[state.epoch.node] = number;
    if (changes_.size() > kMaxForwardableChanges) {
      changes_.pop_front();
    }
  }
  if (!DueRoutes().empty()) {
    shared_.changed->Notify();
  }
}

std::vector<TrunkForwarder::Route> TrunkForwarder::DueRoutes() const {
  const Progress& progress = *shared_.progress;
  const auto members = shared_.members->Get();
  std::vector<Route> due;
  const std::lock_guard lock(mutex_);
  for (const auto& [primary, latest] : latest_) {
    for (const env::NodeId member : members->electorate.homes) {
      const auto done = forwarded_.find({primary, member});
      // A replica refuses a trunk that is ahead of its journal.
      if (member != shared_.self() && (done == forwarded_.end() || done->second < latest) &&
          progress.ApartSince(primary, member).has_value() &&
          progress.Holds(member, progress.Own(Stage::kMerged))) {
        due.push_back({primary, member});
      }
    }
  }
  return due;
}

std::vector<TrunkForwarder::Change> TrunkForwarder::MissedOn(Route route) const {
  const auto done = forwarded_.find(route);
  const uint64_t after = done != forwarded_.end() ? done->second : 0;
  const int64_t cut =
      shared_.progress->ApartSince(route.primary, route.member).value_or(shared_.Now());
  std::set<ByteView> seen;
  std::vector<Change> missed;
  for (auto change = changes_.rbegin(); change != changes_.rend() && change->number > after &&
                                        change->noted_micros >= cut - kNoticeCutMicros;
       ++change) {
    if (change->state.epoch.node == route.primary && seen.insert(change->pk).second) {
      missed.push_back(*change);
    }
  }
  return missed;
}

Task<void> TrunkForwarder::Run() {
  const std::function<bool()> has_work = [this] { return !DueRoutes().empty(); };
  const env::Job job(shared_.jobs, kForwardJob);
  while (!shared_.is_closing()) {
    const std::vector<Route> routes = DueRoutes();
    if (routes.empty()) {
      job.ReportIdle();
      (void)co_await shared_.changed->Await(has_work, env::kUntilWoken);
      continue;
    }
    const std::function<Task<Status>(size_t)> forward = [&](size_t i) {
      return Forward(routes[i]);
    };
    const Status status = co_await ForEachConcurrently(routes.size(), routes.size(), forward);
    job.Report(status, kRetryForwardMicros);
    if (!status.ok()) {
      (void)co_await shared_.Sleep(kRetryForwardMicros);
      co_await shared_.AwaitEvent(job.Patience());
    }
  }
}

Task<Status> TrunkForwarder::Forward(Route route) {
  std::vector<Change> missed;
  uint64_t latest = 0;
  {
    const std::lock_guard lock(mutex_);
    missed = MissedOn(route);
    latest = latest_[route.primary];
  }
  const std::function<Task<Status>(size_t)> deliver = [&](size_t i) {
    return Deliver(route.member, &missed[i]);
  };
  const Status status = co_await ForEachConcurrently(missed.size(), kConcurrentForwards, deliver);
  KVFS_CO_RETURN_IF_ERROR(status.Annotate("node " + std::to_string(route.member)));
  const std::lock_guard lock(mutex_);
  forwarded_[route] = latest;
  co_return Status::Ok();
}

Task<Status> TrunkForwarder::Deliver(env::NodeId member, const Change* change) {
  using replication::Method;
  // The primary has sent this state to all replicas, so this is no more than a late message of its
  // term (replication rule 5). One from another layout would be refused.
  if (change->layout == shared_.members->Get()->electorate.version) {
    replication::pb::InstallRequest install;
    install.set_pk(change->pk);
    *install.mutable_epoch() = replication::ToProto(change->state.epoch);
    *install.mutable_state() = replication::ToProto(change->state);
    Bytes body = install.SerializeAsString();
    const Result<Bytes> answer =
        co_await shared_.peers->Call(member, Method::kInstall, std::move(body), kForwardCallMicros);
    const auto reply = ParseMessage<replication::pb::HomeReply>(answer);
    if (reply.ok() && reply->granted()) {
      co_return Status::Ok();
    }
  }
  replication::pb::ReadRequest read;
  read.set_pk(change->pk);
  read.set_state_only(true);
  Bytes body = read.SerializeAsString();
  const Result<Bytes> answer =
      co_await shared_.peers->Call(member, Method::kRead, std::move(body), kForwardCallMicros);
  KVFS_CO_ASSIGN_OR_RETURN(const auto held, ParseMessage<replication::pb::ReadReply>(answer));
  // A replica that cannot tell its state is copying the key already.
  if (!held.ok() || replication::FromProto(held.state()) >= change->state) {
    co_return Status::Ok();
  }
  // The term is over, so this node starts one in which it can send the key.
  replication::pb::RepairRequest repair;
  repair.set_pk(change->pk);
  repair.set_as_primary(true);
  const auto repaired = co_await primary_->Repair(std::move(repair));
  co_return repaired.outcome() == replication::pb::RepairReply::AGREE
      ? Status::Ok()
      : Status::Unavailable("its replica is not catching up");
}

}  // namespace kvfs::journal
