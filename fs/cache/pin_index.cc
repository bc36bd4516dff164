#include "fs/cache/pin_index.h"

#include <algorithm>

namespace kvfs::fs {

PinIndex::PinIndex(pb::Pins pins) : pins_(std::move(pins)) {
  for (int i = 0; i < pins_.pins_size(); ++i) {
    const pb::Pin& pin = pins_.pins(i);
    inodes_.insert(pin.ino());
    names_.emplace(pin.parent(), pin.name());
    if (pin.is_vacant() && !pin.directory().empty()) {
      vacant_.emplace(pin.name(), i);
    }
  }
  inodes_.erase(0);
}

bool PinIndex::IsConcernedBy(const std::vector<NameChange>& names) const {
  return std::ranges::any_of(names, [this](const NameChange& change) {
    return HasInode(change.inode.ino) || HasName(change.parent, change.name);
  });
}

std::vector<const pb::Pin*> PinIndex::VacantPinsNamed(const Bytes& name) const {
  std::vector<const pb::Pin*> found;
  for (auto [one, end] = vacant_.equal_range(name); one != end; ++one) {
    found.push_back(&pins_.pins(one->second));
  }
  return found;
}

}  // namespace kvfs::fs
