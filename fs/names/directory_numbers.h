// DirectoryNumbers hands out the inode numbers of new directories.
//
// The first transaction on a key costs its primary up to two more round trips, to win the term and
// to recover the key. A quorum mount therefore chooses each number one mkdir ahead, and has the
// primary do that work in the meantime. Thread-safe.
#pragma once

#include <atomic>

#include "fs/model/types.h"
#include "kvcore/api/client.h"
#include "kvcore/base/task.h"

namespace kvfs::fs {

class DirectoryNumbers {
 public:
  // Borrows `client`.
  DirectoryNumbers(client::Client* client, bool is_quorum_mount)
      : client_(client), is_quorum_mount_(is_quorum_mount) {}

  // Returns an unused number for a subdirectory of `parent`. The number determines the directory's
  // replicas; during a network partition, this looks for one with a reachable replica.
  Task<FsResult<Ino>> Take(Ino parent);

 private:
  Task<FsResult<Ino>> TakeAny();
  Task<void> ChooseNext();

  client::Client* const client_;
  const bool is_quorum_mount_;
  std::atomic<Ino> next_{0};  // 0: none is chosen
};

}  // namespace kvfs::fs
