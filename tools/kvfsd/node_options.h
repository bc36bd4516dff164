// Checks the options of a node, and derives its addresses from them.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "kvcore/base/status.h"
#include "tools/cluster/security.h"
#include "tools/kvfsd/node_service.h"
#include "tools/observe/process_admin.h"

namespace kvfs::tools {

// Fails with kInvalidArgument if a value is out of range, or the options contradict each other.
Status CheckNodeServiceOptions(const NodeServiceOptions& options);

// Checks the files that the options name as a start would, without changing or locking anything.
Status CheckNodeFiles(const NodeServiceOptions& options);

// Fails if the node has a key, and the allow file does not list it for `node`.
Status CheckKey(const NodeServiceOptions& options, const Security& security, uint64_t node);

// These two require options that CheckNodeServiceOptions() accepts.
std::string ListenAddressOf(const NodeServiceOptions& options);
std::vector<std::string> AddressesForInvitation(const NodeServiceOptions& options);

// Returns the options as `kvfs-admin config` shows them.
ProcessAdmin::Options ShownOptions(const NodeServiceOptions& options);

}  // namespace kvfs::tools
