// Subtrees that the keys of clients are limited to. kvfs-admin sees to them as a client of the
// cluster itself.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "kvcore/base/status.h"
#include "kvcore/api/types.h"
#include "kvcore/proto/admin.pb.h"
#include "tools/admin/connect/admin_flags.h"
#include "tools/cluster/cluster_store.h"

namespace kvfs::tools {

// Connects to the cluster at --peer the way a mount does.
Result<std::unique_ptr<ClusterStore>> ConnectAsClient(const AdminFlags& flags, env::Env env);

// Makes the directory at `path`, from the cluster's root on, one that keys can be limited to.
// kInvalidArgument: it cannot be, or there is no --peer; says why, and what to do.
Result<client::Realm> MakeSubtree(const AdminFlags& flags, const std::string& path);

// The paths of those that the keys are limited to, by their numbers, as far as they can be found.
std::map<uint64_t, std::string> FindSubtrees(const AdminFlags& flags,
                                             const std::vector<admin::Key>& keys);

}  // namespace kvfs::tools
