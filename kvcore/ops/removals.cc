#include "kvcore/ops/removals.h"

#include "kvcore/ops/admin_service.h"
#include "kvcore/ops/layout_admin.h"
#include "kvcore/ring/plan.h"

namespace kvfs::ops {
namespace {

constexpr env::JobKind kRemovalJob{"removal", "take a removed machine out of the layout"};
constexpr int64_t kLookMicros = 1'000'000;

// Returns whether it has proposed a layout. Other members may do so too, and one of them wins.
Task<Result<bool>> RemoveOne(node::ClusterNode* node) {
  const std::map<env::NodeId, std::string> pending = PendingRemovals(node);
  const auto layouts = node->layouts();
  if (pending.empty() || layouts->stage().in_transition ||
      !node->journal()->shared().progress->ReachesMajority()) {
    co_return false;
  }
  // A proposal that finds no majority can be decided later, when the removal has been undone.
  const std::set<env::NodeId> heard = co_await node->journal()->ExchangeProgress();
  if (heard.size() <= layouts->newest().members().size() / 2 || PendingRemovals(node) != pending) {
    co_return false;
  }
  AdminRequest request;
  admin::ApplyRequest* const apply = request.mutable_apply();
  apply->set_base_number(layouts->newest().id().number);
  apply->set_base_hash(layouts->newest().id().hash);
  admin::LayoutChange* const change = apply->add_changes();
  change->set_kind(static_cast<uint32_t>(ring::Change::Kind::kLeave));
  change->set_node(pending.begin()->first);
  LayoutAdmin admin(node);
  const AdminResponse response = co_await admin.Handle(std::move(request));
  const Status applied = StatusOf(response);
  KVFS_CO_RETURN_IF_ERROR(applied.code() == Code::kConflict ? Status::Ok() : applied);
  co_return true;
}

}  // namespace

std::map<env::NodeId, std::string> PendingRemovals(node::ClusterNode* node) {
  std::map<env::NodeId, std::string> pending;
  if (node->access() != nullptr) {
    const auto layouts = node->layouts();
    for (const node::Grant& grant : node->access()->Leaving()) {
      if (grant.node != node->self() && layouts->newest().FindMember(grant.node) != nullptr) {
        pending[grant.node] = grant.name;
      }
    }
  }
  return pending;
}

admin::Warning PendingRemovalNote(env::NodeId node, const std::string& name) {
  admin::Warning note;
  note.set_kind("removing");
  note.set_is_note(true);
  note.set_message((name.empty() ? "Node " + std::to_string(node) : name) +
                   " is locked out, but still counts towards majorities and holds back space.");
  note.set_advice(
      "That ends when more than half of the machines are on together. If too few are left for "
      "that, run `kvfs-admin recover`.");
  return note;
}

Task<void> FollowRemovals(node::ClusterNode* node, const env::StopFlag* stopping) {
  const env::Job job(node->jobs(), kRemovalJob);
  while (true) {
    const bool goes_on = co_await job.AwaitTurn(node->env().scheduler, stopping, kLookMicros);
    if (!goes_on) {
      co_return;
    }
    const Result<bool> has_worked = co_await RemoveOne(node);
    job.ReportPass(has_worked, kLookMicros);
  }
}

}  // namespace kvfs::ops
