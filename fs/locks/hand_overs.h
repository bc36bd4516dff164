// HandOvers: tells whether a local-first mount must catch up with the other machines after it has
// taken a lock. It must only if another mount may have held that lock since it last did, so a file
// that one machine uses never waits for a transfer. Pure.
#pragma once

#include <cstdint>
#include <map>
#include "fs/model/keys.h"

namespace kvfs::fs {

class HandOvers {
 public:
  // Notes that another mount has used the locks of the file, or of any file.
  void NoteUse(Ino ino) {
    constexpr size_t kMaxFiles = 4096;
    uses_[ino] = ++clock_;
    if (uses_.size() > kMaxFiles) {
      NoteAnyUse();
    }
  }
  void NoteAnyUse() {
    uses_.clear();
    any_use_ = ++clock_;
  }

  // Read `clock()` before catching up, and pass it afterwards.
  uint64_t clock() const { return clock_; }
  void NoteCaughtUp(uint64_t began) {
    std::erase_if(uses_, [began](const auto& use) { return use.second <= began; });
    any_use_ = any_use_ <= began ? 0 : any_use_;
  }
  // Notes that all has arrived that the machines had when they connected. They may have granted
  // any lock while they were apart.
  void NoteArrived(uint64_t connectivity) { arrived_in_ = connectivity; }

  bool MustCatchUp(Ino ino, uint64_t connectivity) const {
    return connectivity == 0 || connectivity != arrived_in_ || any_use_ != 0 || uses_.contains(ino);
  }

 private:
  uint64_t clock_ = 0;
  std::map<Ino, uint64_t> uses_;
  uint64_t any_use_ = 0;
  uint64_t arrived_in_ = 0;
};

}  // namespace kvfs::fs
