// DirectoryMoves: keeps the kernel's directory entries in step with what other mounts rename.
//
// The kernel computes getcwd from its cached entries. It detaches a directory when a lookup
// contradicts its entry, and attaches it again only when some process resolves the new path. The
// mount therefore resolves that path itself. Owned by the Vfs; borrows its parts. Thread-safe.
#pragma once

#include <atomic>
#include <mutex>
#include <set>
#include <vector>

#include "fs/model/mount_policy.h"
#include "fs/mount/coherence/kernel_view.h"
#include "fs/names/namespace.h"

namespace kvfs::fs {

class DirectoryMoves {
 public:
  struct Parts {
    client::Client* client = nullptr;
    Namespace* names = nullptr;
    const InodeTable* inodes = nullptr;
    KernelView* kernel = nullptr;
    env::Scheduler* scheduler = nullptr;
    env::TaskSet* tasks = nullptr;
    std::function<void(const std::string&)> warn;  // may be empty
    MountPolicy policy{};
  };
  explicit DirectoryMoves(Parts parts) : parts_(std::move(parts)) {}

  void OnEntryChanged(const EntryName& entry);
  // Calls OnEntryChanged() if the kernel was told something other than the store has.
  Task<void> CheckEntry(EntryName entry);
  // Makes the kernel ask again for all names in `parent`, and for their attributes.
  void ExpireEntriesSoon(Ino parent);
  // For changes whose entries are not known: checks all subdirectories that the kernel has cached
  // in these parents, one parent at a time, in the background. A local-first mount checks the other
  // names too, since they do not expire.
  void CheckSubdirectoriesSoon(const std::vector<Ino>& parents);
  // Call it before the kernel is told that `entry` leads to `found`; 0 if it does not exist.
  Task<void> NoteLookup(EntryName entry, Ino found);

 private:
  Task<void> CheckDirectoryEntry(EntryName entry, Ino directory);
  // Returns the inode that the entry leads to in the store, or 0.
  Task<Result<Ino>> StoredAt(EntryName entry);
  Task<void> ExpireEntries(Ino parent);
  Task<void> CheckQueuedParents();
  Task<void> CheckSubdirectories(Ino parent);
  // Moves the directory to its current path in the kernel's cache, if it still has one. If that
  // fails, further attempts follow in the background, and the last failure is logged.
  Task<void> FollowMove(Ino directory, std::function<void()> done = {}, int attempt = 0);
  Task<Status> TryToFollowMove(Ino directory);

  const Parts parts_;
  std::atomic<int> entry_checks_{0};     // that are posted or running
  std::atomic<bool> has_warned_{false};  // since a move was last followed
  std::mutex mutex_;                     // guards the rest
  std::set<Ino> unchecked_parents_;
  bool is_checking_parents_ = false;
};

}  // namespace kvfs::fs
