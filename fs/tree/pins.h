// Makes an operation change only what it names.
//
// The facts of `rm f` alone would give the name to f's conflict copy, and those of removing the
// last file of a restored directory would remove that too. So the record also *pins* whatever else
// would move or vanish, and deletes the hidden files that would appear.
#pragma once

#include <set>
#include <vector>

#include "fs/tree/record_draft.h"

namespace kvfs::fs::derive {

// What an operation means to change.
struct Intent {
  struct Name {
    Node* node = nullptr;
    uint64_t link = 0;
    pb::Place place;
  };
  std::set<Ino> named;      // the inodes whose record or names it writes
  std::set<Ino> written;    // the files whose content it writes
  std::set<Ino> revived;    // the hidden files among those
  std::set<Ino> placed;     // the directories that it makes, moves or removes
  std::vector<Name> names;  // that it gives
};

// Keeps a seat where it is shown.
void PinSeat(Node* node, pb::Seat seat, RecordDraft* draft);
// Deletes a hidden claim, as unlinking it would.
void BurySeat(Node* file, pb::Seat seat, RecordDraft* draft);

// Adds the pins and deletions that the draft needs, and saves the notes of conflicts that it would
// change.
void ConfineTo(const Intent& intent, RecordDraft* draft);

}  // namespace kvfs::fs::derive
