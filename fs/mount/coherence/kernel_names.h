// KernelNames: the directory entries that the kernel may have cached, and the inodes they lead to.
//
// The kernel opens by inode number and does not say which name it used. A mount of a cluster keeps
// this table to find out whether another mount has since taken that name away, and to follow
// directories that another mount has moved. Owned by the Vfs. Thread-safe.
#pragma once

#include <map>
#include <mutex>
#include <optional>
#include <set>
#include <unordered_map>
#include <vector>

#include "fs/model/entry_name.h"
#include "fs/model/types.h"

namespace kvfs::fs {

class KernelNames {
 public:
  // Records that the kernel was told that `entry` leads to `target`.
  void Add(const EntryName& entry, InodeRef target);
  // Records that the kernel was told that `entry` does not exist. The kernel drops such entries
  // without notice, so the table drops the oldest, and returns them for the caller to invalidate.
  std::set<EntryName> AddAbsent(const EntryName& entry);
  void Remove(const EntryName& entry);
  // Mirrors a rename that the kernel has applied to its own cache.
  void Rename(const EntryName& from, const EntryName& to, RenameMode mode);
  // Mirrors KernelCache::SwapDirectories: each gets the name and the entries of the other.
  void SwapDirectories(Ino a, Ino b);
  // Removes all names of an inode that the kernel has evicted.
  void Forget(Ino ino);

  // Returns the most recently added names of the inode, at most kMaxNamesPerInode.
  std::vector<EntryName> NamesOf(Ino ino) const;
  // Whether the kernel may have cached the entry, or its absence.
  bool Contains(const EntryName& entry) const;
  // Returns all such names in `parent`, each with its inode or 0.
  std::map<Bytes, Ino> NamesIn(Ino parent) const;
  // Returns the inode that the entry leads to, or 0.
  Ino InodeAt(const EntryName& entry) const;
  // Returns the inode that the entry leads to, if that is a directory.
  std::optional<Ino> DirectoryAt(const EntryName& entry) const;
  // Returns the entries in `parent` that lead to directories, and those directories.
  std::map<Bytes, Ino> SubdirectoriesOf(Ino parent) const;
  // Returns the directories for which SubdirectoriesOf is not empty.
  std::vector<Ino> Parents() const;

  // Returns the directory that had `entry` until a lookup found it under another name, and forgets
  // that.
  std::optional<Ino> TakeMovedAway(const EntryName& entry);

  // Records that a lookup has just contradicted the entry of a cached directory, which makes the
  // kernel detach that directory. TakeDetached returns the directory once.
  void SetDetached(const EntryName& entry, Ino directory);
  std::optional<Ino> TakeDetached(const EntryName& entry);

  // Bounds the work of one open of a file with many hard links.
  static constexpr size_t kMaxNamesPerInode = 4;
  // At least so many absent names are kept, and at most twice as many.
  static constexpr size_t kAbsentNames = 32'768;

 private:
  using Entries = std::map<EntryName, InodeRef>;

  void AddLocked(const EntryName& entry, InodeRef target);
  std::optional<InodeRef> RemoveLocked(const EntryName& entry);
  void ForgetMoveLocked(Ino directory);
  // Does not update by_inode_.
  void EraseLocked(Entries::iterator entry);

  mutable std::mutex mutex_;  // guards the fields below
  Entries entries_;
  // Holds each element of entries_ exactly once, oldest first.
  std::unordered_map<Ino, std::vector<Entries::iterator>> by_inode_;
  // The elements of entries_ that lead to directories, by parent. No inner map is empty.
  std::map<Ino, std::map<Bytes, Ino>> subdirectories_;
  std::set<EntryName> absent_;
  std::set<EntryName> older_absent_;  // disjoint from absent_ and entries_
  std::map<EntryName, Ino> detached_;
  // The previous entry of directories that a lookup has moved. Each map is the other's inverse.
  std::map<EntryName, Ino> moved_away_;
  std::unordered_map<Ino, EntryName> previous_entries_;
};

}  // namespace kvfs::fs
