// Replicator: how a node gets a journal, and catches up until its mount can use the tree.
#include "kvcore/journal/replicator.h"
#include "kvcore/journal/vault/vaults.h"
#include "kvcore/model/cluster_settings.h"

namespace kvfs::journal {
namespace {

constexpr int64_t kProbeMicros = 3'000'000;
constexpr int64_t kConnectMicros = 15'000'000;  // with handshakes at a round trip of 1 s
constexpr int64_t kCompleteMicros = 30'000'000;

}  // namespace

// ---- Enabling ----

Task<Result<bool>> Replicator::Probe(env::NodeId node) {
  pb::FetchRequest request;
  request.set_probe(true);
  const Bytes body = request.SerializeAsString();
  Result<Bytes> answer = Bytes();
  // A node that joins changes the layout, and until both sides know that, calls are refused.
  for (const int64_t deadline = shared_.Now() + kConnectMicros;;) {
    answer = co_await parts_.peers->Call(node, replication::Method::kJournalProgress, body,
                                         kProbeMicros);
    if (is_enabled()) {  // by a member's request, so an absent one need not be awaited
      co_return true;
    }
    if (answer.ok() || answer.status().code() == Code::kInvalidArgument ||
        shared_.Now() >= deadline || shared_.is_closing()) {
      break;
    }
    (void)co_await shared_.Sleep(kMaintainMicros / 20);
  }
  const std::string name = "node " + std::to_string(node);
  if (answer.status().code() == Code::kInvalidArgument) {
    co_return answer.status().Annotate(name + " refuses local_first");
  }
  const auto reply = ParseMessage<pb::FetchReply>(answer);
  if (!reply.ok()) {
    co_return Status::Unavailable("the first local_first mount of a cluster needs all nodes, but " +
                                  name + " does not answer; start it and try again");
  }
  if (!reply->settings().empty() && members_.Get()->IsListed(parts_.self)) {
    // The first records need them.
    KVFS_CO_RETURN_IF_ERROR(replication::ClusterSettings(parts_.store).KeepCopy(reply->settings()));
  }
  co_return reply->is_enabled();
}

Task<Status> Replicator::EnableCluster() {
  if (is_enabled()) {
    co_return Status::Ok();
  }
  const auto members = members_.Get();
  if (!members->stores_everything) {
    co_return Status::InvalidArgument(
        "local_first needs every node to store all data, but the cluster has more nodes than "
        "replicas; run `kvfs-admin apply --replicas all --wait` first");
  }
  std::vector<Task<Result<bool>>> probes;
  for (const env::NodeId node : members->nodes) {
    probes.push_back(Probe(node));
  }
  Status refusal;
  bool is_enabled_elsewhere = false;
  for (auto& probe : probes) {
    const Result<bool> answer = co_await probe;
    is_enabled_elsewhere |= answer.ok() && *answer;
    // A node's refusal outranks another's silence, because trying again would not help.
    if (!answer.ok() && refusal.code() != Code::kInvalidArgument) {
      refusal = answer.status();
    }
  }
  // Only the first local-first mount needs the consent of all nodes.
  if (!refusal.ok() && !is_enabled_elsewhere) {
    co_return refusal;
  }
  const Status fits = co_await converter_.CheckSpace();
  KVFS_CO_RETURN_IF_ERROR(fits);
  co_return co_await Enable();  // the other members follow when its first request arrives
}

Task<void> Replicator::AwaitFirstTree() {
  const std::function<bool()> is_over = [this] {
    return mode() != Mode::kCatchingUp || !members_.Get()->IsListed(parts_.self) ||
           progress_.ReachesMajority();
  };
  while (!is_over() && !shared_.is_closing()) {
    (void)co_await changed_.Await(is_over, kConnectMicros);
    if (!has_source_ || !CanCatchUp() || progress_.IsFull(parts_.self)) {
      break;
    }
  }
}

Task<Status> Replicator::AwaitConversion() {
  // A sole member is about to invite another, which would copy the old items too.
  const std::function<bool()> is_over = [this] {
    const bool is_sole = members_.Get()->nodes == std::vector{parts_.self};
    return (is_sole ? base_.is_erased() : !is_converting()) || !converter_.failure().ok();
  };
  (void)co_await changed_.Await(is_over, env::kUntilWoken);
  if (!is_converting()) {
    co_return Status::Ok();
  }
  const Status failure = converter_.failure();
  co_return failure.ok() ? Status::Unavailable("the store is still being converted") : failure;
}

// ---- Catching up ----

void Replicator::ReportCatchUp(Mode before, const Status& outcome) const {
  const env::Job job(parts_.jobs, kCatchUpJob);
  if (!outcome.ok()) {
    job.Report(outcome, kMaintainMicros / 4);
  } else if (mode() == Mode::kCatchingUp && !CanCatchUp()) {
    job.Report(NoMajorityError(), kMaintainMicros);
  } else {
    job.ReportPass(before == Mode::kCatchingUp && mode() == Mode::kLocal, kMaintainMicros);
  }
}

bool Replicator::CanCatchUp() const {
  return mode() == Mode::kCatchingUp &&
         (progress_.ReachesMajority() || vaults_->HasSuppliedTree() ||
          (members_.Get()->IsListed(parts_.self) && progress_.ReachableMembers().size() > 1));
}

// Each report of that member either precedes its news of this node, and then it has the reported
// records now, or carries that news. So no member settles a record that this node's miss.
Task<Result<bool>> Replicator::CatchUpWithMember() {
  if (!members_.Get()->IsListed(parts_.self)) {
    co_return false;
  }
  pb::FetchRequest probe;
  probe.set_probe(true);
  for (const env::NodeId node : progress_.ReachableMembers()) {
    Bytes body = probe.SerializeAsString();
    const Result<Bytes> answer = co_await parts_.peers->Call(
        node, replication::Method::kJournalProgress, std::move(body), kProbeMicros);
    const auto reply = ParseMessage<pb::FetchReply>(answer);
    if (!reply.ok() || reply->settings().empty()) {
      continue;
    }
    has_source_ = true;
    KVFS_CO_RETURN_IF_ERROR(replication::ClusterSettings(parts_.store).KeepCopy(reply->settings()));
    const Status refreshed = co_await stream_.Refresh(node);
    KVFS_CO_RETURN_IF_ERROR(refreshed);
    const Frontier records = progress_.OfPeer(node, Stage::kDurable);
    const auto has_all = [&] { return journal_.HasApplied(records) && HasBaseOf(node); };
    const std::function<bool()> is_over = [&] { return has_all() || !progress_.IsReachable(node); };
    (void)co_await changed_.Await(is_over, kCompleteMicros);
    if (!has_all()) {
      co_return CopyingError();
    }
    co_return true;
  }
  has_source_ = false;
  co_return false;
}

Task<Status> Replicator::CatchUpWithMajority() {
  const Status status = co_await trunk_.CatchUpSettings();
  KVFS_CO_RETURN_IF_ERROR(status);
  co_return co_await CatchUp(shared_.Now() + kCompleteMicros);
}

Task<Status> Replicator::UpdateCompleteness() {
  const uint64_t absences = absences_;  // first, so that an absence after the next line counts
  const Mode now = mode();
  if (now != Mode::kLocal && journal_.is_complete()) {
    co_return co_await journal_.SetComplete(false);
  }
  if (!CanCatchUp()) {
    co_return Status::Ok();
  }
  const Frontier floor = journal_.extent().floor;
  // A vault has all that its users have settled with this machine's reports.
  bool is_caught_up = vaults_->HasSuppliedTree();
  if (!is_caught_up) {
    KVFS_CO_ASSIGN_OR_RETURN(is_caught_up, co_await CatchUpWithMember());
  }
  Status status;
  if (!is_caught_up) {
    // During a layout change the data is being moved here anyway.
    if (members_.Get()->voters.sets.size() > 1 || !progress_.ReachesMajority()) {
      co_return Status::Ok();
    }
    status = co_await CatchUpWithMajority();
  }
  if (status.ok() && !journal_.is_tree_current()) {
    status = Status::Busy("the journal lacks records that the copy of the tree holds");
  }
  // The others free what they replace, so offline work must not build on chunks that are not here,
  // unless the others know that it may.
  if (status.ok() && !members_.Get()->has_partial_copies()) {
    const Result<bool> fetched = co_await keeper_.Process();
    status = fetched.status();
  }
  if (status.ok()) {
    absences_at_catch_up_ = absences;
    status = co_await journal_.SetComplete(true, floor);
  }
  changed_.Notify();
  Notify(std::vector<client::Change>(1));  // a change without a key: anything may have changed
  co_return status;
}

}  // namespace kvfs::journal
