// GitCheckouts: makes HEAD, the branch that it names and the index win or lose a conflict together.
//
// git commits the index on top of the branch. With one side's index and the other side's branch,
// that would undo the other side's commits. So a change to one of the three gives its time to the
// others (doc/design/units.md). Only where the tree is derived. Borrows its arguments. Thread-safe.
#pragma once

#include "fs/programs/git_files.h"

namespace kvfs::fs {

class GitCheckouts {
 public:
  GitCheckouts(client::Client* client, const GitFiles* git) : client_(client), git_(git) {}

  // Call it before `lock` is renamed to `name`, which is how git writes HEAD and refs.
  Task<Errno> BeforeUpdate(InodeRef directory, Bytes lock, Bytes name) const;
  // Returns whether removing `name` is the step with which `git gc` prunes a branch that it has
  // packed. That file must stay: another side's commit would hide a packed branch, but not its
  // index.
  Task<FsResult<bool>> IsPruning(InodeRef directory, Bytes name) const;
  // Adds to `changes` that something is staged in the git directory at `time`. Returns false, and
  // adds nothing, if the branch has no file that could win along with the index.
  Task<FsResult<bool>> AddStaging(InodeRef directory, client::HybridTime time,
                                  ChangeSet* changes) const;

 private:
  Task<Errno> TryBeforeUpdate(InodeRef directory, Bytes lock, Bytes name) const;
  Task<Errno> AddCheckoutsOf(const GitRef* branch, ChangeSet* changes) const;
  // Returns whether there is such a file.
  Task<FsResult<bool>> AddWork(InodeRef directory, Bytes path, client::HybridTime time,
                               ChangeSet* changes) const;

  client::Client* const client_;
  const GitFiles* const git_;
};

}  // namespace kvfs::fs
