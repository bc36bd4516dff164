// Border: decides whether a name in a shared directory is shared or machine-local
// (doc/design/local-paths.md). Borrows its parts. Thread-safe.
#pragma once

#include "fs/vfs/local/ignore_file.h"
#include "fs/vfs/local/shadow_store.h"

namespace kvfs::fs {

class Border {
 public:
  struct Parts {
    Vfs* shared = nullptr;
    client::Client* client = nullptr;  // the shared store's
    Namespace* names = nullptr;        // on that client, so that a lookup tells the kernel nothing
    IgnoreFile* list = nullptr;
    ShadowStore* shadows = nullptr;
  };
  enum class Side : uint8_t { kNone, kShared, kLocal };
  struct Found {
    Side side = Side::kNone;
    bool is_directory = false;
    Ino ino = 0;  // in the store of its side
  };

  explicit Border(const Parts& parts) : parts_(parts) {}
  const Parts& parts() const { return parts_; }

  // `parent` is the kernel's number, and may be a local directory. A local name hides a shared one.
  Task<FsResult<Found>> Find(Ino parent, Bytes name);
  Task<FsResult<Found>> FindLocal(Ino parent, Bytes name);
  Task<FsResult<Found>> FindShared(Ino parent, Bytes name);
  // Whether a new name would be local.
  Task<FsResult<bool>> Matches(Ino parent, Bytes name, bool is_directory);
  // Returns the side of an existing name, and else that for a new one.
  Task<FsResult<Side>> SideFor(Ino parent, Bytes name, bool is_directory);
  // Returns the directory of the local store for new children of `parent`. For a shared one this
  // requires the store's lock.
  Task<FsResult<Ino>> PrepareParent(Ino parent);
  // The same, but makes nothing, and returns 0 if there is none.
  Ino LocalParent(Ino parent) const;

 private:
  const Parts parts_;
};

}  // namespace kvfs::fs
