#include "kvcore/journal/content/chunk_delta.h"

#include <bitset>
#include <cassert>
#include <cstring>
#include "kvcore/base/hash.h"
#include "kvcore/chunks/replica/chunk_home.h"
#include "kvcore/model/wire_compression.h"

namespace kvfs::journal {
namespace {

constexpr int kMaxBases = 3;
constexpr size_t kLargestChunkBytes = 256U << 10;
constexpr size_t kSamples = 8;
constexpr size_t kSampleBytes = 64;

// Returns which of some evenly spread pieces of `data` occur in `base`. That is much cheaper than
// compressing, and most candidates are unrelated.
std::bitset<kSamples> SharedSamples(ByteView data, ByteView base) {
  assert(data.size() >= kSampleBytes);
  std::bitset<kSamples> shared;
  for (size_t i = 0; i < kSamples; ++i) {
    const ByteView sample =
        data.substr((data.size() - kSampleBytes) * i / (kSamples - 1), kSampleBytes);
    shared[i] = memmem(base.data(), base.size(), sample.data(), sample.size()) != nullptr;
  }
  return shared;
}

}  // namespace

bool EncodeDelta(const std::vector<replication::ChunkId>& candidates, const ChunkReader& read,
                 pb::ChunkData* chunk) {
  const Bytes& data = chunk->data();
  if (data.size() < kSamples * kSampleBytes) {
    return false;
  }
  std::bitset<kSamples> found;
  Bytes prefix;
  for (auto id = candidates.begin();
       id != candidates.end() && !found.all() && chunk->bases_size() < kMaxBases; ++id) {
    const Result<Bytes> base = read(*id);
    const auto more = base.ok() ? found | SharedSamples(data, *base) : found;
    if (more != found) {  // the peer must read each base, so each must add something
      found = more;
      prefix += *base;
      chunk->add_bases(Bytes(AsBytes(*id)));
    }
  }
  if (found.any()) {
    if (Bytes delta = replication::Compress(data, prefix); delta.size() < data.size() / 8 * 7) {
      chunk->set_data(std::move(delta));
      return true;
    }
  }
  chunk->clear_bases();
  return false;
}

std::optional<Bytes> DecodeDelta(const pb::ChunkData& chunk, const ChunkReader& read) {
  Bytes prefix;
  for (const Bytes& name : chunk.bases()) {
    const auto id = replication::ChunkIdOf(name);
    const Result<Bytes> base = id.ok() ? read(*id) : id.status();
    if (!base.ok() || chunk.bases_size() > kMaxBases) {
      return std::nullopt;
    }
    prefix += *base;
  }
  Result<Bytes> data = replication::Decompress(chunk.data(), kLargestChunkBytes, prefix);
  return data.ok() && AsBytes(Sha256(*data)) == chunk.id() ? std::optional(std::move(*data))
                                                           : std::nullopt;
}

}  // namespace kvfs::journal
