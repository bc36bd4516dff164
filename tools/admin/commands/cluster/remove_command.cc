#include "tools/admin/commands/cluster/remove_command.h"

#include <algorithm>
#include <chrono>
#include <thread>

#include "kvcore/journal/state/shared.h"
#include "kvcore/ring/plan.h"
#include "tools/admin/connect/cluster_of.h"
#include "tools/admin/render/print.h"

namespace kvfs::tools {
namespace {

// A machine that is in the layout, has a key, or both.
struct Removal {
  uint64_t node = 0;
  std::optional<admin::Key> key;
  bool is_removed = false;  // then the key is the one that it had

  std::string name() const { return key.has_value() ? key->name() : ""; }
  std::string label() const { return MachineLabel(node, name()); }
};

// What the node that is asked knows of its cluster.
struct ClusterState {
  ring::Layout layout;
  admin::KeysResponse keys;
  admin::TransfersResponse transfers;

  bool Answers(uint64_t node) const {
    return std::ranges::any_of(transfers.nodes(), [node](const auto& line) {
      return line.node_id() == node && line.answers();
    });
  }
  // Whether the layout is likely to lose that member now.
  bool CanVoteOut(uint64_t node) const {
    size_t votes = 0;
    size_t survivors = 0;
    for (const ring::Member& member : layout.members()) {
      if (member.node != node &&
          !std::ranges::contains(keys.removed(), member.node, &admin::Key::node_id)) {
        ++survivors;
        votes += Answers(member.node) ? 1 : 0;
      }
    }
    return votes > layout.members().size() / 2 || (keys.has_roster() && votes == survivors);
  }
  std::string LabelOf(uint64_t node) const {
    const auto key = std::ranges::find(keys.keys(), node, &admin::Key::node_id);
    return MachineLabel(node, key == keys.keys().end() ? "" : key->name());
  }
};

Result<ClusterState> AskForCluster(Asker* asker) {
  ops::AdminRequest request;
  request.mutable_ring();
  KVFS_ASSIGN_OR_RETURN(const auto ring, asker->Ask(request));
  KVFS_ASSIGN_OR_RETURN(ring::Layout layout, ring::DecodeLayout(ring.ring().layout()));
  request.mutable_keys();
  const auto keys = asker->Ask(request);
  if (keys.status().code() != Code::kInvalidArgument) {  // which a cluster without keys answers
    KVFS_RETURN_IF_ERROR(keys.status());
  }
  request.mutable_transfers();
  KVFS_ASSIGN_OR_RETURN(const auto transfers, asker->Ask(request));
  return ClusterState{.layout = std::move(layout),
                      .keys = keys.ok() ? keys->keys() : admin::KeysResponse(),
                      .transfers = transfers.transfers()};
}

std::map<uint64_t, Removal> Candidates(const ClusterState& cluster, bool undo) {
  std::map<uint64_t, Removal> all;
  for (const admin::Key& key : cluster.keys.removed()) {
    if (undo || key.is_suspended() || cluster.layout.FindMember(key.node_id()) != nullptr) {
      all[key.node_id()] = {.node = key.node_id(), .key = key, .is_removed = !key.is_suspended()};
    }
  }
  if (undo) {
    return all;
  }
  for (const ring::Member& member : cluster.layout.members()) {
    all[member.node].node = member.node;
  }
  for (const admin::Key& key : cluster.keys.keys()) {
    if (key.node_id() != 0) {
      all[key.node_id()] = {.node = key.node_id(), .key = key};
    }
  }
  return all;
}

Result<Removal> FindMachine(const ClusterState& cluster, const RemoveFlags& flags) {
  std::vector<Removal> matches;
  std::string known;
  for (const auto& [node, one] : Candidates(cluster, flags.undo)) {
    if (flags.machine == std::to_string(node) ||
        (!flags.machine.empty() && flags.machine == one.name())) {
      matches.push_back(one);
    }
    known += (known.empty() ? "" : ", ") + one.label();
  }
  if (known.empty()) {
    return Status::NotFound("this machine knows of no removed machine");
  }
  if (matches.size() != 1) {
    const std::string kind = flags.undo ? "removed machine" : "machine";
    return Status::NotFound((matches.empty() ? "no " + kind + " is" : "several " + kind + "s are") +
                            " called '" + flags.machine + "'; pass a name or id of: " + known);
  }
  return matches[0];
}

Status CheckMayRemove(Asker* asker, const ClusterState& cluster, const Removal& lost, bool force) {
  if (cluster.Answers(lost.node)) {
    ops::AdminRequest request;
    request.mutable_report();
    KVFS_ASSIGN_OR_RETURN(const auto own, asker->Ask(request));
    if (own.report().node().node_id() == lost.node) {
      return Status::InvalidArgument(lost.label() +
                                     " is running this command; run it on another machine");
    }
  }
  // A running machine may have changes that it has not sent.
  if (cluster.Answers(lost.node) && !(force && lost.key.has_value())) {
    return Status::Busy(lost.label() +
                        " is running; run `kvfs sync` and `kvfs umount` there first, and this "
                        "command on another machine" +
                        (lost.key.has_value() ? ". To lock it out at once, add --force" : ""));
  }
  if (cluster.layout.FindMember(lost.node) == nullptr ||
      (cluster.keys.has_roster() && lost.key.has_value())) {
    return Status::Ok();
  }
  // The removals that wait count too, or the last of them could never be carried out.
  std::vector<ring::Change> changes;
  for (const auto& [node, one] : Candidates(cluster, /*undo=*/false)) {
    if (one.is_removed || node == lost.node) {
      ring::Change& change = changes.emplace_back();
      change.kind = ring::Change::Kind::kLeave;
      change.member.node = node;
    }
  }
  return ring::PlanChange(cluster.layout, changes).status();
}

// Returns the machines that have not heard of the change.
Result<std::vector<uint64_t>> ChangeKey(Asker* asker, admin::KeysRequest::Action action,
                                        const admin::Key& key, bool force = false) {
  ops::AdminRequest request;
  request.mutable_keys()->set_action(action);
  request.mutable_keys()->set_is_leaving(true);
  request.mutable_keys()->set_force(force);
  *request.mutable_keys()->mutable_key() = key;
  const auto response = asker->Ask(request);
  KVFS_RETURN_IF_ERROR(response.status().Annotate(MachineLabel(key.node_id(), key.name())));
  std::vector<uint64_t> silent(response->keys().silent().begin(), response->keys().silent().end());
  std::erase(silent, key.node_id());
  return silent;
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

// Returns whether the nodes have taken the machine out of the layout within a few seconds.
bool AwaitLeave(Asker* asker, uint64_t node) {
  constexpr int kLooks = 100;
  ops::AdminRequest request;
  request.mutable_ring();
  for (int look = 0; look < kLooks; ++look) {
    const auto ring = asker->Ask(request);
    const auto layout = ring.ok() ? ring::DecodeLayout(ring->ring().layout()) : ring.status();
    if (!layout.ok() || layout->FindMember(node) == nullptr) {
      return layout.ok();
    }
    std::this_thread::sleep_for(std::chrono::milliseconds(100));
  }
  return false;
}

Result<int> Undo(Asker* asker, const ClusterState& cluster, const Removal& machine, bool as_json) {
  KVFS_ASSIGN_OR_RETURN(const auto silent, ChangeKey(asker, admin::KeysRequest::ADD, *machine.key));
  const bool is_member = cluster.layout.FindMember(machine.node) != nullptr;
  if (as_json) {
    PrintJson({{"node_id", machine.node},
               {"name", machine.name()},
               {"silent", silent},
               {"in_layout", is_member}});
    return kExitOk;
  }
  PrintLine(machine.label() + " is let in again, and sends its changes when it connects");
  KVFS_ASSIGN_OR_RETURN(const ClusterState now, AskForCluster(asker));
  for (const admin::Key& key : cluster.keys.removed()) {
    if (key.node_id() != machine.node &&
        std::ranges::contains(now.keys.keys(), key.node_id(), &admin::Key::node_id)) {
      PrintLine("So is " + now.LabelOf(key.node_id()) + ", which it has invited.");
    }
  }
  if (!is_member && !machine.key->is_listed()) {
    PrintLine("When it is connected, make it a member again with `kvfs-admin join " +
              std::to_string(machine.node) + "`.");
  }
  return kExitOk;
}

void PrintRemoval(const ClusterState& cluster, const Removal& lost,
                  const std::vector<uint64_t>& silent, bool waits) {
  PrintLine("removed " + lost.label() + (lost.key.has_value() ? " and revoked its key" : "") +
            "; changes that it never sent are only on its disk");
  for (const uint64_t node : silent) {
    PrintLine(cluster.LabelOf(node) +
              " has not heard of this yet, and trusts it until it reaches a machine that has");
  }
  for (const admin::Key& key : cluster.keys.keys()) {
    if (key.added_by() == lost.node && key.node_id() != 0 && key.node_id() != lost.node) {
      PrintLine("It has invited " + cluster.LabelOf(key.node_id()) + ", which stays.");
    }
  }
  if (waits) {
    PrintLine("It counts towards majorities until enough of the other machines are on together.");
  }
  PrintLine("It still has every file and all history that it has received, so change any");
  PrintLine("passwords and keys among them.");
}

}  // namespace

Result<int> RemoveCommand(const AdminFlags& flags, const RemoveFlags& remove) {
  KVFS_ASSIGN_OR_RETURN(const auto asker, OpenCluster(flags));
  KVFS_ASSIGN_OR_RETURN(const ClusterState cluster, AskForCluster(asker.get()));
  if (cluster.keys.is_read_only()) {
    return journal::ReadOnlyMemberError();
  }
  KVFS_ASSIGN_OR_RETURN(const Removal lost, FindMachine(cluster, remove));
  if (remove.undo) {
    return Undo(asker.get(), cluster, lost, flags.json);
  }
  KVFS_RETURN_IF_ERROR(CheckMayRemove(asker.get(), cluster, lost, remove.force));
  const bool is_member = cluster.layout.FindMember(lost.node) != nullptr;
  // Otherwise the layout goes first, because its refusal must leave the key in place.
  const bool may_wait = is_member && lost.key.has_value() && cluster.keys.removes_later() &&
                        (cluster.keys.has_roster() || cluster.layout.members().size() > 2);
  if (is_member && !may_wait) {
    KVFS_RETURN_IF_ERROR(RemoveFromLayout(asker.get(), cluster.layout, lost.node));
  }
  std::vector<uint64_t> silent;
  if (lost.key.has_value() && !lost.is_removed) {
    KVFS_ASSIGN_OR_RETURN(
        silent, ChangeKey(asker.get(), admin::KeysRequest::REMOVE, *lost.key, remove.force));
  }
  const bool waits =
      may_wait && !(cluster.CanVoteOut(lost.node) && AwaitLeave(asker.get(), lost.node));
  if (flags.json) {
    PrintJson({{"node_id", lost.node},
               {"name", lost.name()},
               {"key_revoked", lost.key.has_value()},
               {"silent", silent},
               {"in_layout", waits}});
  } else {
    PrintRemoval(cluster, lost, silent, waits);
  }
  return kExitOk;
}

}  // namespace kvfs::tools
