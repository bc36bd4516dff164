// SizeChecks: the checks of the kernel's file sizes that short reads are waiting for
// (doc/design/coherence.md).
//
// An attempt stats the file through the mount. A thread whose reply changes the kernel's size goes
// on to drop the file's pages, and so blocks behind the waiting read. Only a later attempt can
// report the result, so each new size that is sent to the kernel starts another.
//
// Owned by the KernelView; borrows the attributes. Thread-safe.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <mutex>
#include <optional>

#include "fs/model/types.h"
#include "fs/mount/coherence/kernel_attributes.h"

namespace kvfs::fs {

class SizeChecks {
  struct Check {
    std::function<void()> start_attempt;
    int attempts = 1;
    std::optional<uint64_t> last_sent{};
    uint64_t max_size = 0;  // of all that the kernel may have taken since the check began
  };

 public:
  using Handle = std::multimap<Ino, Check>::iterator;

  explicit SizeChecks(KernelAttributes* attributes) : attributes_(attributes) {}

  // Starts the first attempt. `start_attempt` must neither wait nor call this class.
  Handle Begin(Ino ino, std::function<void()> start_attempt);
  // Ends a check. If an attempt has verified the size, lowers KernelAttributes::MaxSize().
  void End(Handle check, bool is_verified);

  // Records a size in a reply. Call these two before KernelAttributes learns of the size, so that
  // End() cannot undo that.
  void NoteSent(Ino ino, uint64_t size);
  // Records that the kernel raises its size without a reply's attributes, as after a write.
  void NoteRaised(Ino ino, uint64_t size);

 private:
  KernelAttributes* const attributes_;
  std::mutex mutex_;  // guards checks_
  std::multimap<Ino, Check> checks_;
};

}  // namespace kvfs::fs
