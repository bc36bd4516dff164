// Turns a commit of items into the facts that make the tree show them.
#pragma once

#include "fs/tree/commit_items.h"
#include "fs/tree/record_draft.h"

namespace kvfs::fs::derive {

// A failure is reported by RecordDraft::Finish().
void Translate(const CommitItems& commit, RecordDraft* draft);

}  // namespace kvfs::fs::derive
