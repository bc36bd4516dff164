// ContentAudit: finds the files whose content no node has, after this node has replaced a lost disk
// or the cluster has given up an unreachable node. Replicas that have all lost a chunk agree with
// each other, so only the files can tell. The job fails until each is deleted or written anew.
//
// Borrows its arguments. Thread-safe.
#pragma once

#include "fs/model/inode_store.h"
#include "kvcore/env/background_job.h"
#include "kvcore/ops/cluster_admin.h"

namespace kvfs::tools {

class ContentAudit {
 public:
  ContentAudit(node::ClusterNode* node, ops::ClusterAdmin* admin);

  void Start() { job_.Start(); }
  // Returns when nothing runs.
  Task<void> Close() { return job_.Stop(); }

 private:
  Task<env::PassResult> RunPass();
  Task<Status> Walk();
  Task<Result<bool>> IsLost(client::Client* client, const fs::LoadedInode* file);

  node::ClusterNode* const node_;
  ops::ClusterAdmin* const admin_;
  env::BackgroundJob job_;
};

}  // namespace kvfs::tools
