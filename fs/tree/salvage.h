// Salvage: the facts of an inode that other machines have forgotten while this one used it.
//
// A deleted inode is forgotten once all members have the deletion. A store that is put back from a
// backup, or a machine whose removal is undone, can still rename it afterwards. Its record names no
// content, so the machine saves that before the tree loses it, and states it again in a new record.
#pragma once

#include "fs/tree/record_draft.h"

namespace kvfs::fs::derive {

// Returns what the inode and the directories above it show, as the changes that write it again.
pb::FactChanges SalvageOf(Node* node, Workspace* workspace, Deriver* deriver);

// Whether the changes forget an inode that has a name or entries here.
bool ForgetsInodeInUse(const pb::FactChanges::OfInode& changes, Workspace* workspace);

// Writes the salvage of each inode that was forgotten, unless it is that of a deleted file.
void Restate(const pb::FactChanges& salvage, RecordDraft* draft);

}  // namespace kvfs::fs::derive
