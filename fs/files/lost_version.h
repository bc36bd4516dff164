// What becomes of open files when their version loses a conflict.
//
// Their handles must not mix it with the winner. Reads fail with ESTALE, because the kernel keeps
// one set of pages for the inode. Writes go on in the version's conflict copy.
#pragma once

#include "fs/files/file_state.h"

namespace kvfs::fs {

// Whether `next` is the outcome of a conflict that the version `own` has lost. Pure.
bool HasLost(const pb::Inode& own, const pb::Inode& next, bool has_same_bytes);

// Returns the rule for the writers of `file`, given the one for its place. Pure.
WriterRule RuleForRecord(WriterRule of_place, const pb::Inode& file);

// Ties the handles and buffered writes to the present version, which the winner is about to
// replace. REQUIRES: state->mutex and state->publishing held.
void DetachLoser(client::HybridTime now, bool takes_writes, FileState* state);

// Does that if the handles' version has lost to `next`, or if `rule` keeps buffered writes off
// another machine's bytes. It has the same requirements.
void NoteNextVersion(client::HybridTime now, const pb::Inode& next, bool has_same_bytes,
                     WriterRule rule, FileState* state);

}  // namespace kvfs::fs
