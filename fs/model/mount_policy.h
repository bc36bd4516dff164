// What the kind of a mount means for the filesystem. It is decided once, when the mount starts, and
// the code asks for the reason that concerns it. What a conversion changes under a running mount
// is not here: see Client::derives_tree() and LocalReplica::has_tree().
#pragma once

#include <cstdint>

#include "kvcore/api/client.h"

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
  // A read may update the access time. In a journal, each read would become a record that every
  // machine has to fetch.
  bool stores_access_times = true;
  // The kernel keeps names, absent names and listings until it is told of a change. No short
  // time-out repairs an omission, so the mount records what the kernel has, and corrects it.
  bool kernel_keeps_until_told = false;
  // A commit is acknowledged by this machine's journal, and reaches the others later. What the
  // mount reads can therefore be behind a majority, and a commit proves nothing about the others.
  bool commits_to_journal = false;
  // Other machines are told which files are being written or removed, so that they do not take a
  // half-written file for a finished one.
  bool announces_writers = false;
  // Machines change databases and git repositories without asking each other. The mount keeps the
  // files of each consistent, and shows pushes that a merge has hidden.
  bool guards_file_groups = false;
  // This machine may sleep or be offline for long, and cannot renew its hold on a deleted file that
  // it has open meanwhile.
  bool holds_orphans_long = false;
};

constexpr MountPolicy PolicyOf(MountKind kind) {
  const bool is_shared = kind != MountKind::kStandalone;
  const bool is_local_first = kind == MountKind::kLocalFirst;
  return {.has_other_writers = is_shared,
          .prepares_merges = is_shared,
          .has_restricted_subtrees = is_shared,
          .uses_remote_store = kind == MountKind::kQuorum,
          .stores_access_times = !is_local_first,
          .kernel_keeps_until_told = is_local_first,
          .commits_to_journal = is_local_first,
          .announces_writers = is_local_first,
          .guards_file_groups = is_local_first,
          .holds_orphans_long = is_local_first};
}

inline MountPolicy PolicyOf(bool is_shared, client::Client* client) {
  if (client->local_replica() != nullptr) {
    return PolicyOf(MountKind::kLocalFirst);
  }
  return PolicyOf(is_shared ? MountKind::kQuorum : MountKind::kStandalone);
}

}  // namespace kvfs::fs
