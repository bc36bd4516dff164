// An *echo* is a call that the daemon makes on its own mount, so that the kernel raises the call's
// inotify events. The mount only pretends to carry it out (doc/design/coherence.md).
#pragma once

#include <functional>
#include <string>
#include <vector>
#include "fs/model/entry_name.h"
#include "kvcore/base/task.h"

namespace kvfs::fs {

struct Echo {
  enum class Call : uint8_t { kCreate, kRemove, kRename, kModify, kWriteAndClose, kTouch, kStat };

  // What a name shows to the echo, in place of a stored inode's number.
  static constexpr Ino kAbsent = 0;
  static constexpr Ino kPhantom = UINT64_MAX;      // an invented inode
  static constexpr Ino kPresent = UINT64_MAX - 1;  // whatever has the name

  struct Name {
    EntryName entry;
    Ino shown = kAbsent;
    std::string directory_path{};
  };

  Call call = Call::kTouch;
  bool is_directory = false;
  std::vector<Name> names{};  // two for a rename, else one
  Ino created = 0;  // a directory that the kernel has already, and that kCreate attaches again

  // Awaited during each lookup of a name that is not kPresent, when its directory is locked. Fails
  // with EBUSY if hiding what the kernel has there would disturb a program. For a stored inode it
  // counts a lookup, and returns the attributes.
  std::function<Task<FsResult<Attr>>(size_t name)> show{};
};

class EchoSink {
 public:
  virtual ~EchoSink() = default;
  // Does not wait. Calls `done` exactly once.
  virtual void Raise(Echo echo, std::function<void(Errno)> done) = 0;
};

}  // namespace kvfs::fs
