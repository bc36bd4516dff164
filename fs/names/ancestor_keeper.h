// AncestorKeeper: writes down what a file held when it was first published without a majority,
// which is the common ancestor if the other side writes it too (doc/design/conflict-resolution.md).
// Owned by the Publisher and the Namespace; borrows client and clock; thread-safe.
#pragma once

#include <array>
#include <memory>
#include <mutex>

#include "fs/model/inode_store.h"
#include "fs/model/lineage.h"
#include "kvcore/env/clock.h"

namespace kvfs::fs {

// The value of a line of kind kAncestors whose inode has been replaced by another.
inline constexpr char kOfSuccessor[] = "s";

class AncestorKeeper {
 public:
  AncestorKeeper(client::Client* client, env::Clock* clock) : client_(client), clock_(clock) {}

  // `after` has taken the place of `before` without a majority. That publish stands whatever
  // becomes of this: a conflict whose ancestor could not be kept is listed without one.
  // `branch` names the period of isolation; only the first publish of each has an ancestor.
  Task<void> Keep(const pb::Inode* before, std::shared_ptr<const Bytes> inline_before,
                  const LoadedInode* after, uint64_t branch);
  // The same where `after` is another inode, which has taken the name of `before`.
  Task<void> KeepReplaced(const pb::Inode* before, const LoadedInode* after, uint64_t branch);

 private:
  struct Published {
    Ino ino = 0;
    Revision revision = 0;
    uint64_t branch = 0;

    bool operator==(const Published&) const = default;
  };
  struct Slot {
    Published latest;
    int64_t allowance_spent_micros = 0;  // a token bucket for kBranchInTouch
  };
  bool IsWorthKeeping(const pb::Inode& before, const LoadedInode& after, uint64_t branch);
  Task<void> Save(const pb::Inode* before, std::shared_ptr<const Bytes> inline_before,
                  const LoadedInode* after, uint64_t branch);

  client::Client* const client_;
  env::Clock* const clock_;
  std::mutex mutex_;  // guards what follows
  // By inode number. Of a file that another has displaced, one revision more is kept.
  std::array<Slot, 1021> slots_;
};

}  // namespace kvfs::fs
