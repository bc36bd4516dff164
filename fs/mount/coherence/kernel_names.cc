#include "fs/mount/coherence/kernel_names.h"

#include <algorithm>
#include <ranges>
#include <span>
#include <utility>

namespace kvfs::fs {
namespace {

template <typename Table>
auto RangeOfParent(Table* table, Ino parent) {
  return std::ranges::subrange(table->lower_bound({parent, {}}),
                               table->lower_bound({parent + 1, {}}));
}

}  // namespace

void KernelNames::Add(const EntryName& entry, InodeRef target) {
  const std::lock_guard lock(mutex_);
  AddLocked(entry, target);
}

std::set<EntryName> KernelNames::AddAbsent(const EntryName& entry) {
  const std::lock_guard lock(mutex_);
  RemoveLocked(entry);
  absent_.insert(entry);
  if (absent_.size() < kAbsentNames) {
    return {};
  }
  return std::exchange(older_absent_, std::exchange(absent_, {}));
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

void KernelNames::SwapDirectories(Ino a, Ino b) {
  const auto swapped = [a, b](Ino ino) { return ino == a ? b : ino == b ? a : ino; };
  const std::lock_guard lock(mutex_);
  Entries entries;
  std::vector<EntryName> absent;
  for (const Ino directory : {a, b}) {
    ForgetMoveLocked(directory);
    const auto children = RangeOfParent(&entries_, directory);
    entries.insert(children.begin(), children.end());
    if (const auto names = by_inode_.find(directory); names != by_inode_.end()) {
      entries.insert(*names->second.front());
    }
    for (std::set<EntryName>* const table : {&absent_, &older_absent_}) {
      const auto names = RangeOfParent(table, directory);
      absent.insert(absent.end(), names.begin(), names.end());
      table->erase(names.begin(), names.end());
    }
  }
  for (const auto& [entry, target] : entries) {
    RemoveLocked(entry);
  }
  for (const auto& [entry, target] : entries) {
    const Ino ino = swapped(target.ino);
    AddLocked({swapped(entry.parent), entry.name}, {ino, ino == target.ino ? target.home : ino});
  }
  for (const EntryName& entry : absent) {
    absent_.insert({swapped(entry.parent), entry.name});
  }
}

void KernelNames::Forget(Ino ino) {
  const std::lock_guard lock(mutex_);
  ForgetMoveLocked(ino);
  for (std::set<EntryName>* const absent : {&absent_, &older_absent_}) {
    const auto children = RangeOfParent(absent, ino);
    absent->erase(children.begin(), children.end());
  }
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
    const std::span all(found->second);
    for (const Entries::iterator& name : all.last(std::min(all.size(), kMaxNamesPerInode))) {
      names.push_back(name->first);
    }
  }
  return names;
}

bool KernelNames::Contains(const EntryName& entry) const {
  const std::lock_guard lock(mutex_);
  return entries_.contains(entry) || absent_.contains(entry) || older_absent_.contains(entry) ||
         moved_away_.contains(entry);
}

std::map<Bytes, Ino> KernelNames::NamesIn(Ino parent) const {
  const std::lock_guard lock(mutex_);
  std::map<Bytes, Ino> names;
  for (const auto& [entry, target] : RangeOfParent(&entries_, parent)) {
    names.emplace(entry.name, target.ino);
  }
  for (const std::set<EntryName>* const absent : {&absent_, &older_absent_}) {
    for (const EntryName& entry : RangeOfParent(absent, parent)) {
      names.emplace(entry.name, 0);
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
  if (target.ino == target.home && !names.empty()) {
    const EntryName& previous = names.front()->first;
    ForgetMoveLocked(target.ino);
    previous_entries_.erase(std::exchange(moved_away_[previous], target.ino));
    previous_entries_.emplace(target.ino, previous);
    EraseLocked(names.front());
    names.erase(names.begin());
  }
  names.push_back(entries_.emplace(entry, target).first);
  if (target.ino == target.home) {
    subdirectories_[entry.parent][entry.name] = target.ino;
  }
}

std::optional<InodeRef> KernelNames::RemoveLocked(const EntryName& entry) {
  absent_.erase(entry);
  older_absent_.erase(entry);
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
