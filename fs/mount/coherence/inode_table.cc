#include "fs/mount/coherence/inode_table.h"

namespace kvfs::fs {

bool InodeTable::Remember(InodeRef ref) {
  if (ref == root_) {
    return true;
  }
  Shard& shard = ShardOf(ref.ino);
  std::lock_guard lock(shard.mutex);
  Entry& entry = shard.entries[ref.ino];
  if (entry.lookups != 0 && entry.home != ref.home) {
    return false;
  }
  entry.home = ref.home;
  ++entry.lookups;
  return true;
}

bool InodeTable::Forget(Ino ino, uint64_t count) {
  Shard& shard = ShardOf(ino);
  std::lock_guard lock(shard.mutex);
  auto it = shard.entries.find(ino);
  if (it == shard.entries.end()) {
    return false;
  }
  if (it->second.lookups > count) {
    it->second.lookups -= count;
    return false;
  }
  shard.entries.erase(it);
  shard.gone.erase(ino);
  shard.heirs.erase(ino);
  shard.generations.erase(ino);
  return true;
}

std::optional<InodeRef> InodeTable::Find(Ino ino) const {
  if (ino == kRootIno || ino == root_.ino) {
    return root_;
  }
  const Shard& shard = ShardOf(ino);
  std::lock_guard lock(shard.mutex);
  auto it = shard.entries.find(ino);
  if (it == shard.entries.end()) {
    return std::nullopt;
  }
  return InodeRef{.ino = ino, .home = it->second.home};
}

InodeRef InodeTable::HeirOf(InodeRef ref) const {
  const Shard& shard = ShardOf(ref.ino);
  const std::lock_guard lock(shard.mutex);
  const auto found = shard.heirs.find(ref.ino);
  return found == shard.heirs.end() ? ref : InodeRef{.ino = found->second, .home = found->second};
}

void InodeTable::SetHeir(Ino directory, std::optional<Ino> heir) {
  Shard& shard = ShardOf(directory);
  const std::lock_guard lock(shard.mutex);
  if (heir.has_value() && shard.entries.contains(directory)) {
    shard.heirs[directory] = *heir;
  } else {
    shard.heirs.erase(directory);
  }
}

void InodeTable::SwapDirectories(Ino a, Ino b) {
  const auto replace = [this](Ino directory, uint64_t lookups) {
    Shard& shard = ShardOf(directory);
    const std::lock_guard lock(shard.mutex);
    const auto former = shard.entries.extract(directory);
    if (lookups > 0) {
      shard.entries[directory] = {.home = directory, .lookups = lookups};
    }
    return former.empty() ? 0 : former.mapped().lookups;
  };
  replace(a, replace(b, replace(a, 0)));
}

void InodeTable::SetGone(const Attr& attr) {
  Shard& shard = ShardOf(attr.ino);
  std::lock_guard lock(shard.mutex);
  if (shard.entries.contains(attr.ino)) {
    shard.gone[attr.ino] = attr;
  }
}

std::optional<Attr> InodeTable::FindGone(Ino ino) const {
  const Shard& shard = ShardOf(ino);
  std::lock_guard lock(shard.mutex);
  auto it = shard.gone.find(ino);
  if (it == shard.gone.end()) {
    return std::nullopt;
  }
  return it->second;
}

void InodeTable::NoteAlive(InodeRef ref) {
  Shard& shard = ShardOf(ref.ino);
  const std::lock_guard lock(shard.mutex);
  if (shard.gone.erase(ref.ino) > 0 && ref.ino == ref.home) {
    ++shard.generations[ref.ino];
  }
}

uint32_t InodeTable::GenerationOf(Ino directory) const {
  const Shard& shard = ShardOf(directory);
  const std::lock_guard lock(shard.mutex);
  const auto found = shard.generations.find(directory);
  return found == shard.generations.end() ? 0 : found->second;
}

std::vector<InodeRef> InodeTable::All() const {
  std::vector<InodeRef> all{root_};
  for (const Shard& shard : shards_) {
    const std::lock_guard lock(shard.mutex);
    for (const auto& [ino, entry] : shard.entries) {
      all.push_back({.ino = ino, .home = entry.home});
    }
  }
  return all;
}

std::vector<Ino> InodeTable::Sample(size_t count, size_t turn) const {
  std::vector<Ino> some;
  for (size_t i = 0; i < kShards; ++i) {
    const Shard& shard = shards_[(turn + i) % kShards];
    const std::lock_guard lock(shard.mutex);
    for (auto at = shard.entries.begin(); at != shard.entries.end() && some.size() < count; ++at) {
      some.push_back(at->first);
    }
  }
  return some;
}

uint64_t InodeTable::size() const {
  uint64_t total = 0;
  for (const Shard& shard : shards_) {
    std::lock_guard lock(shard.mutex);
    total += shard.entries.size();
  }
  return total;
}

}  // namespace kvfs::fs
