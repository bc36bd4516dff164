// Replaces a store whose keys are damaged by an empty one, which the other replicas then fill
// (doc/design/repair.md). The damaged files are kept in the subdirectory `damaged`.
//
// A damaged store may not open, so the node's id and its peers are also kept in a text file.
#pragma once

#include <cstdint>
#include <string>

#include "kvcore/api/cluster_uid.h"
#include "kvcore/base/status.h"
#include "tools/kvfsd/node_service.h"

namespace kvfs::tools {

inline constexpr char kDamagedName[] = "damaged";

struct SavedPeers {
  env::NodeId self = 0;
  client::ClusterUid uid = client::kUnknownCluster;
  std::vector<NodeAddress> others;
  std::string allow_list;  // the keys of the nodes, as for ParseAllowList()
};
// Fails if the node has never seen another.
Result<SavedPeers> ReadSavedPeers(const std::string& data, env::FileSystem* files);
// Returns the names of the engine's files but the lock file, with FORMAT last.
Result<std::vector<std::string>> StoreFiles(const std::string& data, env::FileSystem* files);
Status CheckRoomForRebuild(const std::string& data, env::FileSystem* files);
// Does nothing once the store is in `damaged`.
Status MoveStoreAside(const std::string& data, env::FileSystem* files);

// Keeps the file of the peers up to date. Borrows the node; not thread-safe.
class PeerSaver {
 public:
  PeerSaver(std::string data, node::ClusterNode* node) : data_(std::move(data)), node_(node) {}

  // Call it often.
  void Look();

 private:
  const std::string data_;
  node::ClusterNode* const node_;
  int64_t next_look_micros_ = 0;
  std::string saved_peers_;
};

// Watches a running node. Borrows the node; not thread-safe.
class DamageWatch {
 public:
  DamageWatch(const NodeServiceOptions& options, node::ClusterNode* node)
      : data_(options.data), may_rebuild_(options.may_rebuild), node_(node) {}

  // Call it often. Returns kCorruption when the node should stop for BeginRebuild(). While a
  // damaged store cannot be rebuilt, it logs why.
  Status Look();

 private:
  Status CheckCanRebuild();

  const std::string data_;
  const bool may_rebuild_;
  node::ClusterNode* const node_;
  int64_t next_look_micros_ = 0;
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
