// LiveLimits: the options of a node that `kvfs-admin config set` changes while it runs.
//
// Owned by the NodeService; borrows the node. Thread-safe.
#pragma once

#include <mutex>
#include <string>
#include <utility>
#include <vector>

#include "kvcore/node/cluster_node.h"
#include "tools/kvfsd/node_service.h"
#include "tools/observe/process_admin.h"

namespace kvfs::tools {

// Returns the rate of the mover, which also paces metadata and so has to obey --bwlimit itself.
uint64_t MoveRateOf(const NodeServiceOptions& options);

class LiveLimits {
 public:
  explicit LiveLimits(NodeServiceOptions options) : options_(std::move(options)) {}

  // They borrow this object.
  std::vector<ProcessAdmin::Setting> Settings();
  // Changes are refused before this call. REQUIRES: the node is started.
  void SetNode(node::ClusterNode* node);

 private:
  std::string Get(const std::string& name);
  // Fails, and changes nothing, if the command line would not accept the value.
  Status Set(const std::string& name, const std::string& value);

  std::mutex mutex_;  // guards the rest
  NodeServiceOptions options_;
  node::ClusterNode* node_ = nullptr;
};

}  // namespace kvfs::tools
