// PushKeeper: gives a name to a pushed commit that a merge has hidden in a bare repository.
//
// Two pushes to one branch are a conflict of its file, whose copy is a branch too. But `git gc`
// moves refs into `packed-refs`, where the other side's push hides them, and no reflog keeps the
// commit. So each push also writes a plain item, whose siblings reveal such pushes
// (doc/design/units.md).
//
// Only on local-first machines. Borrows its parts. Thread-safe.
#pragma once

#include <map>
#include <mutex>
#include <set>

#include "fs/model/mount_policy.h"
#include "fs/programs/git_files.h"

namespace kvfs::fs {

class PushKeeper {
 public:
  struct Parts {
    client::Client* client = nullptr;  // it tells the kernel of its commits
    env::Scheduler* scheduler = nullptr;
    Namespace* names = nullptr;  // on that client
    FileManager* files = nullptr;
    const GitFiles* git = nullptr;
    MountPolicy policy{};
  };

  explicit PushKeeper(const Parts& parts) : parts_(parts), mutex_(parts.scheduler) {}

  // Call it after a lock file has been renamed to `name`.
  Task<Errno> AfterUpdate(InodeRef directory, Bytes name);
  // Takes in another machine's commit. Returns whether Settle() has something to do.
  bool Note(const std::vector<client::Change>& changes);
  // Shows hidden pushes as conflict copies. The first call looks at all repositories.
  Task<Errno> Settle();

 private:
  using Refs = std::multimap<Bytes, Bytes>;  // object ids by name
  struct PackedRefs {
    Refs shown;
    Refs lost;  // in the conflict copies of the file
  };

  Task<Errno> SettleItems(Bytes prefix);
  Task<FsResult<PackedRefs>> ReadPacked(InodeRef repository, bool has_rivals);
  Task<Errno> SettleRef(const GitRef* ref, const client::Item* item, const PackedRefs* packed);
  Task<Errno> ShowCopy(InodeRef directory, Bytes name, const versioning::Sibling* push);
  Task<Errno> WriteFile(InodeRef directory, Bytes name, Bytes content);

  const Parts parts_;
  env::AsyncMutex mutex_;  // held while items are read and replaced
  std::mutex due_mutex_;   // guards the next
  std::set<Bytes> due_prefixes_{Bytes()};
};

}  // namespace kvfs::fs
