#include "kvcore/client/cache/item_cache.h"

#include <algorithm>

#include "kvcore/model/keys.h"

namespace kvfs::client {
namespace {

// One foreign change makes no contention, and about ten undisturbed reads end any.
constexpr uint32_t kContentionPerChange = 6;
constexpr uint32_t kMaxContention = 24;
// A rename is planned from three items, which its lookups have just read.
constexpr size_t kMaxRemembered = 64;

}  // namespace

const KnownItems* ItemCache::FreshItems(const Bytes& pk, int64_t now_micros) const {
  const auto at = pks_.find(pk);
  const bool is_fresh = at != pks_.end() && at->second.as_of_micros.has_value() &&
                        now_micros - *at->second.as_of_micros < options_.max_age_micros;
  return is_fresh ? &at->second.items : nullptr;
}

std::optional<std::vector<std::optional<Item>>> ItemCache::FindAll(const Bytes& pk,
                                                                   const std::vector<Bytes>& cks,
                                                                   int64_t now_micros) const {
  std::lock_guard lock(mutex_);
  const KnownItems* const known = FreshItems(pk, now_micros);
  if (known == nullptr) {
    return std::nullopt;
  }
  std::vector<std::optional<Item>> items;
  for (const Bytes& ck : cks) {
    auto found = known->Find(ck);
    if (!found.has_value()) {
      return std::nullopt;
    }
    items.push_back(std::move(*found));
  }
  return items;
}

std::optional<ScanPage> ItemCache::Scan(const Bytes& pk, const Range& range, uint32_t limit,
                                        int64_t now_micros) const {
  std::lock_guard lock(mutex_);
  const KnownItems* const known = FreshItems(pk, now_micros);
  return known == nullptr ? std::nullopt : known->Scan(range, limit);
}

std::optional<Item> ItemCache::Peek(const Bytes& pk, const Bytes& ck) const {
  std::lock_guard lock(mutex_);
  const auto at = pks_.find(pk);
  return at == pks_.end() ? std::nullopt : at->second.items.Find(ck).value_or(std::nullopt);
}

bool ItemCache::HasContention(const Content& content, int64_t now_micros) const {
  return content.kept && content.contention > kContentionPerChange &&
         now_micros - content.foreign_micros < options_.max_age_micros;
}

void ItemCache::NoteForeignChange(Content* content, int64_t now_micros) const {
  if (now_micros - content->foreign_micros >= options_.max_age_micros) {
    content->contention = 0;
  }
  content->contention = std::min(content->contention + kContentionPerChange, kMaxContention);
  content->foreign_micros = std::max(content->foreign_micros, now_micros);
}

bool ItemCache::IsContended(const Bytes& pk, int64_t now_micros) const {
  std::lock_guard lock(mutex_);
  const auto at = pks_.find(pk);
  return at != pks_.end() && HasContention(at->second, now_micros);
}

std::optional<std::optional<Item>> ItemCache::Recall(const Bytes& pk, const Bytes& ck,
                                                     int64_t now_micros) const {
  std::lock_guard lock(mutex_);
  const auto at = pks_.find(pk);
  if (at == pks_.end() || !HasContention(at->second, now_micros)) {
    return std::nullopt;
  }
  std::optional<std::optional<Item>> found = at->second.items.Find(ck);
  for (auto one = remembered_.begin(); one != remembered_.end() && !found.has_value(); ++one) {
    if (one->ck == ck && one->pk == pk) {
      found.emplace(one->item);
    }
  }
  return found;
}

void ItemCache::Put(const Bytes& pk, const Ticket& ticket, const Bytes& ck,
                    std::optional<Item> item, Content* content) {
  if (HasContention(*content, ticket.began_micros)) {
    remembered_.push_front({pk, ck, item});
    if (remembered_.size() > kMaxRemembered) {
      remembered_.pop_back();
    }
  }
  content->items.Put(ck, std::move(item));
}

ItemCache::Ticket ItemCache::Begin(const Bytes& pk, int64_t now_micros) {
  std::lock_guard lock(mutex_);
  auto at = pks_.find(pk);
  if (at == pks_.end()) {
    at = pks_.try_emplace(pk).first;
    at->second.change = ++last_change_;
    used_.push_front(pk);
    at->second.use = used_.begin();
    Bound(&at->second);
  } else {
    used_.splice(used_.begin(), used_, at->second.use);
  }
  return {at->second.change, now_micros, at->second.expiries};
}

ItemCache::Content* ItemCache::Open(const Bytes& pk, const Ticket& ticket, const PkState& state,
                                    bool is_next) {
  const auto at = pks_.find(pk);
  if (at == pks_.end() || options_.max_age_micros == 0) {
    return nullptr;
  }
  Content& content = at->second;
  if (content.change != ticket.change) {
    // It adds nothing to what was found since. But what is of an earlier state, or is still being
    // read, may be from before this.
    if (!content.state.has_value() || *content.state < state) {
      ThrowAway(&content);
    }
    return nullptr;
  }
  if (!content.kept) {
    return nullptr;
  }
  if (content.state.has_value() && state < *content.state) {
    return nullptr;
  }
  const bool goes_on =
      content.state.has_value() &&
      (is_next ? state.epoch == content.state->epoch && state.seq == content.state->seq + 1
               : state == *content.state);
  if (!goes_on) {
    if (content.state == state) {
      return nullptr;  // a write, of which a read has told more
    }
    if (content.state.has_value()) {
      NoteForeignChange(&content, ticket.began_micros);
    }
    Forget(&content);
  } else if (content.contention > 0) {
    --content.contention;
  }
  content.state = state;
  if (ticket.expiries == content.expiries) {
    content.as_of_micros = std::max(content.as_of_micros, std::optional(ticket.began_micros));
  }
  return &content;
}

void ItemCache::Forget(Content* content) {
  bytes_ -= std::exchange(content->counted_bytes, 0);
  content->items = KnownItems();
  content->as_of_micros.reset();
  content->state.reset();
}

void ItemCache::ThrowAway(Content* content) {
  Forget(content);
  content->change = ++last_change_;
}

void ItemCache::Bound(Content* content) {
  constexpr size_t kBytesPerPk = 384;
  bytes_ -= std::exchange(content->counted_bytes, content->items.bytes());
  bytes_ += content->counted_bytes;
  if (content->counted_bytes > options_.max_bytes) {
    content->is_too_large = true;
    ThrowAway(content);
  }
  while (bytes_ + pks_.size() * kBytesPerPk > options_.max_bytes && pks_.size() > 1) {
    const auto oldest = pks_.find(used_.back());
    bytes_ -= oldest->second.counted_bytes;
    pks_.erase(oldest);
    used_.pop_back();
  }
}

void ItemCache::Read(const Bytes& pk, const Ticket& ticket, const PkState& state, Found found,
                     std::vector<Range> ranges) {
  std::lock_guard lock(mutex_);
  Content* const content = Open(pk, ticket, state, false);
  if (content == nullptr) {
    return;
  }
  for (Range& range : ranges) {
    content->items.MarkComplete(std::move(range));
  }
  for (auto& [ck, item] : found) {
    if (item.has_value() && item->value().size() > options_.max_value_bytes) {
      content->items.PutWithoutValue(ck);
    } else {
      Put(pk, ticket, ck, std::move(item), content);
    }
  }
  Bound(content);
}

void ItemCache::Saw(const Bytes& pk, const Ticket& ticket, const PkState& state) {
  std::lock_guard lock(mutex_);
  (void)Open(pk, ticket, state, false);
}

void ItemCache::Wrote(const Bytes& pk, const Ticket& ticket, const PkState& after,
                      const std::vector<Write>& writes, const VersionId& version, HybridTime time,
                      bool was_empty) {
  std::lock_guard lock(mutex_);
  Content* const content = Open(pk, ticket, after, true);
  if (content == nullptr) {
    return;
  }
  if (was_empty) {
    content->items.MarkComplete({Bytes(), Bytes(1, replication::kEndOfUserCks)});
  }
  for (const Write& write : writes) {
    if (write.value.size() > options_.max_value_bytes) {
      content->items.PutWithoutValue(write.ck);
      continue;
    }
    std::optional<Item> item;
    if (write.kind == Write::Kind::kPut) {
      item.emplace();
      item->ck = write.ck;
      item->version = version;
      item->siblings.push_back({.dot = {version.high, version.low},
                                .time = time,
                                .tombstone = false,
                                .value = write.value});
    }
    Put(pk, ticket, write.ck, std::move(item), content);
  }
  Bound(content);
}

std::optional<ItemCache::PkState> ItemCache::StateOf(const Bytes& pk) const {
  std::lock_guard lock(mutex_);
  const auto at = pks_.find(pk);
  return at == pks_.end() ? std::nullopt : at->second.state;
}

void ItemCache::SetKept(const Bytes& pk, bool kept) {
  std::lock_guard lock(mutex_);
  const auto at = pks_.find(pk);
  if (at == pks_.end() || at->second.kept == kept) {
    return;
  }
  at->second.kept = kept;
  ThrowAway(&at->second);
}

uint32_t ItemCache::ReadAheadLimit(const Bytes& pk, int64_t now_micros) const {
  std::lock_guard lock(mutex_);
  const auto at = pks_.find(pk);
  if (options_.max_age_micros == 0 || (at != pks_.end() && !at->second.kept)) {
    return 0;
  }
  if (at != pks_.end() && HasContention(at->second, now_micros)) {
    return 0;
  }
  const KnownItems* const known = FreshItems(pk, now_micros);
  return static_cast<uint32_t>(std::clamp<size_t>(
      known == nullptr ? 0 : known->size(), options_.min_read_ahead, options_.max_read_ahead));
}

std::vector<ItemCache::Range> ItemCache::ReadAheadRanges(const Bytes& pk,
                                                         const std::vector<Bytes>& cks) const {
  std::lock_guard lock(mutex_);
  const auto at = pks_.find(pk);
  std::vector<Range> ranges;
  if (at != pks_.end() && at->second.is_too_large) {
    return ranges;
  }
  for (const Bytes& ck : cks) {
    const auto has_tag = [&ck](const Range& range) { return range.begin[0] == ck[0]; };
    // A key that is only a tag names a single item.
    if (ck.size() < 2 || std::ranges::any_of(ranges, has_tag)) {
      continue;
    }
    const Range of_tag{Bytes(1, ck[0]), Bytes(1, static_cast<char>(ck[0] + 1))};
    if (auto gap = at == pks_.end() ? of_tag : at->second.items.GapAround(ck, of_tag)) {
      ranges.push_back(std::move(*gap));
    }
  }
  return ranges;
}

void ItemCache::Expire(const Bytes& pk) {
  std::lock_guard lock(mutex_);
  if (const auto at = pks_.find(pk); at != pks_.end()) {
    at->second.as_of_micros.reset();
    ++at->second.expiries;
  }
}

void ItemCache::Drop(const Bytes& pk) {
  std::lock_guard lock(mutex_);
  if (const auto at = pks_.find(pk); at != pks_.end()) {
    ThrowAway(&at->second);
  }
  std::erase_if(remembered_, [&pk](const Remembered& one) { return one.pk == pk; });
}

void ItemCache::Clear() {
  std::lock_guard lock(mutex_);
  remembered_.clear();
  pks_.clear();
  used_.clear();
  bytes_ = 0;
}

size_t ItemCache::bytes() const {
  std::lock_guard lock(mutex_);
  return bytes_;
}

}  // namespace kvfs::client
