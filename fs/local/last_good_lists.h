// LastGoodLists: the last version of each ignore list that had no error. The local store keeps it,
// so that spoiling a list shares nothing, also after a restart. Borrows the store. One caller at a
// time, who must not hold the store's lock.
#pragma once

#include <set>

#include "fs/local/shadow_store.h"
#include "fs/model/entry_name.h"

namespace kvfs::fs {

class LastGoodLists {
 public:
  explicit LastGoodLists(ShadowStore* store) : store_(store) {}

  // Follows the start of the store.
  Task<Errno> Start();
  // Those below the root that have a saved list.
  const std::set<Ino>& directories() const { return directories_; }

  // An empty text stands for none.
  Task<FsResult<Bytes>> Load(EntryName list);
  Task<Errno> Save(EntryName list, Bytes text);

 private:
  // Returns the directory of the local store that has the text as an extended attribute.
  Task<FsResult<HeldNode>> FindRecord(Ino directory);

  ShadowStore* const store_;
  std::set<Ino> directories_;
};

}  // namespace kvfs::fs
