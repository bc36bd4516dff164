#include "tools/admin/commands/cluster/remove_command.h"

#include <algorithm>

#include "kvcore/ring/plan.h"
#include "tools/admin/connect/cluster_of.h"
#include "tools/admin/render/print.h"

namespace kvfs::tools {
namespace {

// A machine that is in the layout, has a key, or both.
struct Removal {
  uint64_t node = 0;
  std::optional<admin::Key> key;
};

Result<Removal> FindMachine(const std::string& machine, const ring::Layout& layout,
                            const admin::KeysResponse& keys) {
  std::map<uint64_t, std::optional<admin::Key>> all;
  for (const ring::Member& member : layout.members()) {
    all[member.node];
  }
  for (const admin::Key& key : keys.keys()) {
    if (key.node_id() != 0) {
      all[key.node_id()] = key;
    }
  }
  std::vector<Removal> matches;
  std::string known;
  for (const auto& [node, key] : all) {
    const std::string name = key.has_value() ? key->name() : "";
    if (machine == std::to_string(node) || (!name.empty() && machine == name)) {
      matches.push_back({node, key});
    }
    known += (known.empty() ? "" : ", ") + NodeLabel(node, name);
  }
  if (matches.size() != 1) {
    return Status::NotFound((matches.empty() ? "no machine is" : "several machines are") +
                            (" called '" + machine + "'; pass a name or node id of: ") + known);
  }
  return matches[0];
}

// A running machine may have changes that it has not sent.
Status CheckIsUnreachable(Asker* asker, uint64_t node, const std::string& label) {
  ops::AdminRequest request;
  request.mutable_transfers();
  KVFS_ASSIGN_OR_RETURN(const auto response, asker->Ask(request));
  const bool answers = std::ranges::any_of(response.transfers().nodes(), [&](const auto& line) {
    return line.node_id() == node && line.answers();
  });
  return !answers
             ? Status::Ok()
             : Status::Busy(
                   label +
                   " is running; run `kvfs sync` and `kvfs umount` there first, and this command "
                   "on another machine. To lock it out at once, use `kvfs-admin keys remove`");
}

Status RemoveFromLayout(Asker* asker, const ring::Layout& layout, uint64_t node) {
  ops::AdminRequest request;
  admin::ApplyRequest* const apply = request.mutable_apply();
  apply->set_base_number(layout.id().number);
  apply->set_base_hash(layout.id().hash);
  apply->set_is_lost(true);
  admin::LayoutChange* const change = apply->add_changes();
  change->set_kind(static_cast<uint32_t>(ring::Change::Kind::kLeave));
  change->set_node(node);
  return asker->Ask(request).status();
}

}  // namespace

Result<int> RemoveCommand(const AdminFlags& flags, const std::string& machine) {
  KVFS_ASSIGN_OR_RETURN(const auto asker, OpenCluster(flags));
  ops::AdminRequest request;
  request.mutable_ring();
  KVFS_ASSIGN_OR_RETURN(const auto ring, asker->Ask(request));
  KVFS_ASSIGN_OR_RETURN(const ring::Layout layout, ring::DecodeLayout(ring.ring().layout()));
  request.mutable_keys();
  const auto keys = asker->Ask(request);
  if (keys.status().code() != Code::kInvalidArgument) {  // which a cluster without keys answers
    KVFS_RETURN_IF_ERROR(keys.status());
  }
  KVFS_ASSIGN_OR_RETURN(
      const Removal lost,
      FindMachine(machine, layout, keys.ok() ? keys->keys() : admin::KeysResponse()));
  const std::string name = lost.key.has_value() ? lost.key->name() : "";
  const std::string label = NodeLabel(lost.node, name);
  KVFS_RETURN_IF_ERROR(CheckIsUnreachable(asker.get(), lost.node, label));
  if (layout.FindMember(lost.node) != nullptr) {
    KVFS_RETURN_IF_ERROR(RemoveFromLayout(asker.get(), layout, lost.node));
  }
  if (lost.key.has_value()) {
    request.mutable_keys()->set_action(admin::KeysRequest::REMOVE);
    *request.mutable_keys()->mutable_key() = *lost.key;
    KVFS_RETURN_IF_ERROR(asker->Ask(request).status());
  }
  if (flags.json) {
    PrintJson({{"node_id", lost.node}, {"name", name}, {"key_revoked", lost.key.has_value()}});
  } else {
    PrintLine("removed " + label + (lost.key.has_value() ? " and revoked its key" : "") +
              "; changes that it never sent are only on its disk");
  }
  return kExitOk;
}

}  // namespace kvfs::tools
