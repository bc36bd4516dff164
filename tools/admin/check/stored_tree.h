// StoredTree: reads the directories and files of an OfflineStore, with every version that a
// conflict has left. Borrows the store. Used by one thread.
//
// Errors: ENOENT if the store lacks something, EIO if it is damaged.
#pragma once

#include <functional>
#include <optional>
#include <vector>

#include "fs/files/content_reader.h"
#include "fs/model/conflict.h"
#include "tools/admin/check/offline_store.h"
#include "tools/backup/backup.pb.h"

namespace kvfs::tools {

class StoredTree {
 public:
  struct Name {
    Bytes name;  // a conflict name, if another inode has the same name and keeps it
    fs::InodeRef ref;
  };
  struct Version {
    fs::InodeRef ref;
    fs::pb::Inode record;
    Bytes inline_bytes;                    // content, patch or target
    std::optional<fs::VersionStamp> lost;  // set if another version keeps the file's name
  };
  // Returns false to stop the reading.
  using DataSink = std::function<bool(uint64_t offset, ByteView bytes)>;

  StoredTree(OfflineStore* store, env::Env env);

  OfflineStore* store() const { return store_; }

  // These two add what they can read, also if they fail.
  fs::Errno ListNames(fs::Ino directory, std::vector<Name>* names);
  // Lists the inodes with links that were created in a directory, and the directory itself.
  fs::Errno ListInodes(fs::Ino home, std::vector<fs::pb::Inode>* records);

  // Returns at least one version, the winner first.
  fs::FsResult<std::vector<Version>> Load(fs::InodeRef ref);
  fs::Errno ReadXattrs(fs::InodeRef ref, backup::Entry* entry);
  // Passes on the content of a regular file, without its holes. ECANCELED: `sink` has stopped it.
  fs::Errno ReadData(const Version& version, const DataSink& sink);

 private:
  // Calls `visit` for the items with this prefix, and returns the first error.
  fs::Errno ForEachItem(fs::Ino home, const Bytes& prefix,
                        const std::function<fs::Errno(const client::Item&)>& visit);
  // Whether the name is a leftover of a rename or deletion, which a mount would hide too.
  bool IsLeftover(fs::Ino directory, const Bytes& name, const fs::pb::Dentry& dentry);
  // Returns fs::kNoChunk if only holes follow.
  fs::FsResult<uint64_t> NextChunk(const fs::ChunkTree& tree, uint64_t from);

  OfflineStore* const store_;
  client::Client* const client_;
  const env::Env env_;
  fs::ChunkReader chunks_;
  fs::ContentReader contents_;
};

}  // namespace kvfs::tools
