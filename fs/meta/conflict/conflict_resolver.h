// ConflictResolver: resolves the conflict that an operation has met, while that operation waits
// (doc/design/conflict-resolution.md). Borrows its arguments. Thread-safe.
#pragma once

#include <memory>
#include "fs/meta/model/conflict.h"
#include "fs/meta/model/content_keeper.h"
#include "fs/meta/namespace/namespace.h"

namespace kvfs::fs {

namespace resolver {
class Executor;
struct Goal;
class GoalQueue;
}  // namespace resolver

class ConflictResolver final : public ConflictHandler {
 public:
  // `contents` may be null where no file has chunks.
  ConflictResolver(client::Client* client, env::Env env, ContentKeeper* contents);
  ~ConflictResolver() override;

  Task<Errno> ResolveInode(InodeRef ref) override;
  Task<Errno> ResolveEntry(Ino directory, Bytes ck) override;
  Task<Errno> ResolveEntries(Ino directory, const std::vector<Bytes>& cks) override;
  Task<FsResult<InodeRef>> CopyOf(InodeRef original, LostContent lost) override;

  // Resolves a directory and these items of its key. Returns false if some must wait for a merge.
  Task<FsResult<bool>> ResolveItems(Ino home, std::vector<Bytes> cks);

  // Whether a conflict may have left the inode without a path, so that no operation can meet it.
  Task<bool> IsHidden(InodeRef ref);
  // Resolves those of the inodes that are hidden.
  Task<Errno> Reveal(const std::vector<InodeRef>& refs);

  // Records a conflict between the file `name` and another. Returns the conflict name, in
  // `directory`, to which the caller has to move the other.
  Task<FsResult<Bytes>> RecordRival(Ino directory, Bytes name, Ino rival_directory,
                                    Bytes rival_name);

 private:
  // A goal that is postponed counts as done.
  Task<Errno> Resolve(resolver::Goal goal);
  Task<Errno> ResolveTogether(std::vector<resolver::Goal> goals);

  client::Client* const client_;
  const std::unique_ptr<resolver::Executor> executor_;
  const std::unique_ptr<resolver::GoalQueue> queue_;
};

}  // namespace kvfs::fs
