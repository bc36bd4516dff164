// ObjectKeeper: brings back the git objects that another machine's `git gc` has deleted while this
// one made commits, which may need them.
//
// Each update of a ref and each `git gc` writes one plain item for its repository. Siblings of that
// item show that two machines worked apart; each then fills `objects` from its own history
// (doc/design/units.md). Only on local-first machines. Borrows its parts. Thread-safe.
#pragma once

#include <map>
#include <mutex>
#include <set>

#include "fs/history/restore/history.h"
#include "fs/programs/git_files.h"

namespace kvfs::fs::history {

class ObjectKeeper {
 public:
  struct Parts {
    client::Client* client = nullptr;
    const GitFiles* git = nullptr;
    History* history = nullptr;
    const Recorder* recorder = nullptr;
  };

  explicit ObjectKeeper(const Parts& parts) : parts_(parts) {}

  // Call it after a lock file has been renamed to `name`.
  Task<Errno> AfterUpdate(InodeRef directory, Bytes name);
  // Takes in another machine's commit. Returns whether Run() has something to do.
  bool Note(const std::vector<client::Change>& changes);
  // Tries a repository again at the next call if it has failed.
  Task<Errno> Run();

 private:
  Task<FsResult<std::optional<InodeRef>>> RepositoryOf(InodeRef directory, Bytes name) const;
  Task<Errno> Restore(Ino repository);

  const Parts parts_;
  std::mutex mutex_;   // guards the next
  std::set<Ino> due_;  // git directories
};

}  // namespace kvfs::fs::history
