#include "fs/mount/derived_conflicts.h"

#include "fs/model/conflict.h"
#include "fs/model/lineage.h"
#include "fs/tree/log_joiner.h"

namespace kvfs::fs {

Task<Errno> DerivedConflicts::ResolveInode(InodeRef ref) {
  return client_->derives_tree() ? derive::JoinLog(client_, contents_, ref.ino)
                                 : resolver_->ResolveInode(ref);
}

Task<Errno> DerivedConflicts::ResolveEntry(Ino directory, Bytes name) {
  if (client_->derives_tree()) {
    co_return Errno();
  }
  co_return co_await resolver_->ResolveEntry(directory, std::move(name));
}

Task<FsResult<InodeRef>> DerivedConflicts::CopyOf(InodeRef original, LostContent lost) {
  if (!client_->derives_tree()) {
    co_return co_await resolver_->CopyOf(original, std::move(lost));
  }
  KVFS_CO_ASSIGN_OR_RETURN(const LoadedInode winner, co_await LoadInode(client_, original));
  for (const Ino ino : winner.record.copies()) {
    const InodeRef ref{.ino = ino, .home = original.home};
    const FsResult<LoadedInode> copy = co_await LoadInode(client_, ref);
    if (!copy.ok() && copy.error() != ENOENT) {
      co_return copy.error();
    }
    if (copy.ok() && RevisionOf(copy->record) == RevisionOf(lost.record)) {
      co_return ref;
    }
  }
  co_return co_await resolver_->CopyOf(original, std::move(lost));
}

}  // namespace kvfs::fs
