#include "kvcore/ops/removals.h"

namespace kvfs::ops {
namespace {

std::string NameOf(env::NodeId node, const std::string& name) {
  return name.empty() ? "Node " + std::to_string(node) : name;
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

void AddRemovalNotes(node::ClusterNode* node, admin::ClusterStatus* cluster) {
  if (node->access() == nullptr) {
    return;
  }
  const auto add = [cluster](const char* kind, const std::string& message,
                             const std::string& advice) {
    admin::Warning* const note = cluster->add_warnings();
    note->set_kind(kind);
    note->set_is_note(true);
    note->set_message(message);
    note->set_advice(advice);
  };
  const bool has_full = !node->members()->content.homes.empty();
  for (const auto& [id, name] : PendingRemovals(node)) {
    add("removing", NameOf(id, name) + " is locked out, but still counts towards majorities.",
        has_full ? "That ends when enough of the other machines are on together. Only locks and "
                   "strong directories need a majority."
                 : "No machine with all content is left, so the thin ones do not sync. Invite one "
                   "without --cache.");
  }
  for (const node::Grant& grant : node->access()->Suspended()) {
    if (grant.node != 0) {
      add("suspended",
          NameOf(grant.node, grant.name) + " is locked out, because a removed machine invited it.",
          "If it is yours, run `kvfs remove --undo " + std::to_string(grant.node) +
              "`; otherwise `kvfs remove " + std::to_string(grant.node) + "`.");
    }
  }
}

Task<Result<std::vector<env::NodeId>>> RemoveMachine(node::ClusterNode* node, node::Grant key) {
  const auto members = node->members();
  // An undo must make it a member again after it has left the layout.
  if (node->has_roster() && members->Includes(key.node) && !members->IsListed(key.node)) {
    const Status listed = co_await node->access()->SetStorage(
        key.node, members->Caches(key.node) ? journal::Storage::kThin : journal::Storage::kFull);
    KVFS_CO_RETURN_IF_ERROR(listed);
  }
  co_return co_await node->access()->Remove(key.key, /*is_leaving=*/true);
}

}  // namespace kvfs::ops
