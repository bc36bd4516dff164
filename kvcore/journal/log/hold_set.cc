#include "kvcore/journal/log/hold_set.h"

#include <algorithm>

namespace kvfs::journal {

void HoldSet::Add(client::Hold hold) {
  const uint64_t ino = hold.file.ino;
  const auto [added, is_new] = holds_.try_emplace(ino, std::move(hold));
  if (!is_new) {
    return;
  }
  for (const client::ItemKey& key : added->second.items) {
    items_.emplace(std::pair(key.pk, key.ck), ino);
  }
  for (const client::ItemKey& key : added->second.guards) {
    others_.emplace(std::pair(key.pk, key.ck), ino);
  }
  if (const std::optional<client::ItemKey>& entry = added->second.entry) {
    others_.emplace(std::pair(entry->pk, entry->ck), ino);
  }
}

void HoldSet::Erase(Index* index, const client::ItemKey& key, uint64_t ino) {
  const auto [first, end] = index->equal_range(std::pair<ByteView, ByteView>(key.pk, key.ck));
  index->erase(std::ranges::find(first, end, ino, &Index::value_type::second));
}

void HoldSet::Remove(uint64_t ino) {
  const auto removed = holds_.extract(ino);
  if (removed.empty()) {
    return;
  }
  for (const client::ItemKey& key : removed.mapped().items) {
    Erase(&items_, key, ino);
  }
  for (const client::ItemKey& key : removed.mapped().guards) {
    Erase(&others_, key, ino);
  }
  if (const std::optional<client::ItemKey>& entry = removed.mapped().entry) {
    Erase(&others_, *entry, ino);
  }
}

std::pair<HoldSet::Index::const_iterator, HoldSet::Index::const_iterator> HoldSet::Find(
    const Index& index, ByteView pk, ByteView ck) {
  const auto after = index.upper_bound(std::pair(pk, ck));
  if (after != index.begin()) {
    const std::pair<Bytes, Bytes>& prefix = std::prev(after)->first;
    if (prefix.first == pk && ck.starts_with(prefix.second)) {
      return {index.lower_bound(prefix), after};
    }
  }
  return {after, after};
}

std::optional<uint64_t> HoldSet::OwnerOf(ByteView pk, ByteView ck) const {
  const auto [first, end] = Find(items_, pk, ck);
  return first != end ? std::optional(first->second) : std::nullopt;
}

std::vector<uint64_t> HoldSet::ConcernedBy(ByteView pk, ByteView ck) const {
  std::vector<uint64_t> files;
  for (const Index* const index : {&items_, &others_}) {
    for (auto [one, end] = Find(*index, pk, ck); one != end; ++one) {
      files.push_back(one->second);
    }
  }
  return files;
}

std::optional<uint64_t> HoldSet::SoleOwnerOf(const std::vector<client::Txn>& txns) const {
  std::optional<uint64_t> sole;
  for (const client::Txn& txn : txns) {
    if (!txn.work_puts.empty() || !txn.work_erases.empty() || txn.set_strong.has_value()) {
      return std::nullopt;
    }
    for (const client::Write& write : txn.writes) {
      const std::optional<uint64_t> owner = OwnerOf(txn.pk, write.ck);
      if (!owner.has_value() || sole.value_or(*owner) != *owner) {
        return std::nullopt;
      }
      sole = owner;
    }
  }
  return sole;
}

}  // namespace kvfs::journal
