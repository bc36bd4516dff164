// What the kind of a mount means for the filesystem. It is decided once, when the mount starts, and
// the code asks for the reason that concerns it.
#pragma once

#include <cstdint>

#include "kvcore/client/api/client.h"

namespace kvfs::fs {

enum class MountKind : uint8_t { kStandalone, kLocalFirst, kQuorum };

// The defaults are those of a standalone mount.
struct MountPolicy {
  // Other mounts change the tree at any time. What this one has read or told the kernel can be
  // outdated, a mismatch means a race and not damage, and a deleted file may be open elsewhere.
  bool has_other_writers = false;
  // Mounts may write while they are apart. Each change therefore leaves what a merge needs, such as
  // its author and lineage. Small writes go into a patch, since overlay blocks of two sides would
  // mix. A removed directory leaves a tombstone, and a merge can leave outdated names.
  bool prepares_merges = false;
  // A client's key may be limited to a subtree, so each change asserts the subtree that it is in.
  bool has_restricted_subtrees = false;
  // Each read and commit goes to other nodes. It costs a round trip, it reaches several disks, and
  // the directories of one commit can change at different times.
  bool uses_remote_store = false;
};

constexpr MountPolicy PolicyOf(MountKind kind) {
  const bool is_shared = kind != MountKind::kStandalone;
  return {.has_other_writers = is_shared,
          .prepares_merges = is_shared,
          .has_restricted_subtrees = is_shared,
          .uses_remote_store = kind == MountKind::kQuorum};
}

inline MountPolicy PolicyOf(bool is_shared, client::Client* client) {
  return PolicyOf(!is_shared                           ? MountKind::kStandalone
                  : client->local_replica() != nullptr ? MountKind::kLocalFirst
                                                       : MountKind::kQuorum);
}

}  // namespace kvfs::fs
