// A *draft* is a content that only its writer's machine shows. Only stores of 0.5 have any, until
// their writers mount them again (doc/formats/journal.md).
#pragma once

#include "fs/tree/record_draft.h"

namespace kvfs::fs::derive {

// Lets all machines show the draft of the node `writer`, if it has one. That is another node than
// this one if its mount works through this member.
void FinishDraft(Node* file, uint64_t writer, RecordDraft* record);

}  // namespace kvfs::fs::derive
