#include "tools/admin/commands/cluster/leaver_keys.h"

#include <algorithm>
#include <chrono>
#include <thread>

#include "tools/admin/connect/cluster_of.h"
#include "tools/common/cli/members.h"
#include "tools/common/cli/terminal.h"

namespace kvfs::tools {
namespace {

// A node erases a partition once its new replicas have all that it holds.
Result<bool> AwaitHandOver(Asker* asker, uint64_t leaver, std::chrono::seconds patience) {
  const auto deadline = std::chrono::steady_clock::now() + patience;
  ops::AdminRequest request;
  request.mutable_transfers();
  const auto holds_data = [leaver](const admin::NodeTransfers& line) {
    return line.node_id() == leaver && line.answers() &&
           (line.in_transition() || line.to_erase() > 0);
  };
  while (true) {
    KVFS_ASSIGN_OR_RETURN(const ops::AdminResponse response, asker->Ask(request));
    const admin::TransfersResponse& transfers = response.transfers();
    const bool is_done =
        !transfers.in_transition() && std::ranges::none_of(transfers.nodes(), holds_data);
    if (is_done || std::chrono::steady_clock::now() >= deadline) {
      return is_done;
    }
    std::this_thread::sleep_for(std::chrono::seconds(1));
  }
}

Status RevokeLeaverKey(Asker* asker, const admin::Key& key, bool wait) {
  constexpr std::chrono::seconds kHandOverTime(600);
  const std::string id = std::to_string(key.node_id());
  KVFS_ASSIGN_OR_RETURN(
      const bool is_done,
      AwaitHandOver(asker, key.node_id(), wait ? kHandOverTime : std::chrono::seconds(0)));
  if (!is_done) {
    const std::string kept = "node " + id +
                             " keeps its key while it hands its data over; to revoke the key, run "
                             "`kvfs-admin leave " +
                             id + " --wait`";
    if (wait) {
      return Status::Busy(kept);
    }
    PrintLine(stderr, "note: %s", kept.c_str());
    return Status::Ok();
  }
  ops::AdminRequest request;
  request.mutable_keys()->set_action(admin::KeysRequest::REMOVE);
  *request.mutable_keys()->mutable_key() = key;
  const auto revoked = asker->Ask(request);
  if (!revoked.ok()) {
    // If this command uses that very key, the revocation cuts off its own answer.
    return revoked.status().Annotate("node " + id +
                                     " has left; with another key, check in `kvfs-admin keys list` "
                                     "that its key is gone");
  }
  PrintLine(stderr, "revoked the key of node %s", id.c_str());
  return Status::Ok();
}

}  // namespace

Status RevokeKeysOfLeavers(const AdminFlags& flags, const std::vector<std::string>& nodes,
                           bool wait) {
  KVFS_ASSIGN_OR_RETURN(const auto asker, OpenCluster(flags));
  ops::AdminRequest request;
  request.mutable_keys();
  const auto listed = asker->Ask(request);
  if (listed.status().code() == Code::kInvalidArgument) {
    return Status::Ok();  // the cluster has no keys
  }
  KVFS_RETURN_IF_ERROR(listed.status());
  if (listed->keys().has_roster()) {
    return Status::Ok();  // `remove` does it there, with its checks of the content
  }
  for (const std::string& word : nodes) {
    KVFS_ASSIGN_OR_RETURN(const NodeAddress leaver, ParseNodePlace(word));
    for (const admin::Key& key : listed->keys().keys()) {
      if (key.role() == "node" && key.node_id() == leaver.node) {
        KVFS_RETURN_IF_ERROR(RevokeLeaverKey(asker.get(), key, wait));
      }
    }
  }
  return Status::Ok();
}

}  // namespace kvfs::tools
