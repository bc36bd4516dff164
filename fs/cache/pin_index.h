// PinIndex: one state of the pins, arranged for lookups. Immutable.
#pragma once

#include <map>
#include <set>
#include <vector>

#include "fs/cache/pin_moves.h"

namespace kvfs::fs {

class PinIndex {
 public:
  explicit PinIndex(pb::Pins pins);

  const pb::Pins& pins() const { return pins_; }
  bool empty() const { return names_.empty(); }
  bool HasInode(Ino ino) const { return inodes_.contains(ino); }
  bool HasName(Ino parent, const Bytes& name) const { return names_.contains({parent, name}); }
  // Whether FollowNames() could change a pin.
  bool IsConcernedBy(const std::vector<NameChange>& names) const;
  // Returns the vacant pins of this name that know their directory's path.
  std::vector<const pb::Pin*> VacantPinsNamed(const Bytes& name) const;

 private:
  const pb::Pins pins_;
  std::set<Ino> inodes_;
  std::set<std::pair<Ino, Bytes>> names_;
  std::multimap<Bytes, int> vacant_;  // indexes into pins_, by name
};

}  // namespace kvfs::fs
