// The processes that use files. They are found by device and inode, so also in containers, as far
// as this user may inspect them. No filesystem is asked anything, so none can make the search hang.
#pragma once

#include <sys/types.h>

#include <string>
#include <vector>

#include "tools/common/os/mounts.h"

namespace kvfs::tools {

struct Holder {
  pid_t pid = 0;
  std::string command;
  std::string what;  // "working directory a", "file a/b", "mapped file a/b", "bind mount of a"
  bool is_working_directory = false;
};

// Returns the processes that use `path` or what lies below it, or have that mounted elsewhere. This
// walks the tree at `path`.
std::vector<Holder> FindHolders(const std::string& path);

enum class Namespaces { kAll, kOthers };
// Returns the processes that use the mount's filesystem.
std::vector<Holder> FindHolders(const MountEntry& mount, Namespaces searched);

}  // namespace kvfs::tools
