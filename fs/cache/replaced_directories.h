// ReplacedDirectories: lets the cache follow a path through a directory that another machine has
// removed or moved, and made anew. The directory that had the path before is the new one's
// *predecessor*, and a file is kept if its namesake there was. It remembers only in memory.
// Borrows its arguments. Thread-safe.
#pragma once

#include <map>
#include <mutex>
#include <vector>

#include "fs/cache/file_uses.h"
#include "kvcore/env/stop_flag.h"
#include "kvcore/env/task_set.h"

namespace kvfs::fs {

class ReplacedDirectories {
 public:
  ReplacedDirectories(client::Client* client, FileUses* uses) : client_(client), uses_(uses) {}

  // Follows another machine's record. Appends the inodes for which PassOn() has work.
  void Follow(const TreeEdits& edits, std::vector<InodeRef>* to_check);
  // Passes the uses on to the files that have taken a path since the last call, until `stop` is
  // set. Returns the files that are kept from now on.
  Task<Result<std::vector<InodeRef>>> PassOn(const env::StopFlag* stop);

 private:
  using Name = std::pair<Ino, Bytes>;  // with its parent

  void NotePredecessorLocked(Ino directory, Ino predecessor);
  // Returns 0 if there is none.
  Ino PredecessorOf(Ino directory) const;
  // Passes on what the name had in its parent's predecessor. Appends a file to `kept` if it is kept
  // from now on, and a directory to `open` if it has a predecessor.
  Task<Status> PassOnTo(NameChange name, std::vector<InodeRef>* kept, std::vector<Ino>* open);

  client::Client* const client_;
  FileUses* const uses_;

  mutable std::mutex mutex_;    // guards the rest
  std::map<Name, Ino> vacant_;  // the directory that has left each name
  std::map<Ino, Ino> predecessors_;
  std::map<Ino, Ino> successors_;     // the inverse
  std::vector<NameChange> arrivals_;  // without an inode: whatever has the name
};

}  // namespace kvfs::fs
