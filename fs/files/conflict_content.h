// ConflictContent: the references to chunks of contents that lost a conflict. Owned by
// the FileManager, borrows client and reader; no state, so thread-safe.
//
// It holds the names of all chunks of one content in memory: 48 bytes for each 128 KiB.
#pragma once

#include <vector>

#include "fs/content/tree_change.h"
#include "fs/resolver/conflict_resolver.h"
#include "fs/files/chunk_reader.h"

namespace kvfs::fs {

class ContentPlanner;

class ConflictContent final : public ContentKeeper {
 public:
  // Only Append needs `planner`.
  ConflictContent(client::Client* client, ChunkReader* chunks, ContentPlanner* planner = nullptr)
      : client_(client), chunks_(chunks), planner_(planner) {}

  Task<FsResult<bool>> AddReferences(InodeRef copy, pb::Inode content) override;
  Task<FsResult<bool>> RenewReferences(InodeRef file, pb::Inode content) override;
  Task<FsResult<std::vector<client::ChunkDrop>>> Surplus(InodeRef original, pb::Inode lost,
                                                         pb::Inode kept) override;

  Task<bool> Compare(const pb::Inode* a, const Bytes* inline_a, const pb::Inode* b,
                     const Bytes* inline_b) override;
  Task<FsResult<Bytes>> Read(const FileBytes* file, uint64_t begin, uint64_t end) override;
  Task<FsResult<FileBytes>> Append(const FileBytes* file, const Bytes* tail) override;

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
  ContentPlanner* const planner_;
};

}  // namespace kvfs::fs
