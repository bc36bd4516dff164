// HeldDirectory: while one lives, the paths below a directory keep leading there in this process,
// also if a directory above it is renamed. A store would otherwise fail to write its next file.
// Thread-safe.
#pragma once

#include <string>

#include "kvcore/env/posix/unique_fd.h"

namespace kvfs::env::posix {

class HeldDirectory {
 public:
  // `fd` is a descriptor of the directory at `path`.
  HeldDirectory(std::string path, UniqueFd fd);
  ~HeldDirectory();
  HeldDirectory(const HeldDirectory&) = delete;
  HeldDirectory& operator=(const HeldDirectory&) = delete;

  // Returns `path`, or what leads there now if it lies in a held directory that has moved.
  static std::string Follow(const std::string& path);
  // Returns where the held directory that was at `path` is now, as a path that other processes can
  // use too. Returns `path` if none has moved from there.
  static std::string Locate(const std::string& path);

 private:
  bool HasMoved() const;

  const std::string path_;
  const UniqueFd fd_;
};

}  // namespace kvfs::env::posix
