// ChangeBatch: change sets that touch different items, joined into one commit. Not thread-safe.
#pragma once

#include <set>
#include "fs/model/change_set.h"

namespace kvfs::fs {

class ChangeBatch {
 public:
  static constexpr size_t kMaxKeys = 32;

  // Takes the changes unless they depend on earlier ones or do not fit. The first always fit.
  bool Add(const ChangeSet& changes);
  // Commits all or nothing, once.
  Task<Errno> Commit(client::Client* client) { return joined_.Commit(client); }

 private:
  // What a change set touches. An item is named by its pk and ck.
  struct Footprint {
    std::set<std::pair<Bytes, Bytes>> checked;
    std::set<std::pair<Bytes, Bytes>> written;
    std::set<std::pair<Bytes, Bytes>> touched;  // directory times and plain jobs, which may repeat
    std::set<Bytes> pks;
    size_t bytes = 0;
    bool is_exclusive = false;
  };
  static Footprint FootprintOf(const ChangeSet& changes);
  bool Fits(const ChangeSet& changes, const Footprint& added) const;

  ChangeSet joined_;
  Footprint footprint_;
};

}  // namespace kvfs::fs
