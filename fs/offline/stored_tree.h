// StoredTree: reads the directories and files of an OfflineStore, with every version that a
// conflict has left. Borrows the store. Used by one thread.
//
// Errors: ENOENT if the store lacks something, EIO if it is damaged.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <set>
#include <vector>

#include "fs/files/content_reader.h"
#include "fs/model/conflict.h"
#include "fs/offline/offline_store.h"

namespace kvfs::fs {

class StoredTree {
 public:
  struct Name {
    Bytes name;  // a conflict name, if another inode has the same name and keeps it
    InodeRef ref;
  };
  struct Version {
    InodeRef ref;
    pb::Inode record;
    Bytes inline_bytes;                // content, patch or target
    std::optional<VersionStamp> lost;  // set if another version keeps the file's name
  };
  // Returns false to stop the reading.
  using DataSink = std::function<bool(uint64_t offset, ByteView bytes)>;

  StoredTree(OfflineStore* store, env::Env env, Waiter wait);

  OfflineStore* store() const { return store_; }

  // These two add what they can read, also if they fail.
  Errno ListNames(Ino directory, std::vector<Name>* names);
  // Lists the inodes with links that a walk has not `seen`. The tops of lost trees come first, so
  // that copying them in this order leaves the rest its names.
  Errno ListNameless(const std::set<Ino>& seen, std::vector<pb::Inode>* records);

  // Returns at least one version, the winner first.
  FsResult<std::vector<Version>> Load(InodeRef ref);
  // Adds what it can read, also if it fails.
  Errno ReadXattrs(InodeRef ref, std::map<Bytes, Bytes>* xattrs);
  // Passes on the content of a regular file, without its holes. ECANCELED: `sink` has stopped it.
  Errno ReadData(const Version& version, const DataSink& sink);

 private:
  // Lists the inodes with links that were created in a directory, and the directory itself.
  Errno ListInodes(Ino home, std::vector<pb::Inode>* records);
  // Calls `visit` for the items with this prefix, and returns the first error.
  Errno ForEachItem(Ino home, const Bytes& prefix,
                    const std::function<Errno(const client::Item&)>& visit);
  // Whether the name is a leftover of a rename or deletion, which a mount would hide too.
  bool IsLeftover(Ino directory, const Bytes& name, const pb::Dentry& dentry);
  // Returns kNoChunk if only holes follow.
  FsResult<uint64_t> NextChunk(const ChunkTree& tree, uint64_t from);

  OfflineStore* const store_;
  client::Client* const client_;
  const env::Env env_;
  const Waiter wait_;
  ChunkReader chunks_;
  ContentReader contents_;
};

}  // namespace kvfs::fs
