// OverlayCompactor: writes the blocks of an overlay back into chunks (doc/design/content.md).
// Owned by the FileManager; borrows its parts. Thread-safe.
#pragma once

#include "fs/files/file_table.h"
#include "fs/files/publisher.h"
#include "fs/model/mount_policy.h"

namespace kvfs::fs {

class OverlayCompactor {
 public:
  struct Parts {
    client::Client* client = nullptr;
    env::Clock* clock = nullptr;
    FileTable* files = nullptr;
    Publisher* publisher = nullptr;
    Geometry geometry;
    int64_t fold_after_micros = 0;
    MountPolicy policy{};
  };
  explicit OverlayCompactor(const Parts& parts) : parts_(parts) {}

  // Runs the job `key`: compacts the file if it has been idle, and otherwise postpones the job.
  Task<Errno> FoldIdle(InodeRef ref, client::WorkKey key) {
    return RunJob(ref, std::move(key), /*is_forced=*/false);
  }
  // Runs all such jobs, also of files that are not idle.
  Task<Errno> FoldEveryFile();
  // Precedes a shared mount's change of a file, which a standalone mount may have left with an
  // overlay. In a conflict, each side would remove blocks that the other's version needs.
  // REQUIRES: state->publishing held.
  Task<Errno> FoldIfShared(FileState* state);

 private:
  Task<Errno> RunJob(InodeRef ref, client::WorkKey key, bool is_forced);
  Task<Errno> FoldAll(FileState* state);

  const Parts parts_;
};

}  // namespace kvfs::fs
