#include "fs/files/appends.h"

#include <algorithm>
#include <utility>

namespace kvfs::fs {
namespace {

// Moves the appended bytes to `file_end`, or behind the generation's positional writes.
void MoveAppended(Generation* generation, uint64_t file_end, uint32_t chunk_bytes) {
  const WriteBuffer& buffer = generation->buffer;
  const uint64_t from = *generation->appended_from;
  uint64_t to = file_end;
  buffer.ForEach(0, from,
                 [&](uint64_t offset, ByteView run) { to = std::max(to, offset + run.size()); });
  if (to == from) {
    return;
  }
  WriteBuffer moved(chunk_bytes);
  buffer.ForEach(0, from, [&](uint64_t offset, ByteView run) { moved.Write(offset, run); });
  buffer.ForEach(from, buffer.end(),
                 [&](uint64_t offset, ByteView run) { moved.Write(offset - from + to, run); });
  generation->buffer = std::move(moved);
  generation->appended_from = to;
}

}  // namespace

bool FitsGeneration(const Generation& generation, uint64_t offset, uint64_t size, bool append) {
  if (!generation.appended_from) {
    return true;
  }
  const uint64_t end = generation.buffer.end();
  return append ? offset == end : offset + size <= end;
}

uint64_t PurelyAppended(const Generation& generation, uint64_t file_size) {
  bool overwrites = generation.appended_from != file_size;
  generation.buffer.ForEach(0, file_size, [&](uint64_t, ByteView) { overwrites = true; });
  return overwrites ? 0 : generation.buffer.end() - file_size;
}

void RebaseAppends(FileState* state, const FileState& target, uint32_t chunk_bytes) {
  const auto& lineage = target.inode.record.lineage();
  uint64_t end = 0;
  for (const auto& generation : state->dirty) {
    if ((generation->lost != nullptr ? generation->lost->copy.get() : state) != &target) {
      continue;
    }
    if (generation->unconfirmed && std::ranges::contains(lineage, *generation->unconfirmed)) {
      generation->buffer = WriteBuffer(chunk_bytes);
      generation->appended_from.reset();
      generation->unconfirmed.reset();
    }
    if (generation->appended_from) {
      MoveAppended(generation.get(), std::max(target.content->size, end), chunk_bytes);
    }
    end = std::max(end, generation->buffer.end());
  }
  if (&target == state) {
    state->dirty_end = end;
  }
}

}  // namespace kvfs::fs
