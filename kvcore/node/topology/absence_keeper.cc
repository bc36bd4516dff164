#include "kvcore/node/topology/absence_keeper.h"

#include "kvcore/node/topology/maintenance_marks.h"
#include "kvcore/proto/storage.pb.h"

namespace kvfs::node {
namespace {

constexpr env::JobKind kAbsenceJob{"dead-nodes", "rebuild the copies of a dead node"};
constexpr int64_t kAbsenceLookMicros = 2'000'000;
constexpr int64_t kMarksAgeMicros = 30'000'000;

// One proposer is enough, and it must store content to know the size of a partition.
env::NodeId ProposerOf(const ring::Layout& layout, const AbsenceFacts& facts) {
  for (const ring::Member& member : layout.members()) {
    if (member.weight > 0 && !member.is_thin && facts.alive.contains(member.node)) {
      return member.node;
    }
  }
  return 0;
}

}  // namespace

env::BackgroundJob::Spec AbsenceKeeper::JobSpec() {
  return {
      .kind = kAbsenceJob, .pass = [this] { return Look(); }, .pause_micros = kAbsenceLookMicros};
}

AbsenceFacts AbsenceKeeper::Observe(const ring::Layout& layout, const membership::View& view) {
  AbsenceFacts facts;
  for (const auto& [node, status] : view.peers()) {
    if (view.IsAlive(node)) {
      facts.alive.insert(node);
    }
  }
  const int64_t now = parts_.clock->MonotonicMicros();
  const int64_t dead_micros = dead_micros_;
  std::map<env::NodeId, int64_t> dead_since;
  for (const ring::Member& member : layout.members()) {
    const membership::State state = view.StateOf(member.node);
    if (state == membership::State::kDead || state == membership::State::kLeft) {
      const int64_t since = dead_since_.try_emplace(member.node, now).first->second;
      dead_since[member.node] = since;
      const bool is_spared = now < marked_until_micros_ && marked_.contains(member.node);
      if (dead_micros != 0 && now - since >= dead_micros && !is_spared) {
        facts.long_dead.insert(member.node);
      }
    }
  }
  dead_since_ = std::move(dead_since);
  return facts;
}

Task<Status> AbsenceKeeper::SpareMarked(const ring::Layout* layout, AbsenceFacts* facts) {
  // This node's own marks are not enough: it may have been down when one was set or cleared.
  std::set<env::NodeId> members;
  for (const ring::Member& member : layout->members()) {
    if (facts->alive.contains(member.node)) {
      members.insert(member.node);
    }
  }
  const admin::MaintenanceMarks none;
  const MarkExchange exchange = co_await ExchangeMarks(parts_.peers, members, none);
  if (2 * (members.size() - exchange.unreachable) <= layout->members().size()) {
    co_return Status::Unavailable("too few members say which nodes are marked for maintenance");
  }
  marked_ = MarkedNodes(exchange.marks);
  marked_until_micros_ = parts_.clock->MonotonicMicros() + kMarksAgeMicros;
  for (const env::NodeId node : marked_) {
    facts->long_dead.erase(node);
  }
  co_return Status::Ok();
}

Task<Status> AbsenceKeeper::CheckRoom(const ring::Layout* layout, const ring::Plan* plan,
                                      const AbsenceFacts* facts) {
  SpaceByNode spaces;
  for (const ring::Transfer& transfer : plan->transfers) {
    if (facts->alive.contains(transfer.to) && !spaces.contains(transfer.to)) {
      KVFS_CO_ASSIGN_OR_RETURN(const Bytes answer,
                               co_await parts_.peers->Call(transfer.to, replication::Method::kSpace,
                                                           Bytes(), kAbsenceLookMicros));
      replication::pb::SpaceReply reply;
      if (!reply.ParseFromString(answer)) {
        co_return Status::Corruption("node " + std::to_string(transfer.to) +
                                     " sent a damaged reply");
      }
      spaces[transfer.to] = {reply.total_bytes(), reply.available_bytes()};
    }
  }
  uint64_t partitions = 0;
  for (uint32_t partition = 0; partition < layout->partition_count(); ++partition) {
    partitions += layout->KeepsChunks(parts_.self, partition) ? 1 : 0;
  }
  const uint64_t bytes_per_partition = parts_.stored_bytes() / std::max<uint64_t>(partitions, 1);
  if (const auto crowded = FindCrowdedNode(*plan, bytes_per_partition, spaces)) {
    co_return Status::NoSpace("node " + std::to_string(*crowded) + " has no room for its part");
  }
  co_return Status::Ok();
}

Task<env::PassResult> AbsenceKeeper::Look() {
  const auto view = parts_.view();
  if (view == nullptr) {
    co_return env::PassEnd::kUnreported;
  }
  const auto layouts = parts_.placement->view();
  const ring::Layout& layout = layouts->newest();
  AbsenceFacts facts = Observe(layout, *view);
  if (layouts->next() != nullptr || ProposerOf(layout, facts) != parts_.self) {
    co_return env::PassEnd::kNoWork;
  }
  std::optional<ring::Plan> plan = PlanAbsences(layout, facts);
  if (plan.has_value() && !facts.long_dead.empty()) {
    const Status spared = co_await SpareMarked(&layout, &facts);
    KVFS_CO_RETURN_IF_ERROR(spared);
    plan = PlanAbsences(layout, facts);
  }
  if (!plan.has_value()) {
    co_return env::PassEnd::kNoWork;
  }
  const Status fits = co_await CheckRoom(&layout, &*plan, &facts);
  KVFS_CO_RETURN_IF_ERROR(fits);
  auto next = std::make_shared<const ring::Layout>(std::move(plan->next));
  const Status decided = co_await parts_.layouts->Propose(std::move(next));
  KVFS_CO_RETURN_IF_ERROR(decided);
  co_return env::PassEnd::kWorked;
}

}  // namespace kvfs::node
