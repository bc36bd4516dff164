#include "kvcore/chunks/replica/chunk_difference.h"

#include <algorithm>

namespace kvfs::replication {
namespace {

constexpr size_t kMaxDifferingBytes = 64 * ChunkBase::kBlockBytes;

bool IsChangedAt(uint64_t changed_blocks, size_t offset) {
  return (changed_blocks >> (offset / ChunkBase::kBlockBytes) & 1) != 0;
}

}  // namespace

std::optional<pb::ChunkDifference> MakeDifference(ByteView data, const ChunkBase& base) {
  if (data.size() > kMaxDifferingBytes) {
    return std::nullopt;
  }
  pb::ChunkDifference difference;
  difference.set_base(Bytes(AsBytes(base.id)));
  difference.set_size(static_cast<uint32_t>(data.size()));
  difference.set_changed_blocks(base.changed_blocks);
  for (size_t offset = 0; offset < data.size(); offset += ChunkBase::kBlockBytes) {
    if (IsChangedAt(base.changed_blocks, offset)) {
      difference.mutable_blocks()->append(data.substr(offset, ChunkBase::kBlockBytes));
    }
  }
  return difference.blocks().size() <= data.size() / 2 ? std::optional(std::move(difference))
                                                       : std::nullopt;
}

std::optional<Bytes> ApplyDifference(Bytes base, const pb::ChunkDifference& difference) {
  if (difference.size() > kMaxDifferingBytes) {
    return std::nullopt;
  }
  base.resize(difference.size());
  ByteView blocks = difference.blocks();
  for (size_t offset = 0; offset < base.size(); offset += ChunkBase::kBlockBytes) {
    const size_t length = IsChangedAt(difference.changed_blocks(), offset)
                              ? std::min(ChunkBase::kBlockBytes, base.size() - offset)
                              : 0;
    if (blocks.size() < length) {
      return std::nullopt;
    }
    blocks.remove_prefix(blocks.copy(base.data() + offset, length));
  }
  return blocks.empty() ? std::optional(std::move(base)) : std::nullopt;
}

}  // namespace kvfs::replication
