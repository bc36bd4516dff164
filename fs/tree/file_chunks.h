// Which chunks the facts of a file name. Pure.
#pragma once

#include <vector>

#include "fs/tree/facts.h"

namespace kvfs::fs::derive {

// Appends the chunks that a content lists itself: its data chunks, or the root of their tree.
void AddTopChunks(InodeRef file, const pb::Inode& content, std::vector<client::ChunkDrop>* chunks);
// Returns the chunks that a node of a content tree names.
std::vector<client::ChunkDrop> ChunksBelow(const client::ChunkDrop& node, ByteView bytes);

// Whether the puts and drops of a record say all that this change does to the file's references.
// That is so for the usual write, which replaces one content that this machine still has.
bool IsPlainWrite(const pb::FactChange& change, const InodeFacts& file);

}  // namespace kvfs::fs::derive
