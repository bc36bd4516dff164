#include "kvcore/ops/kv_store.h"

#include <cassert>
#include <mutex>
#include <utility>

#include "kvcore/env/completion.h"
#include "kvcore/model/keys.h"
#include "kvcore/model/messages.h"

namespace kvfs::ops {
namespace {

// A read takes at most these three together, which is less than the ten seconds after which
// kvfs-admin asks again.
constexpr int64_t kKvAskMicros = 1'000'000;
constexpr int64_t kKvGatherMicros = 2'000'000;
constexpr int64_t kKvReadMicros = 5'000'000;

constexpr int64_t kKvWriteMicros = 15'000'000;
constexpr int64_t kKvPauseMicros = 20'000;

replication::CoordinatorOptions KvCoordinatorOptions(node::ClusterNode* node) {
  replication::CoordinatorOptions options;
  options.partition_bits = node->layouts()->newest().spec().partition_bits;
  options.read_micros = kKvAskMicros;
  return options;
}

replication::pb::ReadRequest StateRequestFor(const Bytes& pk) {
  replication::pb::ReadRequest request;
  request.set_pk(pk);
  request.set_state_only(true);
  return request;
}

Status NotStored(const Status& cause) {
  return {cause.code(), "nothing was changed: " + cause.message()};
}

}  // namespace

// One request to all replicas, shared by its caller and its calls.
struct KvStore::Poll {
  const Bytes request;
  const KvQuorum quorum;
  const replication::PkState least;
  const env::Completion<bool> over;
  size_t open = 0;  // calls without an answer
  Answers answers{};
  std::mutex mutex{};  // guards the two above
};

KvStore::KvStore(node::ClusterNode* node, const replication::Placement* placement)
    : node_(node),
      placement_(placement),
      env_(node->env()),
      options_(KvCoordinatorOptions(node)),
      ops_(env_.random->Next() | 1),  // a session is never 0
      tasks_(env_.scheduler) {}

replication::Coordinator& KvStore::coordinator() {
  std::call_once(has_coordinator_, [this] {
    coordinator_.emplace(options_, placement_, node_->peers(), env_.clock, env_.scheduler);
  });
  return *coordinator_;
}

Result<KvQuorum> KvStore::QuorumOf(ByteView pk, std::string_view level, KvQuorum::Use use) const {
  const auto layouts = node_->layouts();
  const auto* const self = layouts->newest().FindMember(node_->self());
  const uint32_t partition =
      replication::PartitionOf(replication::PlaceOf(pk), options_.partition_bits);
  return KvQuorum::Parse(level, use, self == nullptr ? std::string() : self->datacentre,
                         placement_->ElectorateOf(partition));
}

Task<void> KvStore::AskReplica(env::NodeId replica, std::shared_ptr<Poll> poll) {
  Bytes body = poll->request;
  const auto answer = co_await node_->peers()->Call(replica, replication::Method::kRead,
                                                    std::move(body), kKvAskMicros);
  Result<replication::pb::ReadReply> reply =
      answer.ok() ? replication::Parse<replication::pb::ReadReply>(*answer)
                  : Result<replication::pb::ReadReply>(answer.status());
  const std::lock_guard lock(poll->mutex);
  Answers& answers = poll->answers;
  if (reply.ok() && reply->ok() && replication::FromProto(reply->state()) >= poll->least) {
    const bool is_newest =
        answers.nodes.empty() ||
        replication::FromProto(reply->state()) > replication::FromProto(answers.newest.state());
    if (is_newest) {
      answers.newest = std::move(*reply);
    }
    answers.nodes.insert(replica);
  }
  --poll->open;
  if (poll->open == 0 || poll->quorum.IsMetBy(answers.nodes)) {
    poll->over.Set(true);
  }
}

// It asks again, because the first request to a node that has restarted only finds that out.
Task<KvStore::Answers> KvStore::Gather(replication::pb::ReadRequest request, KvQuorum quorum,
                                       replication::PkState least) {
  const std::vector<env::NodeId>& replicas = quorum.replicas().homes;
  assert(!replicas.empty());
  const env::Deadline deadline(env_.clock, kKvGatherMicros);
  while (true) {
    const auto poll =
        std::make_shared<Poll>(request.SerializeAsString(), quorum, least,
                               env::Completion<bool>(env_.scheduler), replicas.size());
    for (const env::NodeId replica : replicas) {
      tasks_.Start(AskReplica(replica, poll));
    }
    (void)co_await poll->over.Get();
    Answers answers;
    {
      const std::lock_guard lock(poll->mutex);
      answers = poll->answers;
    }
    if (quorum.IsMetBy(answers.nodes) || deadline.IsOver()) {
      co_return answers;
    }
    co_await env::SleepFor(env_.scheduler, kKvPauseMicros);
  }
}

Task<Status> KvStore::Reach(Bytes pk, KvQuorum quorum) {
  const Answers answers = co_await Gather(StateRequestFor(pk), quorum, replication::PkState());
  if (!quorum.IsMetBy(answers.nodes)) {
    co_return Status::Unavailable(quorum.DescribeShortfall(answers.nodes));
  }
  co_return Status::Ok();
}

Task<Result<replication::pb::ReadReply>> KvStore::Read(replication::pb::ReadRequest request,
                                                       KvQuorum quorum) {
  if (!quorum.needs_majority()) {
    Answers answers = co_await Gather(std::move(request), quorum, replication::PkState());
    if (!quorum.IsMetBy(answers.nodes)) {
      co_return Status::Unavailable(quorum.DescribeShortfall(answers.nodes));
    }
    co_return std::move(answers.newest);
  }
  // The newest state among a majority may be undecided, so the value comes from a quorum read.
  const Status reached = co_await Reach(request.pk(), quorum);
  KVFS_CO_RETURN_IF_ERROR(reached);
  const env::Deadline deadline(env_.clock, kKvReadMicros);
  co_return co_await coordinator().Query(std::move(request), deadline);
}

Task<Result<versioning::VersionedValue>> KvStore::ReadDecided(replication::ItemKey key,
                                                              env::Deadline deadline) {
  replication::pb::ReadRequest request;
  request.set_pk(key.pk);
  request.add_cks(key.ck);
  KVFS_CO_ASSIGN_OR_RETURN(const replication::pb::ReadReply reply,
                           co_await coordinator().Query(std::move(request), deadline));
  if (reply.entries().empty()) {
    co_return versioning::VersionedValue();
  }
  co_return versioning::Decode(reply.entries(0).value());
}

Task<replication::CommitResult> KvStore::Commit(KvChange change) {
  const env::Deadline deadline(env_.clock, kKvWriteMicros);
  replication::CommitResult result;
  while (!deadline.IsOver()) {
    Result<versioning::VersionedValue> current = versioning::VersionedValue();
    if (change.replaces.has_value()) {
      current = co_await ReadDecided(change.key, deadline);
    }
    if (!current.ok()) {
      result.status = current.status();
      co_return result;
    }
    Result<replication::Txn> txn = PlanKvChange(change, *current);
    if (!txn.ok()) {
      result.status = txn.status();
      co_return result;
    }
    const replication::OpId op = ops_.Begin();
    result = co_await coordinator().Submit(std::move(*txn), op, /*first_attempt=*/true,
                                           /*sync=*/true, deadline, ops_.Watermark());
    ops_.Finish(op.sequence);
    // A conflict means that another write came after the read, and the plan must include it.
    if (result.status.code() != Code::kConflict) {
      co_return result;
    }
  }
  result.status = Status::Unavailable("other clients keep changing the item; try again");
  co_return result;
}

Task<Status> KvStore::AwaitCopies(Bytes pk, replication::PkState state, KvQuorum quorum) {
  // The outcome of a retry comes without its state. Any later state includes the write.
  if (state == replication::PkState()) {
    replication::pb::ReadRequest request;
    request.set_pk(pk);
    const env::Deadline deadline(env_.clock, kKvReadMicros);
    KVFS_CO_ASSIGN_OR_RETURN(const replication::pb::ReadReply reply,
                             co_await coordinator().Query(std::move(request), deadline));
    state = replication::FromProto(reply.state());
  }
  Answers answers = co_await Gather(StateRequestFor(pk), quorum, state);
  if (!quorum.IsMetBy(answers.nodes)) {
    // A replica that has just returned may wait for its hints yet.
    (void)co_await coordinator().Repair(pk, kKvGatherMicros);
    answers = co_await Gather(StateRequestFor(pk), quorum, state);
  }
  if (!quorum.IsMetBy(answers.nodes)) {
    co_return Status::Unavailable(quorum.DescribeShortfall(answers.nodes));
  }
  co_return Status::Ok();
}

Task<Status> KvStore::ConfirmCopies(Bytes pk, replication::PkState state, KvQuorum quorum) {
  if (!quorum.exceeds_majority()) {
    co_return Status::Ok();
  }
  const Status copied = co_await AwaitCopies(std::move(pk), state, quorum);
  if (!copied.ok()) {
    co_return Status(Code::kOutcomeUnknown,
                     "the change is stored on a majority and will stay, but: " + copied.message());
  }
  co_return Status::Ok();
}

Task<Result<versioning::Dot>> KvStore::Write(KvChange change, KvQuorum quorum) {
  const Bytes pk = change.key.pk;
  // What cannot reach W replicas is not begun, so that the usual failure changes nothing.
  const Status reached = co_await Reach(pk, quorum);
  if (!reached.ok()) {
    co_return NotStored(reached);
  }
  const replication::CommitResult result = co_await Commit(std::move(change));
  Status status = result.status;
  if (status.code() == Code::kUnavailable || status.code() == Code::kOutcomeUnknown) {
    const Status still_reached = co_await Reach(pk, quorum);
    if (!still_reached.ok()) {
      status = Status(status.code(), still_reached.message());
    }
  }
  if (status.code() == Code::kOutcomeUnknown) {
    co_return Status(Code::kOutcomeUnknown, "the change may or may not be stored: " +
                                                status.message() + "; get the item to find out");
  }
  if (!status.ok()) {
    co_return NotStored(status);
  }
  const Status copied = co_await ConfirmCopies(pk, result.states.front(), quorum);
  KVFS_CO_RETURN_IF_ERROR(copied);
  co_return versioning::Dot{result.versions.front().high, result.versions.front().low};
}

Task<void> KvStore::Close() {
  co_await tasks_.Drain();
  if (coordinator_.has_value()) {
    co_await coordinator_->Close();
  }
}

}  // namespace kvfs::ops
