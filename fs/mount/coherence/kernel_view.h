// KernelView: the one owner of what the kernel caches of a mount: names, attributes and pages. It
// records what replies have put there, and invalidates what has changed since
// (doc/design/coherence.md). A standalone mount records only the sizes of files that it truncates,
// since no other mount changes its files.
//
// Owned by the Vfs; borrows its parts. Thread-safe.
#pragma once

#include <atomic>
#include <functional>
#include <map>
#include <mutex>
#include <string>
#include <vector>

#include "fs/files/file_manager.h"
#include "fs/model/mount_policy.h"
#include "fs/mount/coherence/inode_table.h"
#include "fs/mount/coherence/kept_pages.h"
#include "fs/mount/coherence/kernel_attributes.h"
#include "fs/mount/coherence/kernel_cache.h"
#include "fs/mount/coherence/kernel_names.h"
#include "fs/mount/coherence/size_checks.h"
#include "kvcore/env/completion.h"
#include "kvcore/env/env.h"
#include "kvcore/env/task_set.h"

namespace kvfs::fs {

class KernelView {
 public:
  struct Parts {
    client::Client* client = nullptr;
    FileManager* files = nullptr;
    InodeTable* inodes = nullptr;
    env::Scheduler* scheduler = nullptr;
    env::Clock* clock = nullptr;
    env::TaskSet* tasks = nullptr;
    MountPolicy policy{};
  };
  explicit KernelView(const Parts& parts) : parts_(parts) {}

  // Null detaches the kernel; no call reaches it afterwards.
  void Attach(KernelCache* kernel);
  bool is_attached();

  // ---- What the kernel was told ----

  // Counts a lookup of `target`. Returns false as InodeTable::Remember() does.
  bool NoteEntry(const EntryName& entry, InodeRef target);
  void NoteAbsent(const EntryName& entry);
  // These three are as in KernelAttributes.
  void NoteSent(const Attr& attr);
  void NoteChanged(const Attr& attr) { attributes_.Changed(attr); }
  void NoteExtended(Ino ino, uint64_t end);
  // Records an open with O_TRUNC, after which the kernel sets the size to 0 without being told.
  void NoteEmptied(const Attr& attr);
  // Records a truncation that is about to begin. The kernel keeps the size of `before` until its
  // thread has taken the reply, and ignores the end of file that a read finds meanwhile.
  void NoteTruncating(const Attr& before);
  void NoteClosed(Ino ino, bool is_stale);
  // Takes lookups back. Returns whether they were the last.
  bool NoteForgotten(Ino ino, uint64_t count);
  void NoteRefusedWrite(Ino ino);

  KernelNames& names() { return names_; }
  bool HasPages(Ino ino) const { return pages_.Contains(ino); }
  // Whether the pages that the kernel has of a file that is being opened are of its present
  // content.
  bool MayKeepPages(Ino ino) const;
  // Whether the kernel's size of the file may be larger than `size`.
  bool MayBeLonger(Ino ino, uint64_t size) const { return attributes_.MaxSize(ino) > size; }
  bool TakeOtherAccess(const Attr& current) { return attributes_.TakeOtherAccess(current); }

  // ---- Invalidation ----

  // Returns false if the kernel does not know the directory.
  bool ForgetNameSoon(Ino directory, const Bytes& name);
  Task<void> ForgetName(Ino directory, Bytes name);
  // And the directory's attributes.
  void ForgetListingSoon(Ino directory);
  void ForgetAttributes(Ino ino);
  // Waits until the kernel has dropped the names and listings that have been invalidated so far.
  // That takes their directories' locks, so the caller must not hold one.
  Task<void> AwaitNames();
  // The same, but only until 50 ms after the last of them, so it is safe in any handler.
  Task<void> AwaitNamesBriefly();
  // See KernelCache::SwapDirectories. Also invalidates all that the kernel has in the two.
  void SwapDirectories(Ino a, Ino b);
  // As AwaitNames(), but only while the kernel may have names from before a swap.
  Task<void> AwaitSwaps();
  Task<void> DropPages(Ino ino);
  // See KernelCache::ResolvePath.
  Task<bool> ResolvePath(std::string path, Ino directory);
  // Brings the kernel's pages and attributes of a file up to what this mount knows of it.
  // Returns false if it knows nothing.
  Task<bool> Update(InodeRef ref);
  // Makes later reads, also those from the kernel's pages, no older than this call.
  Task<Errno> Revalidate(InodeRef ref);
  // Makes the kernel take the file's present size. Returns false if that could not be verified.
  // The wait is bounded, so it is safe in the handler of a read.
  Task<bool> VerifySize(InodeRef ref);
  // As in Vfs.
  void LimitInodes(uint64_t limit);
  // Revalidates a file in the background. Files do not wait for each other.
  void FollowSoon(InodeRef ref);

 private:
  static constexpr size_t kMaxKeptPages = 100'000;  // inodes; 4 MB

  // Records that the kernel may have this size of a file, although no reply says so.
  void NotePossibleSize(Ino ino, uint64_t size);
  void ForgetPages(Ino ino, std::function<void()> done);
  bool AfterQueued(const std::function<void()>& done);
  bool Prune(std::span<const Ino> inodes);
  Task<void> Follow(InodeRef ref);
  Task<void> Announce(InodeRef ref, Attr current, bool has_old_pages);
  // Raises the cached size on a kernel where KernelCache::GrowFile does not work.
  Task<void> StatThroughKernel(InodeRef ref);
  Task<void> TryVerifySize(InodeRef ref, env::Completion<bool> verified);
  // Returns the known paths of a file, and invalidates their names where they lead elsewhere.
  Task<std::vector<std::string>> PreparePaths(InodeRef ref);

  const Parts parts_;
  // Held while lookups are counted, so that an eviction cannot erase the name of a later lookup.
  std::mutex lookups_mutex_;
  KernelNames names_;
  std::atomic<int64_t> names_due_micros_{INT64_MIN};  // when AwaitNamesBriefly() gives up
  std::atomic<int> unfinished_swaps_{0};
  KernelAttributes attributes_;
  SizeChecks size_checks_{&attributes_};
  KeptPages pages_{kMaxKeptPages};
  std::atomic<size_t> prunings_{0};
  std::atomic<uint64_t> refused_writes_{0};  // whose bytes the kernel may still have
  std::mutex kernel_mutex_;                  // held during each call of kernel_
  KernelCache* kernel_ = nullptr;
  std::mutex follow_mutex_;        // guards following_
  std::map<Ino, bool> following_;  // true: changed again since its revalidation began
};

}  // namespace kvfs::fs
