// GroupRestorer: completes a git directory or unit that another machine has removed while this one
// used it. The merge brings back only what was changed here, so the rest is taken from this
// machine's history (doc/design/units.md). Borrows its parts. Thread-safe.
#pragma once

#include <mutex>
#include <set>
#include <string>

#include "fs/history/restore/history.h"

namespace kvfs::fs::history {

class GroupRestorer {
 public:
  struct Parts {
    client::Client* client = nullptr;
    Namespace* names = nullptr;
    History* history = nullptr;
    const Recorder* recorder = nullptr;
    std::string machine{};                           // as in pb::Inode::writer
    std::function<void(const std::string&)> warn{};  // may be empty
  };

  explicit GroupRestorer(Parts parts) : parts_(std::move(parts)) {}

  // Takes in another machine's commit. Returns whether Run() has something to do.
  bool Note(const std::vector<client::Change>& changes);
  // Tries a directory again at the next call if it has failed.
  Task<Errno> Run();

 private:
  struct LastWrite {
    Bytes path{};
    pb::Inode record{};
  };

  Task<Errno> Restore(InodeRef directory);
  Task<FsResult<std::vector<DirEntry>>> List(InodeRef directory);
  // Returns the file that was written last below the directory; an empty path if there is none.
  Task<FsResult<LastWrite>> FindLastWrite(InodeRef directory, Bytes path);

  const Parts parts_;
  std::mutex mutex_;   // guards the next
  std::set<Ino> due_;  // removed directories that have come back
};

}  // namespace kvfs::fs::history
