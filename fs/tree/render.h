// Turns views and outcomes into the items of doc/formats/filesystem.md. Pure.
#pragma once

#include <map>
#include <vector>

#include "fs/tree/contest.h"

namespace kvfs::fs::derive {

using ItemName = std::pair<Bytes, Bytes>;  // pk and ck
using Items = std::map<ItemName, Bytes>;

ItemName ItemOf(Ino home, Bytes ck);
ItemName NoteItem(Bytes ck);

inline bool IsShown(const pb::Seat& seat) { return !seat.outcome().name().empty(); }
// Whether the seat is one of the names of its file.
inline bool IsName(const pb::Seat& seat) {
  return IsShown(seat) && seat.claim().kind() != pb::Claim::COPY;
}

// Adds the entries and notes of a slot.
void RenderSlot(const SipHashKey& key, const std::vector<Rival>& rivals, const Verdict& verdict,
                Items* items);

// Adds a file with its copies. `names` counts the seats that are its names. `seats` may leave out
// some of those, if there are more than two; it never leaves out the first link's.
void RenderFile(const InodeFacts& facts, const InodeView& view, std::vector<const pb::Seat*> seats,
                uint64_t names, Items* items);

struct Member {
  const InodeFacts* facts = nullptr;
  const InodeView* view = nullptr;
};
struct DirectoryParts {
  Member self;
  const pb::Seat* seat = nullptr;  // null for the root, and while it is not shown
  uint32_t choice = 0;             // which of its places the seat has
  std::vector<Member> members;     // whose entries it lists, ascending; none unless it is shown
  uint64_t subdirectories = 0;
};
// Adds a directory, or its tombstone. The usage of its quota is left to RenderQuota.
void RenderDirectory(const DirectoryParts& parts, Items* items);
Bytes RenderQuota(pb::Quota limits, int64_t used_bytes, int64_t used_files);

// What an item counts towards.
struct Tally {
  Ino parent = 0;   // of an entry that leads to a directory
  Ino project = 0;  // of a record that has a name
  int64_t bytes = 0;

  bool operator==(const Tally&) const = default;
};
Tally TallyOf(const ItemName& name, ByteView value);

}  // namespace kvfs::fs::derive
