// HiddenFiles: keeps a local-first machine's files in sight during a merge.
//
// Another machine's deletion takes a name away at once, although the resolver will give it back if
// the file was changed here. Before the mount lists a directory or denies a name, it therefore
// checks the inodes that have changed lately.
//
// Owned by the Vfs; borrows its arguments. Thread-safe.
#pragma once

#include <deque>
#include <mutex>
#include "fs/meta/conflict/conflict_resolver.h"

namespace kvfs::fs {

class HiddenFiles {
 public:
  HiddenFiles(ConflictResolver* resolver, env::Scheduler* scheduler)
      : resolver_(resolver), revealing_(scheduler) {}

  void Note(const std::vector<InodeRef>& changed);
  // Resolves the noted inodes that have no path. Returns whether a name may have come back.
  Task<bool> Reveal();

 private:
  ConflictResolver* const resolver_;
  env::AsyncMutex revealing_;
  std::mutex mutex_;  // guards the next two
  std::deque<InodeRef> changed_;
  bool is_revealing_ = false;
};

}  // namespace kvfs::fs
