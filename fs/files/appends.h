// Buffered appends of a mount that shares its store.
//
// An O_APPEND write gets a provisional offset: the end of the file as this mount knows it. The
// offset becomes final when the write is committed, because a commit asserts the version of the
// file. Whenever the mount learns of another version, it moves the appended bytes to the new end.
#pragma once

#include "fs/files/file_state.h"

namespace kvfs::fs {

// Returns false if a write must start a new generation because it would make a positional write
// move with the appended bytes of `generation`, or leave a gap among these.
bool FitsGeneration(const Generation& generation, uint64_t offset, uint64_t size, bool append);

// Returns how many bytes the generation appends, or 0 if it also holds other writes.
uint64_t PurelyAppended(const Generation& generation, uint64_t file_size);

// Moves the buffered appends for `target` behind its content. The target is `state` itself or
// its conflict copy. Drops buffered bytes that an attempt with an unknown outcome has committed.
// REQUIRES: state->mutex and the publishing locks of both held, and no plan borrows the buffers.
void RebaseAppends(FileState* state, const FileState& target, uint32_t chunk_bytes);

}  // namespace kvfs::fs
