// ConflictContent: the references to chunks of contents that lost a conflict. Owned by
// the FileManager, borrows client and reader; no state, so thread-safe.
//
// It holds the names of all chunks of one content in memory: 48 bytes for each 128 KiB.
#pragma once

#include <vector>

#include "fs/chunk/tree_change.h"
#include "fs/meta/conflict/conflict_resolver.h"
#include "fs/vfs/file/chunk_reader.h"

namespace kvfs::fs {

class ConflictContent final : public ContentKeeper {
 public:
  ConflictContent(client::Client* client, ChunkReader* chunks) : client_(client), chunks_(chunks) {}

  Task<FsResult<bool>> AddReferences(InodeRef copy, pb::Inode content) override;
  Task<FsResult<bool>> RenewReferences(InodeRef file, pb::Inode content) override;
  Task<FsResult<std::vector<client::ChunkDrop>>> Surplus(InodeRef original, pb::Inode lost,
                                                         pb::Inode kept) override;

  Task<bool> Compare(const pb::Inode* a, const Bytes* inline_a, const pb::Inode* b,
                     const Bytes* inline_b) override;

  // Drops the references of a deleted file and leaves its record, so that a machine that has
  // changed the file meanwhile can bring it back with its own chunks.
  Task<Errno> DropReferences(LoadedInode file);
  // All chunks and nodes; none where the content is inline.
  Task<FsResult<std::vector<PlacedChunk>>> PlacesOf(const pb::Inode* record);

 private:
  // Each commit goes with `txns`.
  Task<FsResult<bool>> PutReferences(InodeRef file, pb::Inode content,
                                     std::vector<client::Txn> txns);

  client::Client* const client_;
  ChunkReader* const chunks_;
};

}  // namespace kvfs::fs
