// How a commit begins, continues and finishes a draft: a content that only its writer's machine
// shows (doc/design/content.md).
#pragma once

#include "fs/model/writers.h"
#include "fs/tree/record_draft.h"

namespace kvfs::fs::derive {

// Returns whether the content that a commit writes over the shown one is a draft. `stage` is what
// the commit says of this machine's writer, if anything.
bool WritesDraft(Node* file, std::optional<writers::Stage> stage, RecordDraft* record);
// Keeps the shown content for the other machines. Returns false if that is a draft already, which
// the next one simply replaces.
bool KeepAsFormer(Node* file, RecordDraft* record);
// Lets all machines show the draft of the node `writer`, if it has one. That is another node than
// this one if its mount has lost its tree meanwhile, and works through this member.
void FinishDraft(Node* file, uint64_t writer, RecordDraft* record);

}  // namespace kvfs::fs::derive
