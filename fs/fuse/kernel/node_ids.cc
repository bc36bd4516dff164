#include "fs/fuse/kernel/node_ids.h"

#include <linux/fuse.h>

#include <cstddef>
#include <cstring>
#include <utility>

namespace kvfs::fs {

void NodeIds::Swap(Ino a, Ino b) {
  const std::lock_guard lock(mutex_);
  has_swapped_ = true;
  ids_.try_emplace(a, a);
  ids_.try_emplace(b, b);
  std::swap(ids_[a], ids_[b]);
  inodes_[ids_[a]] = a;
  inodes_[ids_[b]] = b;
}

uint64_t NodeIds::Map(const Table& table, uint64_t key) const {
  if (!has_swapped_) {
    return key;
  }
  const std::lock_guard lock(mutex_);
  const auto found = table.find(key);
  return found != table.end() ? found->second : key;
}

void NodeIds::Translate(std::span<char> request) const {
  fuse_in_header header{};
  if (!has_swapped_ || request.size() < sizeof(header)) {
    return;
  }
  const auto translate_at = [&](size_t offset) {
    if (uint64_t id = 0; offset + sizeof(id) <= request.size()) {
      std::memcpy(&id, &request[offset], sizeof(id));
      id = Map(inodes_, id);
      std::memcpy(&request[offset], &id, sizeof(id));
    }
  };
  std::memcpy(&header, request.data(), sizeof(header));
  translate_at(offsetof(fuse_in_header, nodeid));
  if (header.opcode == FUSE_RENAME || header.opcode == FUSE_RENAME2) {
    static_assert(offsetof(fuse_rename_in, newdir) == 0 && offsetof(fuse_rename2_in, newdir) == 0);
    translate_at(sizeof(header));
  } else if (header.opcode == FUSE_BATCH_FORGET) {
    for (size_t one = sizeof(header) + sizeof(fuse_batch_forget_in); one < request.size();
         one += sizeof(fuse_forget_one)) {
      translate_at(one + offsetof(fuse_forget_one, nodeid));
    }
  }
}

}  // namespace kvfs::fs
