// Draft: the records and entries that one plan changes. Several rules can thus change the same
// inode or name, and each sees what the earlier ones did. Pure.
#pragma once

#include <map>
#include "fs/resolver/places.h"

namespace kvfs::fs::resolver {

class Draft {
 public:
  struct Inode : FileBytes {
    client::VersionId version{};
    bool is_changed = false;       // set by whatever changes the record
    bool has_new_content = false;  // the same for the content

    InodeRef ref() const { return {.ino = record.ino(), .home = record.home()}; }
  };

  Draft(const Snapshot& snapshot, ChangeSet* changes) : snapshot_(snapshot), changes_(changes) {}

  const Snapshot& snapshot() const { return snapshot_; }
  ChangeSet* changes() const { return changes_; }
  bool empty() const { return inodes_.empty() && entries_.empty(); }

  // Returns null for an absent inode. One with siblings is resolved first, unless it was adopted.
  Planned<Inode*> Get(InodeRef ref);
  // Takes a record that replaces `version`. The caller writes its content, or asks for that.
  Inode* Adopt(FileBytes file, client::VersionId version);

  // Returns the inodes under a name. All but one must have been removed before Finish().
  Planned<std::vector<InodeRef>> InodesAt(const pb::Link& name);
  // Returns the inode's own link for `name`, if it has one. A contested entry can carry
  // the id of another link, because it cannot be rewritten when the file's links are renumbered.
  Planned<std::optional<pb::Link>> LinkOf(const Inode& inode, const pb::Link& name) const;
  // These two change only the entry.
  Blocker AddName(const Inode& inode, const pb::Link& name);
  Blocker RemoveName(Ino ino, const pb::Link& name);

  // These two change the entries and the inode's links. The last Unlink() leaves an orphan.
  Blocker Move(Inode* inode, const pb::Link& from, pb::Link to);
  Blocker Unlink(Inode* file, const pb::Link& name);
  // Leaves the inode under its name. An entry with siblings has to be rewritten, and then outlives
  // its removal by a concurrent rename, so for a file that counts as a move.
  Blocker KeepName(Inode* inode, const pb::Link& name);

  // Adds everything to the change set.
  void Finish();

 private:
  struct Entry {
    ItemPointer item = nullptr;
    std::map<Ino, pb::Dentry> inodes{};
    bool is_changed = false;
  };
  Planned<Entry*> EntryAt(const pb::Link& name);

  const Snapshot& snapshot_;
  ChangeSet* const changes_;
  std::map<Ino, Inode> inodes_;
  std::map<std::pair<Ino, Bytes>, Entry> entries_;
};

}  // namespace kvfs::fs::resolver
