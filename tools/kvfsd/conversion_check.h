// The check of a standalone store before it becomes a node, which cannot be undone.
#pragma once

#include "kvcore/node/store/store_check.h"

namespace kvfs::tools {

// Fails with kCorruption. Reads all metadata and no content.
Status CheckBeforeConversion(const node::Identity& identity, replication::LocalStore* store);

}  // namespace kvfs::tools
