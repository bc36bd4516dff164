// Patch: some bytes of a file that lie over its chunks, all in one value beside its record. What an
// overlay is to a lone mount, for mounts that share a store (doc/design/content.md). Pure.
#pragma once

#include <cstdint>
#include <vector>

#include "kvcore/base/bytes.h"
#include "kvcore/base/status.h"

namespace kvfs::fs {

struct PatchRun {
  uint64_t offset = 0;  // in the file
  ByteView bytes;       // not empty

  uint64_t end() const { return offset + bytes.size(); }
};

// REQUIRES: it lies behind those that are there, and in one chunk.
void AppendRun(const PatchRun& run, Bytes* patch);
// The runs, ascending; they point into `patch`. kCorruption: they are not as AppendRun wants them,
// or not within `file_bytes`.
Result<std::vector<PatchRun>> ParsePatch(ByteView patch, uint64_t file_bytes, uint32_t chunk_bytes);
// What a record knows it by; never 0.
uint64_t PatchId(ByteView patch);

}  // namespace kvfs::fs
