// Replaces a store whose keys are damaged by an empty one, which the other replicas then fill
// (doc/design/repair.md). The damaged files are kept in the subdirectory `damaged`.
//
// A damaged store may not open, so the node's id and its peers are also kept in a text file.
#pragma once

#include <cstdint>
#include <string>

#include "kvcore/base/status.h"
#include "tools/kvfsd/node_service.h"

namespace kvfs::tools {

// Watches a running node. Borrows the node; not thread-safe.
class DamageWatch {
 public:
  DamageWatch(const NodeServiceOptions& options, node::ClusterNode* node)
      : data_(options.data), may_rebuild_(options.may_rebuild), node_(node) {}

  // Call it often. Returns kCorruption when the node should stop for BeginRebuild(). While a
  // damaged store cannot be rebuilt, it logs why.
  Status Look();

 private:
  void SavePeers();
  Status CheckCanRebuild();

  const std::string data_;
  const bool may_rebuild_;
  node::ClusterNode* const node_;
  int64_t next_look_micros_ = 0;
  std::string saved_peers_;
  std::string logged_obstacle_;
};

// Durably decides to rebuild the store of a node that is not running. Fails, and changes nothing,
// unless every other replica of its partitions is up and intact.
Status BeginRebuild(const NodeServiceOptions& options);
// Returns the options to start with. After BeginRebuild(), it first moves the damaged files aside,
// and the options join the cluster under the old node id.
Result<NodeServiceOptions> ResumeRebuild(NodeServiceOptions options);
// Records that the node has started, and so knows its cluster again.
Status FinishRebuild(const NodeServiceOptions& options);

}  // namespace kvfs::tools
