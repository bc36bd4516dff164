// UnfinishedClones: removes the partial tree that a clone leaves when its daemon is killed. While a
// clone runs, an empty *marker* file in the data directory names its place, but no file name.
// Thread-safe; borrows its arguments.
#pragma once

#include <string>

#include "fs/mount/vfs.h"
#include "fs/names/namespace.h"

namespace kvfs::tools {

class UnfinishedClones {
 public:
  UnfinishedClones(client::Client* client, env::Env env, fs::Vfs* vfs,
                   const fs::VfsOptions& options, std::string data_directory);

  // Durably creates the marker for a clone to the path `to`, and returns its path. Returns "" if
  // the clone cannot leave anything.
  Task<Result<std::string>> Mark(Bytes from, Bytes to);
  // Removes what the markers name, and then the markers. No clone may be running.
  Task<Status> RemoveLeftovers();

 private:
  Task<fs::Errno> RemoveCopies(fs::InodeRef directory, Bytes stem);

  env::FileSystem* const files_;
  fs::Vfs* const vfs_;
  const std::string data_directory_;
  fs::Namespace names_;
};

}  // namespace kvfs::tools
