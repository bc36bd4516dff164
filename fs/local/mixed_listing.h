// MixedListings: reads the directories of a mount with machine-local names. Borrows its arguments.
// Thread-safe.
#pragma once

#include <map>
#include <memory>
#include <mutex>

#include "fs/local/border.h"

namespace kvfs::fs {

class MixedListings {
 public:
  explicit MixedListings(Border* border)
      : border_(border), shared_(border->parts().shared), shadows_(border->parts().shadows) {}

  // As Vfs::ReadDirectory, with the numbers of the respective store.
  Task<Errno> ReadLocal(Ino ino, uint64_t handle, uint64_t cookie, bool with_attrs, DirSink sink);
  Task<Errno> ReadShared(Ino ino, uint64_t handle, uint64_t cookie, bool with_attrs, DirSink sink);

 private:
  struct LocalNames;
  // A listing takes many calls, which need not have a handle in common. So the names of the latest
  // directories are kept until the local store changes.
  Task<FsResult<std::shared_ptr<const LocalNames>>> NamesOf(Ino ino);

  Border* const border_;
  Vfs* const shared_;
  const ShadowStore* const shadows_;
  std::mutex mutex_;  // guards the next
  std::map<Ino, std::shared_ptr<const LocalNames>> recent_;
};

}  // namespace kvfs::fs
