// ContentKeeper: what conflict resolution and cloning need of the layer that knows chunks.
#pragma once

#include <vector>
#include "fs/model/inode_store.h"

namespace kvfs::fs {

// One version of a file's bytes.
struct FileBytes {
  pb::Inode record;
  Bytes inline_bytes{};
};

// Thread-safe.
class ContentKeeper {
 public:
  virtual ~ContentKeeper() = default;

  // References of `copy` to all that `content` (its record's) consists of, in commits of their own.
  // False: some is missing in the store, and left out: reading it will fail, as it did before.
  virtual Task<FsResult<bool>> AddReferences(InodeRef copy, pb::Inode content) = 0;
  // The same for a file that is there, with the stamp of now: no drop that is still waiting takes
  // them.
  virtual Task<FsResult<bool>> RenewReferences(InodeRef file, pb::Inode content) = 0;
  // References of `original` to what only `lost` consists of, and `kept` does not, to be dropped.
  virtual Task<FsResult<std::vector<client::ChunkDrop>>> Surplus(InodeRef original, pb::Inode lost,
                                                                 pb::Inode kept) = 0;
  // Reads two contents of one size, each with its inline bytes. False also if one cannot be read.
  virtual Task<bool> Compare(const pb::Inode* a, const Bytes* inline_a, const pb::Inode* b,
                             const Bytes* inline_b) = 0;
  // Returns the bytes [begin, end), cut at the file's size.
  virtual Task<FsResult<Bytes>> Read(const FileBytes* file, uint64_t begin, uint64_t end) = 0;
  // Stores the chunks that `file` needs with `tail` appended. The caller commits the result.
  virtual Task<FsResult<FileBytes>> Append(const FileBytes* file, const Bytes* tail) = 0;
};

}  // namespace kvfs::fs
