// MixedListings: reads the directories of a mount with machine-local names. Borrows its arguments.
// Thread-safe.
#pragma once

#include "fs/vfs/local/shadow_store.h"

namespace kvfs::fs {

class MixedListings {
 public:
  MixedListings(Vfs* shared, const ShadowStore* shadows) : shared_(shared), shadows_(shadows) {}

  // As Vfs::ReadDirectory, with the numbers of the respective store.
  Task<Errno> ReadLocal(Ino ino, uint64_t handle, uint64_t cookie, bool with_attrs, DirSink sink);
  Task<Errno> ReadShared(Ino ino, uint64_t handle, uint64_t cookie, bool with_attrs, DirSink sink);

 private:
  struct LocalNames;
  // Returns the next local entries of a shared directory.
  Task<FsResult<LocalNames>> NamesAfter(Ino ino, uint64_t cookie);

  Vfs* const shared_;
  const ShadowStore* const shadows_;
};

}  // namespace kvfs::fs
