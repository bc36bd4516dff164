#include "fs/vfs/file/ancestor_keeper.h"

#include <utility>

#include "fs/meta/model/change_set.h"
#include "fs/meta/model/keys.h"

namespace kvfs::fs {

bool AncestorKeeper::GoesOn(const pb::Inode& before, const LoadedInode& after, uint64_t branch) {
  const Ino ino = after.ref.ino;
  std::lock_guard lock(mutex_);
  return std::exchange(latest_[ino % latest_.size()], {ino, RevisionOf(after.record), branch}) ==
         Published{ino, RevisionOf(before), branch};
}

Task<void> AncestorKeeper::Keep(const pb::Inode* before, std::shared_ptr<const Bytes> inline_before,
                                const LoadedInode* after, uint64_t branch) {
  // Blocks of an overlay, which a lone mount has left, go with the publish that replaces them.
  if (GoesOn(*before, *after, branch) || before->size() == 0 || before->content().overlay() != 0) {
    co_return;
  }
  pb::Ancestor ancestor;
  ancestor.set_size(before->size());
  ancestor.set_allocated_bytes(before->allocated_bytes());
  *ancestor.mutable_content() = before->content();
  *ancestor.mutable_mtime() = before->mtime();
  if (inline_before != nullptr) {
    ancestor.set_inline_content(*inline_before);
  }
  const InodeRef ref = after->ref;
  ChangeSet changes;
  changes.Put(ref.home, keys::Ancestor(ref.ino, RevisionOf(*before)), ancestor.SerializeAsString());
  changes.PutWork(ref.home,
                  keys::Work(keys::WorkKind::kAncestors, ref, clock_->WallNanos() / 1'000'000));
  (void)co_await changes.Commit(client_);
}

}  // namespace kvfs::fs
