// Decides between the claims to the names of one slot.
//
// A *slot* is a set of names that can influence each other: a name, its conflict names, its
// numbered versions in the trash, and the files that SQLite and LMDB keep beside it. No other claim
// of the directory matters to them, so a change is derived by deciding its slots again. Pure.
#pragma once

#include <vector>

#include "fs/tree/inode_view.h"
#include "kvcore/base/hash.h"

namespace kvfs::fs::derive {

using Slot = uint32_t;

Slot SlotOf(const SipHashKey& key, ByteView name);

// Where the contest takes place.
struct Arena {
  Ino directory = 0;
  Slot slot = 0;
  Ino project = 0;
  bool is_in_trash = false;
};

struct Rival {
  const pb::Claim* claim = nullptr;
  const Subject* subject = nullptr;
  bool has_quota = false;
};

struct Verdict {
  std::vector<pb::Outcome> outcomes;  // parallel to the rivals
  std::vector<pb::ConflictNote> conflicts;
  std::vector<pb::ConflictNote> logs;  // each log with the versions that have lines for it
};

// The order of the rivals does not matter.
Verdict Contest(const Arena& arena, const std::vector<Rival>& rivals);

// Adds a version to a note, and keeps the note's times up to date.
void AddToNote(const VersionStamp& stamp, const Subject& subject, const pb::Outcome& outcome,
               pb::ConflictNote* note);

}  // namespace kvfs::fs::derive
