#include "kvcore/replication/quorum/absent_replicas.h"

namespace kvfs::replication {
namespace {

// Returns "node 2 is " or "nodes 2, 3 are ".
std::string NodesAre(const std::set<env::NodeId>& nodes) {
  std::string list;
  for (const env::NodeId node : nodes) {
    list += (list.empty() ? "" : ", ") + std::to_string(node);
  }
  return nodes.size() == 1 ? "node " + list + " is " : "nodes " + list + " are ";
}

}  // namespace

std::string DescribeNoQuorum(const AbsentReplicas& absent) {
  std::string text = "no quorum: ";
  if (!absent.unreachable.empty()) {
    text += NodesAre(absent.unreachable) + "unreachable";
    text += absent.recovering.empty() ? "" : ", and ";
  } else if (absent.recovering.empty()) {
    text += "a majority of the replicas is unreachable";
  }
  if (absent.recovering.empty()) {
    return text + "; check the nodes and the network";
  }
  return text + NodesAre(absent.recovering) + kRecoveringText;
}

}  // namespace kvfs::replication
