#include "fs/cache/pin_moves.h"

#include <algorithm>
#include <functional>
#include <map>
#include <set>
#include <tuple>

#include "fs/model/own_names.h"

namespace kvfs::fs {
namespace {

using PinTest = std::function<bool(const pb::Pin&)>;

void ErasePinsIf(pb::Pins* pins, const PinTest& test) {
  auto* const all = pins->mutable_pins();
  all->erase(std::remove_if(all->begin(), all->end(), test), all->end());
}

std::set<uint64_t> FamiliesWith(const pb::Pins& pins, const PinTest& test) {
  std::set<uint64_t> families;
  for (const pb::Pin& pin : pins.pins()) {
    if (test(pin)) {
      families.insert(pin.family());
    }
  }
  return families;
}

bool IsOccupied(const pb::Pin& pin) { return !pin.is_vacant(); }

void SetPinInode(pb::Pin* pin, InodeRef inode) {
  pin->set_ino(inode.ino);
  pin->set_home(inode.home);
}

// Whether `pin` is where editors and logrotate put the old version of `saved`: NAME~, NAME.bak.
bool IsBackupOf(const pb::Pin& pin, const pb::Pin& saved) {
  return pin.family() == saved.family() && pin.parent() == saved.parent() &&
         (pin.name().starts_with(saved.name() + '~') || pin.name().starts_with(saved.name() + '.'));
}

// Leaves of each family the latest pin of each name, and only the latest few that are vacant.
void PruneFamilies(pb::Pins* pins) {
  constexpr int kMaxVacant = 4;
  std::set<std::tuple<uint64_t, Ino, Bytes>> seen;
  std::map<uint64_t, int> vacant;
  std::vector<pb::Pin> left;
  for (auto pin = pins->pins().rbegin(); pin != pins->pins().rend(); ++pin) {
    if (seen.emplace(pin->family(), pin->parent(), pin->name()).second &&
        (IsOccupied(*pin) || ++vacant[pin->family()] <= kMaxVacant)) {
      left.push_back(*pin);
    }
  }
  pins->mutable_pins()->Assign(left.rbegin(), left.rend());
}

}  // namespace

bool IsSamePin(const pb::Pin& a, const pb::Pin& b) {
  return (a.ino() != 0 && a.ino() == b.ino()) || (a.parent() == b.parent() && a.name() == b.name());
}

void AssignFamilies(pb::Pins* pins) {
  uint64_t last = 0;
  for (const pb::Pin& pin : pins->pins()) {
    last = std::max(last, pin.family());
  }
  for (pb::Pin& pin : *pins->mutable_pins()) {
    pin.set_family(pin.family() != 0 ? pin.family() : ++last);
  }
}

void FollowNames(const std::vector<NameChange>& names, pb::Pins* pins) {
  std::map<std::pair<Ino, ByteView>, InodeRef> holders;
  std::map<Ino, const NameChange*> arrivals;
  for (const NameChange& change : names) {
    holders[{change.parent, change.name}] = change.inode;
    arrivals[change.inode.ino] = &change;
  }
  std::set<std::pair<uint64_t, Ino>> members;  // family and inode
  for (const pb::Pin& pin : pins->pins()) {
    members.emplace(pin.family(), pin.ino());
  }
  std::vector<pb::Pin> unchanged;
  std::vector<pb::Pin> changed;
  std::vector<pb::Pin> saved;  // whose names have gone to a new inode
  for (const pb::Pin& before : pins->pins()) {
    pb::Pin pin = before;
    if (const auto holder = holders.find({pin.parent(), pin.name()}); holder != holders.end()) {
      pin.set_is_vacant(holder->second.ino == 0);
      if (IsOccupied(pin)) {
        SetPinInode(&pin, holder->second);
      }
    }
    if (!members.contains({pin.family(), pin.ino()})) {
      saved.push_back(pin);
    }
    const auto arrival = before.ino() == 0 ? arrivals.end() : arrivals.find(before.ino());
    const bool has_moved =
        arrival != arrivals.end() && (pin.is_vacant() || pin.ino() != before.ino());
    if (has_moved && pin.is_vacant()) {
      SetPinInode(&pin, {});
    }
    const bool is_same = pin.ino() == before.ino() && pin.is_vacant() == before.is_vacant();
    (is_same ? unchanged : changed).push_back(std::move(pin));
    if (has_moved) {
      pb::Pin& moved = changed.emplace_back(before);
      moved.set_parent(arrival->second->parent);
      moved.set_name(arrival->second->name);
      moved.set_is_vacant(false);
      moved.set_directory(moved.parent() == before.parent() ? before.directory() : "");
    }
  }
  pins->mutable_pins()->Assign(unchanged.begin(), unchanged.end());
  pins->mutable_pins()->Add(changed.begin(), changed.end());
  for (const pb::Pin& one : saved) {
    ErasePinsIf(pins, [&](const pb::Pin& pin) { return IsBackupOf(pin, one); });
  }
  PruneFamilies(pins);
}

void RemoveTrashedPins(pb::Pins* pins) {
  const Bytes trash = "/" + Bytes(kTrashName) + "/";
  const auto is_trashed = [&](const pb::Pin& pin) { return pin.directory().starts_with(trash); };
  const std::set<uint64_t> outside = FamiliesWith(*pins, std::not_fn(is_trashed));
  ErasePinsIf(
      pins, [&](const pb::Pin& pin) { return is_trashed(pin) && outside.contains(pin.family()); });
}

void RemovePins(const std::vector<pb::Pin>& removed, pb::Pins* pins) {
  const auto is_removed = [&](const pb::Pin& pin) {
    return std::ranges::any_of(removed, std::bind_front(IsSamePin, std::cref(pin)));
  };
  const std::set<uint64_t> affected = FamiliesWith(*pins, is_removed);
  // The name under which a file was pinned still stands for it after a rename.
  const std::set<uint64_t> by_old_name =
      FamiliesWith(*pins, [&](const pb::Pin& pin) { return pin.ino() == 0 && is_removed(pin); });
  const std::set<uint64_t> remaining =
      FamiliesWith(*pins, [&](const pb::Pin& pin) { return IsOccupied(pin) && !is_removed(pin); });
  ErasePinsIf(pins, [&](const pb::Pin& pin) {
    return is_removed(pin) || by_old_name.contains(pin.family()) ||
           (affected.contains(pin.family()) && !remaining.contains(pin.family()));
  });
}

std::vector<pb::Pin> ListedPins(const pb::Pins& pins) {
  std::set<uint64_t> shown = FamiliesWith(pins, IsOccupied);
  std::set<std::pair<Ino, ByteView>> names;
  std::vector<pb::Pin> listed;
  for (auto pin = pins.pins().rbegin(); pin != pins.pins().rend(); ++pin) {
    if ((IsOccupied(*pin) || shown.insert(pin->family()).second) &&
        names.emplace(pin->parent(), pin->name()).second) {
      listed.push_back(*pin);
    }
  }
  std::ranges::stable_sort(listed, {}, &pb::Pin::family);
  return listed;
}

}  // namespace kvfs::fs
