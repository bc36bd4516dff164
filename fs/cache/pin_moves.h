// How pins follow renames and saves (doc/design/local-first.md). Pure functions.
#pragma once

#include <vector>

#include "fs/cache/pins.pb.h"
#include "fs/model/types.h"

namespace kvfs::fs {

// Says what a name leads to now.
struct NameChange {
  Ino parent = 0;
  Bytes name;
  InodeRef inode;  // zero if the name was removed
};

// Whether the two have the same inode or the same name.
bool IsSamePin(const pb::Pin& a, const pb::Pin& b);
// Gives each pin without a family one of its own.
void AssignFamilies(pb::Pins* pins);
// Applies changes that happened at once. A pin takes the inode that gets its name. An inode that
// moves gets a pin at its new name, and the old name keeps its own, because a rename cannot be told
// from the first step of a save.
void FollowNames(const std::vector<NameChange>& names, pb::Pins* pins);
// Removes the pins that have followed a file into the trash.
void RemoveTrashedPins(pb::Pins* pins);
// Removes the pins that are the same as one of `removed`, and those that ListedPins() hid for them.
void RemovePins(const std::vector<pb::Pin>& removed, pb::Pins* pins);
// Returns the pins to show to the user: a vacant one only if it is the latest of a vacant family.
std::vector<pb::Pin> ListedPins(const pb::Pins& pins);

}  // namespace kvfs::fs
