// Retraction: takes back a record that only repeats another one.
//
// A store that was copied during a burst seals those commits again. If the original has sealed them
// too, the second record is concurrent with all that followed, and would bring back what was
// deleted, renamed or replaced since. No content is removed, since later work may need it.
#pragma once

#include "fs/tree/record_draft.h"

namespace kvfs::fs::derive {

// Takes the effect out of the values that `repeat` has written, as far as they still stand.
// `changes` are its facts. The tree must have the record that it repeats.
void Retract(const pb::FactChanges& changes, const pb::Stamp& repeat, RecordDraft* draft);

}  // namespace kvfs::fs::derive
