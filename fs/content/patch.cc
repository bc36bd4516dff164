#include "fs/content/patch.h"

#include "kvcore/base/coding.h"
#include "kvcore/base/hash.h"

namespace kvfs::fs {

void AppendRun(const PatchRun& run, Bytes* patch) {
  PutVarint64(patch, run.offset);
  PutLengthPrefixed(patch, run.bytes);
}

Result<std::vector<PatchRun>> ParsePatch(ByteView patch, uint64_t file_bytes,
                                         uint32_t chunk_bytes) {
  std::vector<PatchRun> runs;
  for (uint64_t end = 0; !patch.empty(); end = runs.back().end()) {
    PatchRun& run = runs.emplace_back();
    if (!GetVarint64(&patch, &run.offset) || !GetLengthPrefixed(&patch, &run.bytes) ||
        run.offset < end || run.end() <= run.offset || run.end() > file_bytes ||
        run.offset / chunk_bytes != (run.end() - 1) / chunk_bytes) {
      return Status::Corruption("malformed file patch");
    }
  }
  return runs;
}

uint64_t PatchId(ByteView patch) { return DecodeFixed64(AsBytes(Sha256(patch)).data()) | 1; }

}  // namespace kvfs::fs
