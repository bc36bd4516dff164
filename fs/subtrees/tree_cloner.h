// TreeCloner: makes a copy of a file or a tree by references: no chunk is read or written, the
// copy's inodes name those of the original. Everything of an inode is kept but its number: owner,
// permissions, all times, extended attributes, ACLs, holes, and hard links among the copied files.
//
// Made for one copy by whoever wants it, who sees to it that the tree holds still. It writes by
// plain commits: the copy is made under a name of its own and gets the one that was asked for when
// it is whole. What a crash leaves is a directory with such a name, and perhaps references of the
// file that was being copied. Memory: some 100 bytes for each file with several links.
#pragma once

#include <atomic>
#include <map>
#include <utility>
#include <vector>

#include "fs/resolver/conflict_resolver.h"
#include "fs/model/change_set.h"
#include "fs/model/mount_policy.h"
#include "fs/names/namespace.h"
#include "fs/subtrees/inode_cloner.h"
#include "kvcore/base/task.h"
#include "kvcore/api/client.h"
#include "kvcore/env/env.h"

namespace kvfs::fs {

// Read and cancelled by others while the copy is made.
struct CloneProgress {
  std::atomic<uint64_t> directories{0};
  std::atomic<uint64_t> files{0};  // names of what is no directory
  std::atomic<uint64_t> bytes{0};
  std::atomic<double> part{0};  // of the tree; a directory counts as much as the others beside it
  std::atomic<bool> is_cancelled{false};
};

// The name of a copy that is not whole yet begins with this.
inline constexpr ByteView kUnfinishedCopyPrefix = ".kvfs-copy-";

struct CloneOptions {
  bool is_snapshot = false;  // nothing of the copy can be changed
  bool closes_top = false;   // the top directory gives nothing to group and others
  MountPolicy policy{};
  std::vector<Ino> left_out;  // directories that are not copied
  // The name is itself a temporary one, and the caller removes what a crash leaves under it.
  bool is_name_temporary = false;
};

class TreeCloner {
 public:
  // All borrowed.
  TreeCloner(const CloneOptions& options, client::Client* client, env::Env env,
             ContentKeeper* contents, CloneProgress* progress);

  // EEXIST; EINVAL: `directory` lies in `source`; EINTR: it was cancelled. Of what was begun
  // nothing is left then.
  Task<Errno> Clone(InodeRef source, InodeRef directory, Bytes name);
  // The directory whose quota the copy counts for, and what its files take there. Once it is made.
  Ino project() const { return project_; }
  int64_t charge() const { return charge_; }

 private:
  struct Pair {
    Ino from = 0;
    Ino to = 0;
    uint64_t subdirectories = 0;  // as the copy's record has it
    double part = 1;              // that it is of the tree, with all below it

    // The same of what is in it without its subdirectories, and of each of these.
    double Share() const { return part / static_cast<double>(subdirectories + 1); }
  };

  Task<Errno> CloneTree(LoadedInode source, InodeRef directory, Bytes name);
  Task<Errno> Fill();
  Task<Errno> FillPage(Pair directory, const std::vector<client::Item>* entries,
                       uint64_t* subdirectories);
  Task<Errno> Finish(const LoadedInode* source, Ino copy);
  // Without what is in it. `is_top`: as mkdir(2) in a directory that others use.
  Task<FsResult<Ino>> CloneDirectory(LoadedInode source, Ino parent, Bytes name, bool is_top);
  // Puts name and inode of a copy into `changes`, and whatever else must be there before.
  Task<Errno> CloneFile(InodeRef source, Ino parent, Bytes name, ChangeSet* changes,
                        uint64_t* change_bytes);
  // Gives a record the quota and subtree of the destination, and freezes it for a snapshot.
  void Adopt(pb::Inode* copy) const;
  bool IsLeftOut(Ino directory) const;

  const CloneOptions options_;
  client::Client* const client_;
  const env::Env env_;
  InodeCloner inodes_;
  CloneProgress* const progress_;
  Namespace names_;
  bool is_tree_ = false;
  Ino top_ = 0;  // of the copy, which lies inside its source in a snapshot of the root
  Ino project_ = 0;
  Ino realm_ = 0;  // of the directory that it comes into
  int64_t charge_ = 0;
  std::vector<Pair> to_fill_;
  std::map<Ino, InodeRef> linked_;  // copies of files with several links, by their originals
};

// Unlinks all that is in the directory `name` of `parent`, and itself; also a snapshot.
Task<Errno> RemoveTree(Namespace* names, InodeRef parent, Bytes name);

}  // namespace kvfs::fs
