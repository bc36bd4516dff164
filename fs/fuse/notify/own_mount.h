// Lets the daemon open files of its own mount.
#pragma once

#include <functional>
#include <string>

#include "fs/model/errno.h"

namespace kvfs::fs {

// Opens `path` ("/a/b") below the mountpoint with `flags`, calls `use` with the descriptor and
// closes it. Follows neither symbolic links nor other mounts. Returns the error of the open.
//
// Blocks, so it must not be called while serving a request. `use` runs on a thread on which no
// other descriptor of the process is valid.
Errno WithOwnFile(const std::string& mountpoint, const std::string& path, int flags,
                  const std::function<void(int)>& use);
// For `use` to call: the same for a path below a directory that it has open.
Errno UseBeneath(int root, const std::string& path, int flags, const std::function<void(int)>& use);

}  // namespace kvfs::fs
