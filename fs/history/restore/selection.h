// Selection: the paths to which an undo confines a rewind. Pure.
#pragma once

#include <flat_set>
#include <set>

#include "fs/history/moments/moments.pb.h"
#include "kvcore/base/bytes.h"

namespace kvfs::fs::history {

class Selection {
 public:
  explicit Selection(const pb::UndoPlan& plan);

  bool Has(const Bytes& path) const { return paths_.contains(path); }
  bool IsContested(const Bytes& path) const { return contested_.contains(path); }
  bool WasMoved(const Bytes& path) const { return moved_.contains(path); }

  // Returns the names in a directory that are selected, or lead to a path that is. The root is
  // empty.
  std::set<Bytes> NamesIn(const Bytes& directory) const;
  // The same for the paths from which a directory was moved away.
  std::set<Bytes> MovedNamesIn(const Bytes& directory) const;

 private:
  std::flat_set<Bytes> paths_;
  std::flat_set<Bytes> moved_;
  std::flat_set<Bytes> contested_;
};

}  // namespace kvfs::fs::history
