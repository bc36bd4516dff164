#include "tools/admin/connect/every_node.h"

#include <utility>

namespace kvfs::tools {

Result<ops::AdminResponse> AskNode(Asker* asker, uint64_t node, const ops::AdminRequest& request) {
  if (node == 0) {
    return asker->Ask(request);
  }
  ops::AdminRequest relayed;
  relayed.mutable_relay()->set_node_id(node);
  relayed.mutable_relay()->set_request(request.SerializeAsString());
  KVFS_ASSIGN_OR_RETURN(const auto answer, asker->Ask(relayed));
  ops::AdminResponse response;
  if (!response.ParseFromString(answer.relay().response())) {
    return Status::IoError("node " + std::to_string(node) + " sent a malformed reply");
  }
  KVFS_RETURN_IF_ERROR(ops::StatusOf(response));
  return response;
}

Result<std::vector<NodeAnswer>> AskEveryNode(Asker* asker, const ops::AdminRequest& request) {
  return AskEveryNode(
      asker, [&](uint64_t node, const std::string&) { return AskNode(asker, node, request); });
}

Result<std::vector<NodeAnswer>> AskEveryNode(Asker* asker, const AskOne& ask) {
  std::vector<NodeAnswer> answers;
  ops::AdminRequest who;
  who.mutable_members();
  const auto members = asker->Ask(who);
  if (!members.ok() && members.error().code() == Code::kInvalidArgument) {  // not served: a mount
    NodeAnswer& one = answers.emplace_back();
    one.response = ask(0, "local store");
    return answers;
  }
  KVFS_RETURN_IF_ERROR(members.status());
  for (const admin::NodeStatus& member : members->members().nodes()) {
    if (member.refuses_admin()) {
      continue;
    }
    const std::string name = "node " + std::to_string(member.node_id()) + ", " +
                             std::to_string(answers.size() + 1) + " of " +
                             std::to_string(members->members().nodes_size());
    NodeAnswer& one = answers.emplace_back();
    one.node = member.node_id();
    one.response = member.state() == "up" ? ask(member.node_id(), name)
                                          : Status::Unavailable("node is " + member.state());
  }
  return answers;
}

}  // namespace kvfs::tools
