// Translates the options of a mount into those of its parts.
#pragma once

#include "fs/stack/mount_stack.h"
#include "kvcore/client/cache/item_cache.h"
#include "kvcore/node/node.h"
#include "tools/mount_daemon/options/mount_checks.h"
#include "tools/mount_daemon/options/mount_options.h"
#include "tools/observe/process_admin.h"

namespace kvfs::tools {

// For a standalone store, which also holds the local files of a local-first mount.
node::NodeOptions ToNodeOptions(const MountPlaces& places, const MountOptions& options);
fs::LocalNode::Options ToLocalStoreOptions(const MountPlaces& places, const MountOptions& options);
fs::MountChoices ToMountChoices(const MountPlaces& places, const MountOptions& options);
client::ItemCacheOptions ToCacheOptions(const MountOptions& options);

// Returns the options as `kvfs-admin config` shows them.
ProcessAdmin::Options ShownOptions(const MountPlaces& places, const MountOptions& options);

}  // namespace kvfs::tools
