// Validates stored journal entries, for checks of the whole store.
#pragma once

#include "kvcore/journal/log/record.h"

namespace kvfs::journal {

// Returns kCorruption unless `value` is well-formed for `key`, which is in the journal's key space.
Status CheckEntry(ByteView key, ByteView value);

// Fails with kCorruption.
Result<pb::PendingDrop> ParseDrop(ByteView stored);

}  // namespace kvfs::journal
