#include "kvcore/ops/layout_admin.h"

#include <algorithm>
#include <map>
#include <set>
#include <tuple>
#include <utility>

#include "kvcore/env/concurrently.h"
#include "kvcore/proto/storage.pb.h"
#include "kvcore/replication/replica/rebuilder.h"
#include "kvcore/ring/plan.h"
#include "kvcore/ring/transition.h"

namespace kvfs::ops {
namespace {

using replication::Method;
using ring::Change;

constexpr int64_t kAskMicros = 1'000'000;
constexpr int64_t kSurvivorMicros = 3'000'000;

Result<std::vector<Change>> ChangesOf(const admin::ApplyRequest& request) {
  std::vector<Change> changes;
  for (const auto& told : request.changes()) {
    if (told.kind() > static_cast<uint32_t>(Change::Kind::kKeysWithChunks)) {
      return Status::InvalidArgument("unknown kind of layout change");
    }
    Change& change = changes.emplace_back();
    change.kind = static_cast<Change::Kind>(told.kind());
    change.member.node = told.node();
    change.member.weight = told.weight();
    change.member.datacentre = told.datacentre();
    change.member.zone = told.zone();
    change.member.is_thin = told.is_thin();
    change.replaced = told.replaced();
    change.datacentre = {told.datacentre(), told.replicas()};
  }
  return changes;
}

// Whether this node is left alone by `next` and holds every decided write. A majority of two
// replicas is both of them.
bool IsSoleSurvivor(const ring::RingView& layouts, const ring::Layout& next, env::NodeId self) {
  const auto needed_self = [&](const ring::Layout& layout) {
    const std::vector<uint32_t> counts = layout.PartitionsPerMember();
    const ring::Member* const own = layout.FindMember(self);
    return own != nullptr && !own->is_thin && layout.members().size() <= 2 &&
           counts[static_cast<size_t>(own - layout.members().data())] == layout.partition_count();
  };
  return next.members().size() == 1 && needed_self(next) && needed_self(layouts.current()) &&
         needed_self(layouts.newest());
}

// After its disk was replaced, a node is a member before it has the data.
Status CheckHasFullCopy(node::ClusterNode* node) {
  KVFS_ASSIGN_OR_RETURN(const bool may_lack,
                        node->store()->Contains(antientropy::MayLackChunksKey()));
  const bool is_filling = node->journal()->is_enabled()
                              ? node->journal()->mode() != journal::Mode::kLocal
                              : may_lack && !node->IsSound();
  return !is_filling
             ? Status::Ok()
             : Status::Unavailable(
                   "this machine does not have a full copy yet, so removing the other would "
                   "lose data; start that machine, or restore a backup");
}

// A node is never placed elsewhere than its own options say.
Status CheckPlace(const ring::Member& member, const membership::View& view) {
  const auto found = view.peers().find(member.node);
  if (found == view.peers().end()) {
    return Status::Ok();
  }
  const membership::Peer& peer = found->second.peer;
  for (const auto& [what, said, wanted] :
       {std::tuple("datacentre", &peer.datacentre, &member.datacentre),
        std::tuple("zone", &peer.zone, &member.zone)}) {
    if (!said->empty() && *said != *wanted) {
      return Status::InvalidArgument(
          "node " + std::to_string(member.node) + " says that it is in " + what + " " + *said +
          ", not in '" + *wanted + "'; add it there, or restart it with another --" + what);
    }
  }
  return Status::Ok();
}

Status CheckMayForce(bool is_abort, const ring::RingView& layouts,
                     const std::set<env::NodeId>& lost, const ring::LossEstimate& loss) {
  if (!is_abort) {
    return loss.needs_force
               ? Status::Ok()
               : Status::InvalidArgument(
                     "a majority is reachable everywhere, so nothing has to be forced; "
                     "take out dead nodes with `kvfs-admin leave`");
  }
  if (layouts.next() == nullptr) {
    return Status::InvalidArgument("no layout change is in progress");
  }
  for (const env::NodeId node : lost) {
    if (layouts.current().FindMember(node) != nullptr) {
      return Status::Unavailable("node " + std::to_string(node) +
                                 " of the old layout is unreachable; start it, or give it up with "
                                 "`kvfs-admin recover`, which also ends the change");
    }
  }
  // Otherwise the change could complete meanwhile, and the old replicas erase their data.
  return loss.stuck > 0 ? Status::Ok()
                        : Status::Busy(
                              "the change can still complete; wait for it and change the layout "
                              "back, or stop the new nodes first");
}

// An operator's layout overrules the roster, which would otherwise add these machines again. A
// machine that is not listed stays a member while a layout has it, so this alone changes nothing.
Task<Status> UnlistDropped(node::ClusterNode* node, const ring::Layout* next) {
  const auto members = node->members();
  for (const auto& [id, storage] : members->roster.listed) {
    const ring::Member* const member = next->FindMember(id);
    if (members->voters.Includes(id) && (member == nullptr || member->weight == 0)) {
      const Status unlisted = co_await node->access()->SetStorage(id, journal::Storage::kUnlisted);
      KVFS_CO_RETURN_IF_ERROR(unlisted);
    }
  }
  co_return Status::Ok();
}

}  // namespace

void LayoutAdmin::RegisterWith(AdminService* service) {
  service->Register(AdminCommand::kApply, this);
  service->Register(AdminCommand::kForce, this);
  service->Register(AdminCommand::kTransfers, this);
}

Task<AdminResponse> LayoutAdmin::Handle(AdminRequest request) {
  if (request.has_apply()) {
    return Apply(request.apply());
  }
  return request.has_force() ? Force(request.force()) : Transfers();
}

Task<AdminResponse> LayoutAdmin::Apply(admin::ApplyRequest request) {
  const auto layouts = node_->layouts();
  const ring::Layout& newest = layouts->newest();
  if (newest.id() != ring::LayoutId{request.base_number(), request.base_hash()}) {
    co_return ErrorResponse(
        Status::Conflict("the layout changed after the plan was made; run the command again"));
  }
  auto changes = ChangesOf(request);
  if (!changes.ok()) {
    co_return ErrorResponse(changes.status());
  }
  const auto adds_cache = [&newest](const Change& change) {
    return change.member.is_thin && !ring::IsWitness(newest.spec(), change.member);
  };
  if (node_->journal()->is_enabled() || std::ranges::any_of(*changes, adds_cache)) {
    ring::KeepFullReplicas(newest.spec(), &*changes);
  }
  auto plan = ring::PlanChange(newest, *changes);
  if (!plan.ok()) {
    co_return ErrorResponse(plan.status());
  }
  const auto view = node_->view();
  for (const ring::Member& member : plan->next.members()) {
    if (newest.FindMember(member.node) == nullptr && view != nullptr &&
        member.node != node_->self() && !view->IsAlive(member.node)) {
      co_return ErrorResponse(Status::InvalidArgument(
          "node " + std::to_string(member.node) +
          " is not up; start it with kvfsd --join, wait a few seconds and try again"));
    }
    if (newest.FindMember(member.node) == nullptr && view != nullptr) {
      if (const Status placed = CheckPlace(member, *view); !placed.ok()) {
        co_return ErrorResponse(placed);
      }
    }
  }
  AdminResponse response;
  response.mutable_apply()->set_layout_number(plan->next.id().number);
  auto next = std::make_shared<const ring::Layout>(std::move(plan->next));
  Status decided = co_await UnlistDropped(node_, next.get());
  if (!decided.ok()) {
    co_return ErrorResponse(decided);
  }
  if (!request.is_lost() || !IsSoleSurvivor(*layouts, *next, node_->self())) {
    decided = co_await node_->ProposeLayout(std::move(next));
  } else if (decided = CheckHasFullCopy(node_); decided.ok()) {
    decided = co_await node_->layout_keeper()->Impose(std::move(next));
  }
  if (!decided.ok()) {
    co_return ErrorResponse(decided);
  }
  co_return response;
}

Task<std::set<env::NodeId>> LayoutAdmin::FindLost() {
  const auto layouts = node_->layouts();
  std::map<env::NodeId, Task<Status>> asked;
  for (const ring::Layout* const layout : {&layouts->current(), &layouts->newest()}) {
    for (const ring::Member& member : layout->members()) {
      if (member.node != node_->self() && !asked.contains(member.node)) {
        asked.emplace(member.node, node_->layout_keeper()->LearnFrom(member.node));
      }
    }
  }
  std::set<env::NodeId> lost;
  for (auto& entry : asked) {
    Task<Status>& one = entry.second;
    const Status answered = co_await one;
    if (!answered.ok()) {
      lost.insert(entry.first);
    }
  }
  co_return lost;
}

Task<Result<ring::RecoveringReplicas>> LayoutAdmin::FindRecovering(
    const ring::Layout* layout, const std::set<env::NodeId>* lost) {
  constexpr size_t kConcurrentQuestions = 128;
  struct Replica {
    uint32_t partition = 0;
    env::NodeId node = 0;
    bool is_recovering = false;
  };
  std::vector<Replica> survivors;
  for (uint32_t partition = 0; partition < layout->partition_count(); ++partition) {
    std::vector<env::NodeId> nodes = layout->PreferenceList(partition);
    if (std::erase_if(nodes, [lost](env::NodeId node) { return lost->contains(node); }) > 0) {
      for (const env::NodeId node : nodes) {
        survivors.push_back({partition, node});
      }
    }
  }
  const std::function<Task<Status>(size_t)> ask = [&](size_t i) -> Task<Status> {
    replication::pb::ListRequest request;
    request.set_partition(survivors[i].partition);
    request.set_promised_only(true);
    const auto listing = co_await replication::ListAt(node_->peers(), survivors[i].node,
                                                      std::move(request), kSurvivorMicros);
    survivors[i].is_recovering = listing.ok() && listing->suspect;
    co_return listing.ok() ? Status::Ok()
                           : listing.status().Annotate("node " + std::to_string(survivors[i].node));
  };
  const Status asked =
      co_await env::ForEachConcurrently(survivors.size(), kConcurrentQuestions, ask);
  KVFS_CO_RETURN_IF_ERROR(asked);
  ring::RecoveringReplicas recovering;
  for (const Replica& replica : survivors) {
    if (replica.is_recovering) {
      recovering[replica.partition].insert(replica.node);
    }
  }
  co_return recovering;
}

Task<AdminResponse> LayoutAdmin::Force(admin::ForceRequest request) {
  AdminResponse response;
  admin::ForceResponse* const out = response.mutable_force();
  if (request.is_probe()) {
    co_return response;
  }
  const auto layouts = node_->layouts();
  const std::set<env::NodeId> lost = co_await FindLost();
  const auto recovering = co_await FindRecovering(&layouts->current(), &lost);
  if (!recovering.ok()) {
    co_return ErrorResponse(recovering.status());
  }
  const ring::LossEstimate loss = ring::EstimateLoss(*layouts, lost, *recovering);
  const Status allowed = CheckMayForce(request.is_abort(), *layouts, lost, loss);
  auto next = allowed.ok() ? ring::ForceLayout(*layouts, lost) : allowed;
  if (!next.ok()) {
    co_return ErrorResponse(next.status());
  }
  if (layouts->stage() != node_->layouts()->stage() || node_->layout_keeper()->is_expelled() ||
      (request.confirmed_hash() != 0 && request.confirmed_hash() != next->id().hash)) {
    co_return ErrorResponse(Status::Conflict(
        "the layout or the reachable nodes have changed meanwhile; run the command again"));
  }
  out->set_layout_number(next->id().number);
  out->set_layout_hash(next->id().hash);
  out->mutable_lost()->Add(lost.begin(), lost.end());
  for (const ring::Member& member : next->members()) {
    out->add_survivors(member.node);
  }
  out->set_partitions(next->partition_count());
  out->set_gone(loss.gone);
  out->set_at_risk(loss.at_risk);
  if (request.confirmed_hash() != 0) {
    auto forced = std::make_shared<const ring::Layout>(std::move(*next));
    Status imposed = co_await UnlistDropped(node_, forced.get());
    if (imposed.ok()) {
      imposed = co_await node_->layout_keeper()->Impose(std::move(forced));
    }
    if (!imposed.ok()) {
      co_return ErrorResponse(imposed);
    }
  }
  co_return response;
}

Task<AdminResponse> LayoutAdmin::Transfers() {
  const auto layouts = node_->layouts();
  const auto view = node_->view();
  const ring::LayoutStage stage = layouts->stage();
  std::set<env::NodeId> nodes;
  for (const ring::Layout* const layout : {&layouts->current(), &layouts->newest()}) {
    for (const ring::Member& member : layout->members()) {
      nodes.insert(member.node);
    }
  }
  if (view != nullptr) {  // also those that have left the layout, and have yet to erase
    for (const auto& [node, status] : view->peers()) {
      nodes.insert(node);
    }
  }
  std::vector<env::NodeId> asked(nodes.begin(), nodes.end());
  std::vector<Task<Result<Bytes>>> answers;
  for (const env::NodeId node : asked) {
    answers.push_back(node_->peers()->Call(node, Method::kTransfers, {}, kAskMicros));
  }
  AdminResponse response;
  admin::TransfersResponse* const out = response.mutable_transfers();
  out->set_layout_number(stage.id.number);
  out->set_in_transition(stage.in_transition);
  const std::vector<uint32_t> counts = layouts->newest().PartitionsPerMember();
  ring::Moved moved;
  for (size_t i = 0; i < asked.size(); ++i) {
    Task<Result<Bytes>>& one = answers[i];
    const auto answer = co_await one;
    admin::NodeTransfers* const line = out->add_nodes();
    line->set_node_id(asked[i]);
    const auto& members = layouts->newest().members();
    for (size_t member = 0; member < members.size(); ++member) {
      if (members[member].node == asked[i]) {
        line->set_partitions(counts[member]);
      }
    }
    replication::pb::TransfersReply reply;
    if (!answer.ok() || !reply.ParseFromString(*answer)) {
      continue;
    }
    line->set_answers(true);
    line->set_layout_number(reply.layout_number());
    line->set_in_transition(reply.in_transition());
    line->set_wanted(reply.wanted());
    line->set_moved(static_cast<uint32_t>(reply.moved_size()));
    line->set_moved_keys(reply.moved_keys());
    line->set_moved_files(reply.moved_files());
    line->set_moved_chunks(reply.moved_chunks());
    line->set_moved_bytes(reply.moved_bytes());
    line->set_trouble(reply.trouble());
    line->set_to_erase(reply.to_erase());
    if (reply.layout_number() == stage.id.number) {
      moved[asked[i]].insert(reply.moved().begin(), reply.moved().end());
    }
  }
  const auto is_alive = [&](env::NodeId node) {
    return view == nullptr || node == node_->self() || view->IsAlive(node);
  };
  out->set_moving(static_cast<uint32_t>(ring::StillMoving(*layouts, moved, is_alive, node_->members()->roster.listed.empty()).size()));
  co_return response;
}

}  // namespace kvfs::ops
