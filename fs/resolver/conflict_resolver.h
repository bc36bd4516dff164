// ConflictResolver: resolves the conflict that an operation has met, while that operation waits
// (doc/design/conflict-resolution.md). Borrows its arguments. Thread-safe.
#pragma once

#include <memory>
#include "fs/model/conflict.h"
#include "fs/model/content_keeper.h"
#include "fs/names/namespace.h"

namespace kvfs::fs {

namespace resolver {
class Executor;
struct Goal;
}  // namespace resolver

class ConflictResolver final : public ConflictHandler {
 public:
  // `contents` may be null where no file has chunks.
  ConflictResolver(client::Client* client, env::Env env, ContentKeeper* contents);
  ~ConflictResolver() override;

  Task<Errno> ResolveInode(InodeRef ref) override;
  Task<Errno> ResolveEntry(Ino directory, Bytes ck) override;
  Task<FsResult<InodeRef>> CopyOf(InodeRef original, LostContent lost) override;

  // Resolves a directory and these items of its key. Returns false if some must wait for a merge.
  Task<FsResult<bool>> ResolveItems(Ino home, std::vector<Bytes> cks);

  // Records a conflict between the file `name` and another. Returns the conflict name, in
  // `directory`, to which the caller has to move the other.
  Task<FsResult<Bytes>> RecordRival(Ino directory, Bytes name, Ino rival_directory,
                                    Bytes rival_name);

 private:
  // A goal that is postponed counts as done.
  Task<Errno> Resolve(resolver::Goal goal);

  const std::unique_ptr<resolver::Executor> executor_;
};

}  // namespace kvfs::fs
