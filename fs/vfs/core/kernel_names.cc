#include "fs/vfs/core/kernel_names.h"

#include <utility>

namespace kvfs::fs {

void KernelNames::Add(const EntryName& entry, InodeRef target) {
  const std::lock_guard lock(mutex_);
  AddLocked(entry, target);
}

void KernelNames::Remove(const EntryName& entry) {
  const std::lock_guard lock(mutex_);
  RemoveLocked(entry);
}

void KernelNames::Rename(const EntryName& from, const EntryName& to, RenameMode mode) {
  const std::lock_guard lock(mutex_);
  const std::optional<InodeRef> moved = RemoveLocked(from);
  const std::optional<InodeRef> replaced = RemoveLocked(to);
  if (moved) {
    AddLocked(to, *moved);
  }
  if (replaced && mode == RenameMode::kExchange) {
    AddLocked(from, *replaced);
  }
}

void KernelNames::Forget(Ino ino) {
  const std::lock_guard lock(mutex_);
  ForgetMoveLocked(ino);
  if (auto names = by_inode_.extract(ino)) {
    for (const Entries::iterator& name : names.mapped()) {
      EraseLocked(name);
    }
  }
}

std::vector<EntryName> KernelNames::NamesOf(Ino ino) const {
  const std::lock_guard lock(mutex_);
  std::vector<EntryName> names;
  if (const auto found = by_inode_.find(ino); found != by_inode_.end()) {
    for (const Entries::iterator& name : found->second) {
      names.push_back(name->first);
    }
  }
  return names;
}

Ino KernelNames::InodeAt(const EntryName& entry) const {
  const std::lock_guard lock(mutex_);
  const auto found = entries_.find(entry);
  return found == entries_.end() ? 0 : found->second.ino;
}

std::optional<Ino> KernelNames::DirectoryAt(const EntryName& entry) const {
  const std::lock_guard lock(mutex_);
  const auto found = entries_.find(entry);
  if (found == entries_.end() || found->second.ino != found->second.home) {
    return std::nullopt;
  }
  return found->second.ino;
}

std::map<Bytes, Ino> KernelNames::SubdirectoriesOf(Ino parent) const {
  const std::lock_guard lock(mutex_);
  const auto found = subdirectories_.find(parent);
  return found == subdirectories_.end() ? std::map<Bytes, Ino>() : found->second;
}

std::vector<Ino> KernelNames::Parents() const {
  const std::lock_guard lock(mutex_);
  std::vector<Ino> parents;
  parents.reserve(subdirectories_.size());
  for (const auto& [parent, names] : subdirectories_) {
    parents.push_back(parent);
  }
  return parents;
}

std::optional<Ino> KernelNames::TakeMovedAway(const EntryName& entry) {
  const std::lock_guard lock(mutex_);
  const auto found = moved_away_.find(entry);
  if (found == moved_away_.end()) {
    return std::nullopt;
  }
  const Ino directory = found->second;
  ForgetMoveLocked(directory);
  return directory;
}

void KernelNames::ForgetMoveLocked(Ino directory) {
  if (const auto previous = previous_entries_.extract(directory)) {
    moved_away_.erase(previous.mapped());
  }
}

void KernelNames::SetDetached(const EntryName& entry, Ino directory) {
  const std::lock_guard lock(mutex_);
  detached_[entry] = directory;
}

std::optional<Ino> KernelNames::TakeDetached(const EntryName& entry) {
  const std::lock_guard lock(mutex_);
  const auto found = detached_.extract(entry);
  return found ? std::optional(found.mapped()) : std::nullopt;
}

void KernelNames::AddLocked(const EntryName& entry, InodeRef target) {
  RemoveLocked(entry);
  auto& names = by_inode_[target.ino];
  // The kernel keeps one entry per directory, and moves it when it finds another name.
  const size_t limit = target.ino == target.home ? 1 : kMaxNamesPerInode;
  if (names.size() >= limit) {
    if (target.ino == target.home) {
      const EntryName& previous = names.front()->first;
      ForgetMoveLocked(target.ino);
      previous_entries_.erase(std::exchange(moved_away_[previous], target.ino));
      previous_entries_.emplace(target.ino, previous);
    }
    EraseLocked(names.front());
    names.erase(names.begin());
  }
  names.push_back(entries_.emplace(entry, target).first);
  if (target.ino == target.home) {
    subdirectories_[entry.parent][entry.name] = target.ino;
  }
}

std::optional<InodeRef> KernelNames::RemoveLocked(const EntryName& entry) {
  const auto found = entries_.find(entry);
  if (found == entries_.end()) {
    return std::nullopt;
  }
  const InodeRef target = found->second;
  const auto names = by_inode_.find(target.ino);
  std::erase(names->second, found);
  if (names->second.empty()) {
    by_inode_.erase(names);
  }
  EraseLocked(found);
  return target;
}

void KernelNames::EraseLocked(Entries::iterator entry) {
  const auto siblings = subdirectories_.find(entry->first.parent);
  if (siblings != subdirectories_.end() && siblings->second.erase(entry->first.name) > 0 &&
      siblings->second.empty()) {
    subdirectories_.erase(siblings);
  }
  entries_.erase(entry);
}

}  // namespace kvfs::fs
