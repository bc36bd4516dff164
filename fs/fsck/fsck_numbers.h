// NumberRepairer: undoes what an inode number that was handed out twice has done to the tree.
//
// Each repair is one commit that asserts what it has read, so mounts may go on working meanwhile.
// A repair returns kRetry if the damage is no longer as the walk found it, and EBUSY if a replica
// is away or has unmerged work that may explain it. Borrows client and contents; keeps no state.
#pragma once

#include <vector>

#include "fs/fsck/fsck.h"
#include "fs/model/change_set.h"
#include "fs/model/inode_store.h"

namespace kvfs::fs {

class NumberRepairer {
 public:
  // Without `contents`, files that have chunks are not repaired (ENOTSUP).
  NumberRepairer(client::Client* client, env::Env env, ContentKeeper* contents)
      : client_(client), env_(env), contents_(contents) {}

  // Gives a file a new number. It keeps its names, content and attributes.
  Task<Errno> Renumber(InodeRef ref);
  // Moves an entry that a node of another cluster has written under its own name hash.
  Task<Errno> RehashEntry(Ino parent, Bytes key);

 private:
  struct Entry {
    Bytes key;
    client::VersionId version;
    pb::Dentry dentry;
  };

  Bytes EntryKey(ByteView name) const;
  Task<Errno> RequireWhole(Ino home);
  Task<FsResult<Entry>> ReadEntry(Ino parent, Bytes key);
  Task<FsResult<std::vector<client::Item>>> ReadAll(Ino home, Bytes prefix);
  Task<FsResult<std::vector<pb::Link>>> LinksOf(const LoadedInode* inode);
  // Adds to `changes` the move of the file's inline content, links, attributes and overlay.
  Task<Errno> MoveItems(InodeRef from, Ino to, ChangeSet* changes);
  // Adds the new number's chunk references now; `changes` drops the old ones.
  Task<Errno> MoveChunks(const LoadedInode* inode, InodeRef to, ChangeSet* changes);

  client::Client* const client_;
  const env::Env env_;
  ContentKeeper* const contents_;
};

}  // namespace kvfs::fs
