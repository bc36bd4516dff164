// Entries that lookups do not show. Directories merge one by one, so after a broken merge an entry
// can lead to an inode that has not arrived, or that has already given up the name. Such an entry
// must neither cover a visible one of the same name nor keep programs from using the name.
#pragma once

#include "fs/model/change_set.h"
#include "fs/model/mount_policy.h"
#include "kvcore/env/clock.h"

namespace kvfs::fs {

// Whether the inode has given up a name whose own directory is not merged yet. Pure.
bool IsOutdatedName(const LoadedInode& inode, InodeRef dir, ByteView name, bool is_provisional);

// Borrows the client and the clock. Thread-safe.
class HiddenNames {
 public:
  HiddenNames(client::Client* client, env::Clock* clock, MountPolicy policy)
      : client_(client), clock_(clock), policy_(policy) {}

  // Returns false if a read fails.
  Task<bool> IsHidden(InodeRef dir, Bytes name, pb::Dentry dentry, Freshness freshness) const;

  // Returns the latest visible version of a contested entry, or the latest if all are hidden.
  Task<FsResult<pb::Dentry>> Choose(InodeRef dir, Bytes name, const client::Item* entry) const;

  // Moves the hidden versions of an entry to conflict names, and leaves a job that brings them
  // back when their inodes arrive. Returns kRetry if the entry has changed, by this call or
  // otherwise, and `refusal` if there is nothing to move.
  Task<Errno> SetAside(InodeRef dir, Bytes name, Errno refusal) const;

 private:
  // A local-first mount applies each commit to all of its directories at once.
  bool CanOccur() const { return policy_.uses_remote_store; }

  client::Client* const client_;
  env::Clock* const clock_;
  const MountPolicy policy_;
};

}  // namespace kvfs::fs
