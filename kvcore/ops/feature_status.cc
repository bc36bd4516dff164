#include "kvcore/ops/feature_status.h"

#include "kvcore/node/cluster_node.h"

namespace kvfs::ops {
namespace {

std::string AwaitedMembersText(const admin::FeatureStatus& features) {
  std::string text;
  for (const admin::AwaitedMember& member : features.waiting_for()) {
    text += (text.empty() ? "node " : "; node ") + std::to_string(member.node_id());
    text += member.name().empty() ? "" : " (" + member.name() + ")";
    text += member.is_too_old() ? ", last seen with kvfs " + member.version() : "";
  }
  return text;
}

}  // namespace

admin::FeatureStatus DescribeFeatures(node::ClusterNode* node) {
  const node::FeatureKeeper& keeper = *node->features();
  const node::FeatureTable table = keeper.table();
  admin::FeatureStatus status;
  status.set_level(table.level);
  status.set_target(table.target);
  status.set_newest(keeper.program().max_level);
  auto names = node->NodeNames();
  for (const env::NodeId id : table.Awaited(keeper.Members())) {
    admin::AwaitedMember* const member = status.add_waiting_for();
    member->set_node_id(id);
    member->set_name(names[id]);
    if (const auto known = table.nodes.find(id); known != table.nodes.end()) {
      member->set_version(known->second.program.version);
      member->set_is_too_old(known->second.program.max_level < table.target);
    }
  }
  return status;
}

std::optional<admin::Warning> UpgradeNote(const admin::FeatureStatus& features) {
  admin::Warning note;
  if (!features.waiting_for().empty() && features.level() >= features.target()) {
    note.set_kind("outdated");
    note.set_message("This machine cannot sync with " + AwaitedMembersText(features) +
                     ", which may be too old for feature level " +
                     std::to_string(features.level()) + ".");
    note.set_advice(
        "Install this version there, or remove a lost machine with `kvfs-admin remove`. Changes on "
        "both sides are kept, and merge afterwards.");
    return note;
  }
  note.set_is_note(true);
  if (!features.waiting_for().empty()) {
    note.set_kind("upgrading");
    note.set_message("The upgrade to feature level " + std::to_string(features.target()) +
                     " waits for " + AwaitedMembersText(features) + ".");
    note.set_advice(
        "Start each of them with the new version while any upgraded node is on, or remove a lost "
        "one with `kvfs-admin remove`. The upgrade then completes by itself.");
    return note;
  }
  if (features.level() == node::kUndecidedFeatureLevel || features.level() >= features.newest()) {
    return std::nullopt;
  }
  note.set_kind("upgrade");
  note.set_message("The cluster is at feature level " + std::to_string(features.level()) +
                   "; this version of kvfs offers level " + std::to_string(features.newest()) +
                   ".");
  note.set_advice(
      "Install this version on all nodes and clients, then run `kvfs-admin upgrade`. Older "
      "versions are refused from then on.");
  return note;
}

}  // namespace kvfs::ops
