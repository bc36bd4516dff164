// StillTree: lists and reads a tree that does not change, for a backup. That is a moment of this
// machine's history, or a snapshot in the present. Borrows its arguments. Used by one coroutine.
#pragma once

#include <optional>
#include <vector>

#include "fs/admin/stand_ins.h"
#include "fs/files/conflict_content.h"
#include "fs/history/entries/items.h"
#include "fs/history/restore/moment_client.h"
#include "fs/names/namespace.h"
#include "fs/subtrees/inode_cloner.h"

namespace kvfs::fs {

class StillTree {
 public:
  struct Entry {
    Bytes name{};
    InodeRef ref{};
    Attr attr{};
    Bytes target{};  // of a symbolic link
    history::Xattrs xattrs{};
  };
  struct Page {
    std::vector<Entry> entries{};
    std::optional<uint64_t> next_cookie{};  // absent at the end
  };
  struct Piece {
    uint64_t offset = 0;
    Bytes bytes{};  // empty if only a hole is left
  };

  // `moment` is of that node's history, and has the tag 0 for the present. `stand_ins` are those
  // that it was taken with.
  StillTree(client::Client* client, env::Env env, uint64_t node, const pb::MomentView& moment,
            const StandIns* stand_ins);

  Task<FsResult<Entry>> Load(InodeRef ref);
  Task<FsResult<Entry>> Find(Bytes path);
  Task<FsResult<Page>> List(InodeRef directory, uint64_t cookie);
  // Skips the holes at `offset`, by a multiple of `alignment`.
  Task<FsResult<Piece>> Read(InodeRef file, uint64_t offset, uint64_t alignment);

 private:
  // Returns those in the directory that the moment lacks, since they are new.
  Task<FsResult<std::vector<Entry>>> NewFilesIn(Ino directory);

  const StandIns* const stand_ins_;
  history::MomentClient moment_;
  client::Client* const items_;
  ChunkReader chunks_;
  Namespace names_;
  ConflictContent contents_;
  InodeCloner inodes_;
};

}  // namespace kvfs::fs
