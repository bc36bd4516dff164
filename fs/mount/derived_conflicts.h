// DerivedConflicts: the ConflictHandler of a mount whose tree is derived. No item has siblings
// there, so all that is left to do is to join logs, and to find the copy of a version that has
// lost.
//
// Borrows its arguments. Thread-safe.
#pragma once

#include "fs/model/content_keeper.h"
#include "fs/names/namespace.h"

namespace kvfs::fs {

class DerivedConflicts final : public ConflictHandler {
 public:
  // `resolver` serves while the tree is not derived, which can change under a running mount. It
  // also makes the copy of a version that has none, such as one that was still empty.
  DerivedConflicts(client::Client* client, ContentKeeper* contents, ConflictHandler* resolver)
      : client_(client), contents_(contents), resolver_(resolver) {}

  Task<Errno> ResolveInode(InodeRef ref) override;
  Task<Errno> ResolveEntry(Ino directory, Bytes name) override;
  Task<FsResult<InodeRef>> CopyOf(InodeRef original, LostContent lost) override;

 private:
  client::Client* const client_;
  ContentKeeper* const contents_;
  ConflictHandler* const resolver_;
};

}  // namespace kvfs::fs
