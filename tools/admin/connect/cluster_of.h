// Whose cluster is meant where no --peer says it: that of a mount or a node on this machine.
#pragma once

#include "tools/admin/connect/ask.h"

namespace kvfs::tools {

// The flags with --peer, and what goes with it, as the daemon has them that is meant. As they are
// where --peer is given, or where that daemon is a node and answers for its cluster itself.
// kInvalidArgument: it serves a store that belongs to no cluster.
Result<AdminFlags> WithCluster(const AdminFlags& flags);

// The same for what is asked of one file: its mount says it.
Result<AdminFlags> WithClusterOf(const AdminFlags& flags, const std::string& path);

// Whoever answers for that cluster.
Result<std::unique_ptr<Asker>> OpenCluster(const AdminFlags& flags);
// The same; where there is no cluster, whoever answers for the one store that is meant.
Result<std::unique_ptr<Asker>> OpenClusterOrStore(const AdminFlags& flags);

}  // namespace kvfs::tools
