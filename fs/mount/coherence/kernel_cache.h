// KernelCache: what the kernel remembers of a mount, as seen by who knows that it is old. fs/fuse
// implements it. Thread-safe. No call waits. Those that the kernel can block are carried out some
// time later. A quorum mount drops them if there are too many, and relies on its short time-outs.
#pragma once

#include <functional>
#include <span>
#include <string>
#include <vector>

#include "fs/model/types.h"

namespace kvfs::fs {

class KernelCache {
 public:
  virtual ~KernelCache() = default;

  // And the directory's listing, if the kernel keeps listings.
  virtual void ForgetName(Ino directory, Bytes name) = 0;
  // Calls `done` as ForgetPages does, once the earlier calls of ForgetName, and of ForgetPages
  // without a callback, have taken effect. Returns false instead if they all have already.
  virtual bool AfterQueued(const std::function<void()>& /*done*/) { return false; }
  // Takes effect before it returns.
  virtual void ForgetAttributes(Ino ino) = 0;
  // And the attributes. `done` (may be empty) is called by some thread once the kernel has none of
  // the old pages, or is not served any more; never inside this call.
  virtual void ForgetPages(Ino ino, std::function<void()> done) = 0;
  // Makes the kernel evict those of the inodes that nothing uses. Returns false if it cannot.
  virtual bool Prune(std::span<const Ino> /*inodes*/) { return false; }
  // Raises the kernel's cached size of the file to `size` (> 0), which mmap, sendfile and
  // copy_file_range use even when the attributes are invalid. Calls `done` as ForgetPages does,
  // with false if this kernel needs StatFile instead.
  virtual void GrowFile(Ino ino, uint64_t size, std::function<void(bool)> done) = 0;
  // Makes the kernel ask for the attributes of the file at `path`; otherwise like ResolvePath.
  virtual void StatFile(std::string path, std::function<void()> done) = 0;
  // Makes the kernel ask for the attributes of the file, at the first of `paths` that leads to it.
  // Calls `done` as ForgetPages does, with true once the cached size is no larger than the answer.
  // Waits for no other notification. Returns false instead if it cannot try.
  virtual bool VerifySize(Ino /*ino*/, const std::vector<std::string>& /*paths*/,
                          const std::function<void(bool)>& /*done*/) {
    return false;
  }
  // Makes the kernel resolve a directory's path ("/a/b", from the root of the mount), which moves
  // the directory there in its cache. Calls `done` as ForgetPages does, with false if the path led
  // the kernel elsewhere or nowhere, so that a later attempt may succeed. EACCES gives true.
  virtual void ResolvePath(std::string path, Ino directory, std::function<void(bool)> done) = 0;
  // Makes what the kernel holds of directory `a` stand for `b` from now on, and the reverse. All
  // calls and requests then name them so. Returns false if it cannot.
  virtual bool SwapDirectories(Ino /*a*/, Ino /*b*/) { return false; }
};

}  // namespace kvfs::fs
