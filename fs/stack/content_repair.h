// ContentRepair: the job that fails while a chunk of a shared file is damaged here, and ends when
// another machine has supplied it or the file is gone. Thread-safe.
#pragma once

#include <mutex>
#include <set>

#include "kvcore/env/background_job.h"
#include "kvcore/node/cluster_node.h"

namespace kvfs::fs {

class ContentRepair {
 public:
  // Borrows the node. The owner awaits Stop() before the node closes.
  explicit ContentRepair(node::ClusterNode* node);

  // As DamageClient::Listener.
  void Add(const replication::ChunkId& id, const Status& damage);
  Task<void> Stop() { return job_.Stop(); }

 private:
  Task<env::PassResult> RunPass();

  node::ClusterNode* const node_;
  std::mutex mutex_;  // guards damaged_, and orders the reports
  std::set<replication::ChunkId> damaged_;
  env::BackgroundJob job_;
};

}  // namespace kvfs::fs
