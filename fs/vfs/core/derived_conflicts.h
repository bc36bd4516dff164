// DerivedConflicts: the ConflictHandler of a mount whose tree is derived. No item has siblings
// there, so all that is left to do is to join logs, and to find the copy of a version that has
// lost.
//
// Borrows its arguments. Thread-safe.
#pragma once

#include "fs/meta/model/content_keeper.h"
#include "fs/meta/namespace/namespace.h"

namespace kvfs::fs {

class DerivedConflicts final : public ConflictHandler {
 public:
  // `copier` makes the copy of a version that has none, such as one that was still empty.
  DerivedConflicts(client::Client* client, ContentKeeper* contents, ConflictHandler* copier)
      : client_(client), contents_(contents), copier_(copier) {}

  Task<Errno> ResolveInode(InodeRef ref) override;
  Task<Errno> ResolveEntry(Ino, Bytes) override { co_return Errno(); }
  Task<Errno> ResolveEntries(Ino, const std::vector<Bytes>&) override { co_return Errno(); }
  Task<FsResult<InodeRef>> CopyOf(InodeRef original, LostContent lost) override;

 private:
  client::Client* const client_;
  ContentKeeper* const contents_;
  ConflictHandler* const copier_;
};

}  // namespace kvfs::fs
