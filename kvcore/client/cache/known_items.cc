#include "kvcore/client/cache/known_items.h"

#include <algorithm>
#include <iterator>
#include <utility>

namespace kvfs::client {

const Bytes* KnownItems::CompleteUntil(const Bytes& ck) const {
  const auto next = complete_.upper_bound(ck);
  if (next == complete_.begin() || std::prev(next)->second <= ck) {
    return nullptr;
  }
  return &std::prev(next)->second;
}

std::optional<std::optional<Item>> KnownItems::Find(const Bytes& ck) const {
  std::optional<std::optional<Item>> answer;
  if (const auto at = entries_.find(ck); at == entries_.end()) {
    if (CompleteUntil(ck) != nullptr) {
      answer.emplace();
    }
  } else if (!at->second.exists || at->second.item.has_value()) {
    answer.emplace(at->second.item);
  }
  return answer;
}

std::optional<ScanPage> KnownItems::Scan(const CkRange& range, uint32_t limit) const {
  const Bytes* const complete_until = CompleteUntil(range.begin);
  if (complete_until == nullptr) {
    return std::nullopt;
  }
  const Bytes& end = std::min(range.end, *complete_until);
  ScanPage page;
  for (auto at = entries_.lower_bound(range.begin); at != entries_.end() && at->first < end; ++at) {
    const Entry& entry = at->second;
    if (!entry.exists) {
      continue;
    }
    if (page.items.size() == limit) {
      page.more = true;
      return page;
    }
    if (!entry.item.has_value()) {
      return std::nullopt;
    }
    page.items.push_back(*entry.item);
  }
  if (end < range.end) {
    return std::nullopt;
  }
  return page;
}

std::optional<CkRange> KnownItems::GapAround(const Bytes& ck, CkRange bounds) const {
  if (CompleteUntil(ck) != nullptr) {
    return std::nullopt;
  }
  const auto next = complete_.upper_bound(ck);
  if (next != complete_.end()) {
    bounds.end = std::min(bounds.end, next->first);
  }
  if (next != complete_.begin()) {
    bounds.begin = std::max(bounds.begin, std::prev(next)->second);
  }
  return bounds;
}

size_t KnownItems::BytesOf(const Bytes& ck, const Entry& entry) {
  size_t bytes = kOverheadBytes + 2 * ck.size();
  if (entry.item.has_value()) {
    for (const Sibling& sibling : entry.item->siblings) {
      bytes += sibling.value.size();
    }
  }
  return bytes;
}

void KnownItems::Replace(const Bytes& ck, Entry entry) {
  auto at = entries_.lower_bound(ck);
  if (at != entries_.end() && at->first == ck) {
    entry_bytes_ -= BytesOf(ck, at->second);
    at = entries_.erase(at);
  }
  if (entry.exists || CompleteUntil(ck) == nullptr) {
    entry_bytes_ += BytesOf(ck, entry);
    entries_.emplace_hint(at, ck, std::move(entry));
  }
}

void KnownItems::Put(const Bytes& ck, std::optional<Item> item) {
  const bool exists = item.has_value();
  Replace(ck, {.exists = exists, .item = std::move(item)});
}

void KnownItems::PutWithoutValue(const Bytes& ck) { Replace(ck, {.exists = true}); }

void KnownItems::MarkComplete(CkRange range) {
  if (range.begin >= range.end) {
    return;
  }
  auto at = complete_.upper_bound(range.begin);
  if (at != complete_.begin() && std::prev(at)->second >= range.begin) {
    range.begin = (--at)->first;
  }
  while (at != complete_.end() && at->first <= range.end) {
    range.end = std::max(range.end, at->second);
    at = complete_.erase(at);
  }
  complete_.emplace_hint(at, std::move(range.begin), std::move(range.end));
}

}  // namespace kvfs::client
