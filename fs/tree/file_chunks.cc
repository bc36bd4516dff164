#include "fs/tree/file_chunks.h"

#include <cstring>

namespace kvfs::fs::derive {
namespace {

constexpr size_t kNameBytes = sizeof(client::ChunkId);

void AddChunk(ByteView name, const client::ChunkRef& ref, std::vector<client::ChunkDrop>* chunks) {
  if (name.size() == kNameBytes && name.find_first_not_of('\0') != ByteView::npos) {  // else a hole
    client::ChunkDrop& chunk = chunks->emplace_back();
    std::memcpy(chunk.id.data(), name.data(), kNameBytes);
    chunk.ref = ref;
  }
}

}  // namespace

void AddTopChunks(InodeRef file, const pb::Inode& content, std::vector<client::ChunkDrop>* chunks) {
  const pb::Content& tree = content.content();
  client::ChunkRef ref{.home = file.home, .ino = file.ino};
  for (const Bytes& name : tree.chunks()) {
    AddChunk(name, ref, chunks);
    ++ref.position;
  }
  ref.level = static_cast<uint8_t>(tree.tree_depth());
  ref.position = 0;
  AddChunk(tree.tree_root(), ref, chunks);
}

std::vector<client::ChunkDrop> ChunksBelow(const client::ChunkDrop& node, ByteView bytes) {
  std::vector<client::ChunkDrop> chunks;
  client::ChunkRef ref = node.ref;
  --ref.level;
  ref.position *= kTreeFanOut;
  for (; !bytes.empty(); bytes.remove_prefix(std::min(bytes.size(), kNameBytes)), ++ref.position) {
    AddChunk(bytes.substr(0, kNameBytes), ref, &chunks);
  }
  return chunks;
}

bool IsPlainWrite(const pb::FactChange& change, const InodeFacts& file) {
  if (change.only_removes()) {
    return false;
  }
  if (change.replaces().empty()) {  // a conflict copy begins with the chunks of its original
    return file.ref.ino < kCopyInoBit;
  }
  return change.replaces_size() == 1 &&
         FindValue(file.own, pb::Fact::CONTENT, change.replaces(0)) != nullptr;
}

}  // namespace kvfs::fs::derive
