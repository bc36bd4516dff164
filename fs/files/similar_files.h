// SimilarFiles: guesses which file a new one is a version of. Programs save by writing a temporary
// file, whose content leaves the machine before or with the rename. A wrong guess
// only costs time. Borrows its arguments. Thread-safe.
#pragma once

#include <deque>
#include <memory>
#include <mutex>
#include <optional>
#include <vector>
#include "fs/files/chunk_reader.h"
#include "fs/files/file_table.h"

namespace kvfs::fs {

// Returns the names of which `name` may be a temporary form or the successor, likeliest first.
std::vector<Bytes> OriginalNames(ByteView name);

class SimilarFiles {
 public:
  SimilarFiles(client::Client* client, const Geometry& geometry, FileTable* open)
      : client_(client), geometry_(geometry), open_(open) {}

  // Keeps a file among the guesses for as long as the result lives. That covers the time between
  // the commit that removes its name and NoteRemoved().
  std::shared_ptr<const InodeRef> AnnounceRemoval(InodeRef ref);
  void NoteRemoved(InodeRef ref, uint64_t size);
  // The file is held, and other machines keep this version meanwhile.
  void NoteOverwritten(const pb::Inode& record);
  // A LocalReplica::BaseFinder: returns their chunks at and beside the position.
  Task<std::vector<client::ChunkDrop>> FindBases(client::ChunkRef ref);

 private:
  struct Removed {
    InodeRef ref;
    uint64_t size = 0;
  };

  // Returns the first of `removed` that had the name which `file` has now.
  Task<std::optional<InodeRef>> FindNamesake(const pb::Inode* file,
                                             const std::vector<Removed>* removed) const;
  Task<std::vector<InodeRef>> Guess(InodeRef file);
  Task<void> AddChunksOf(const pb::Inode* record, uint64_t position,
                         std::vector<client::ChunkDrop>* bases) const;

  client::Client* const client_;
  const Geometry geometry_;
  FileTable* const open_;
  std::mutex mutex_;
  std::deque<Removed> removed_;                           // the latest first; guarded by mutex_
  std::deque<pb::Inode> overwritten_;                     // the same
  std::vector<std::weak_ptr<const InodeRef>> announced_;  // guarded by mutex_
};

}  // namespace kvfs::fs
