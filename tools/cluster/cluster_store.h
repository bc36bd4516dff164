// ClusterStore: the store of a mount that is a cluster: a connection to it, and the client on that.
//
// Owned by the composition root, which closes it before it goes. Thread-safe.
#pragma once

#include <memory>
#include <string>

#include "kvcore/base/status.h"
#include "kvcore/client/cluster_client.h"
#include "kvcore/env/env.h"
#include "tools/cluster/cluster_levels.h"
#include "tools/cluster/connection.h"

namespace kvfs::tools {

// ClusterClientOptions::inode_gap of a mount; it leaves room for 130 million mounts.
inline constexpr uint64_t kInodeGap = 1U << 26;

// kInvalidArgument: the cluster has no such datacentre, or `levels` has to name one.
Status CheckDatacentre(const ring::LayoutSpec& spec, const ClusterLevels& levels);

class ClusterStore {
 public:
  // kUnavailable: none of the peers answers, or no majority of the nodes. kInvalidArgument: the
  // cluster has no such datacentre, or `levels` has to name one.
  // `reserve`: of a machine that is a node too, else null. Borrowed.
  // `data_directory`: of a mount, which records its unmerged branches there; else empty.
  static Result<std::unique_ptr<ClusterStore>> Connect(ConnectionOptions options, env::Env env,
                                                       client::InodeReserve* reserve = nullptr,
                                                       ClusterLevels levels = {},
                                                       std::string data_directory = {},
                                                       client::ItemCacheOptions cache = {},
                                                       env::JobBoard* jobs = nullptr);
  virtual ~ClusterStore() = default;

  virtual client::ClusterClient* client() = 0;
  // This node goes by layouts of this version (ring::LayoutStage). To be told now and then where a
  // node is at hand: a client that asks for nothing does not hear of new ones.
  virtual void Follow(env::NodeId node, uint64_t layout_version) = 0;
  // Returns when nothing runs. No call may come afterwards.
  virtual void Close() = 0;
};

}  // namespace kvfs::tools
