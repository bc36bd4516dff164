// ClockCache: a sharded cache with a strict bound on the charges it holds. The oldest goes first,
// but what was used since it was last the oldest gets a second chance (CLOCK): so a hit touches
// nothing but its slot of the hash table. Thread-safe; one short mutex per shard.
//
// A value is pinned as long as somebody holds the shared_ptr that Lookup or Insert
// gave: it then stays in the cache and counts. If everything is pinned, Insert gives
// back its value uncached, so the bound holds whatever happens.
//
// A value that is only offered displaces others the second time it comes: the doorkeeper of
// TinyLFU (Einziger, Friedman, Manes 2017), here a table of the hashes last turned away.
#pragma once

#include <bit>
#include <cassert>
#include <cstdint>
#include <deque>
#include <memory>
#include <mutex>
#include <utility>
#include <vector>

namespace kvfs::engine {

struct CacheKey {
  uint64_t file = 0;
  uint64_t offset = 0;

  bool operator==(const CacheKey&) const = default;
};

struct CacheStats {
  uint64_t hits = 0;
  uint64_t misses = 0;
  uint64_t evictions = 0;
  uint64_t uncached = 0;  // Inserts that found no room
  uint64_t entries = 0;
  uint64_t bytes = 0;  // sum of charges
};

template <typename V>
class ClockCache {
 public:
  using Pin = std::shared_ptr<const V>;

  // The bound is divided evenly among `shards` (a power of two): what is larger than a shard is
  // never held.
  explicit ClockCache(uint64_t capacity, size_t shards = 16);

  // Null if absent.
  Pin Lookup(const CacheKey& key);
  // If the key is there already, that value is kept and returned.
  Pin Insert(const CacheKey& key, Pin value, uint64_t charge);
  // Insert, if there is room or the key was offered not long ago: what is read once then pushes
  // nothing out, and its memory serves the next read while the processor still has it at hand.
  Pin Offer(const CacheKey& key, Pin value, uint64_t charge);
  // Walks a shard.
  void Erase(const CacheKey& key);
  // Everything of one file that is not pinned. Walks the whole cache.
  void EraseFile(uint64_t file);
  // Evicts all that is not pinned.
  void Clear();

  CacheStats GetStats() const;
  uint64_t capacity() const { return capacity_; }

 private:
  struct Slot {
    CacheKey key;
    Pin value;  // null: the slot is free
    uint64_t charge : 63 = 0;
    uint64_t was_used : 1 = 0;

    // Only under the shard's mutex can one that is not pinned become so.
    bool IsPinned() const { return value.use_count() > 1; }
  };
  // What has left the cache; destroyed after the mutex is released, so declare it before the lock.
  using Dropped = std::vector<Pin>;

  static size_t Hash(const CacheKey& key) {
    uint64_t h = (key.file * 0x9e3779b97f4a7c15u) ^ (key.offset * 0xc2b2ae3d27d4eb4fu);
    h ^= h >> 32;
    h *= 0xd6e8feb86659fd93u;
    return static_cast<size_t>(h ^ (h >> 32));
  }

  // A hash table with linear probing; its mutex is its user's to take.
  class Shard {
   public:
    // That of the key, or the free one where it would go.
    Slot& Find(const CacheKey& key) {
      size_t at = Wrap(Hash(key));
      while (slots_[at].value != nullptr && slots_[at].key != key) {
        at = Wrap(at + 1);
      }
      return slots_[at];
    }
    void Add(const CacheKey& key, Pin value, uint64_t charge) {
      if (3 * stats.entries >= 2 * slots_.size()) {
        Grow();
      }
      Find(key) = Slot{key, std::move(value), charge};
      by_age_.push_back(key);
      ++stats.entries;
      stats.bytes += charge;
    }
    // Evicts until at most `bytes` are held; false if more than that is pinned.
    bool ShrinkTo(uint64_t bytes, Dropped* dropped) {
      // The first round uses up every second chance.
      for (size_t left = 2 * by_age_.size(); left > 0 && stats.bytes > bytes; --left) {
        Slot& oldest = Find(by_age_.front());
        by_age_.pop_front();
        if (oldest.was_used || oldest.IsPinned()) {
          oldest.was_used = false;
          by_age_.push_back(oldest.key);
        } else {
          ++stats.evictions;
          Free(&oldest, dropped);
        }
      }
      return stats.bytes <= bytes;
    }
    template <typename Predicate>
    void EraseIf(const Predicate& goes, Dropped* dropped) {
      std::erase_if(by_age_, [&](const CacheKey& key) {
        if (!goes(key)) {
          return false;
        }
        Free(&Find(key), dropped);
        return true;
      });
    }
    // Whether it was offered before; remembered while a quarter as many others are as are held.
    bool NoteOffer(const CacheKey& key) {
      const size_t hash = Hash(key);
      const auto mark = static_cast<uint16_t>(hash >> 48);
      return std::exchange(offered_[Wrap(hash) / 8], mark) == mark;
    }

    mutable std::mutex mutex;
    CacheStats stats;

   private:
    size_t Wrap(size_t at) const { return at & (slots_.size() - 1); }
    // Those behind it that a search would no longer reach move up (Knuth, algorithm 6.4 R).
    void Free(Slot* slot, Dropped* dropped) {
      --stats.entries;
      stats.bytes -= slot->charge;
      dropped->push_back(std::move(slot->value));
      auto hole = static_cast<size_t>(slot - slots_.data());
      for (size_t at = Wrap(hole + 1); slots_[at].value != nullptr; at = Wrap(at + 1)) {
        if (Wrap(at - Hash(slots_[at].key)) >= Wrap(at - hole)) {
          slots_[std::exchange(hole, at)] = std::move(slots_[at]);
        }
      }
    }
    void Grow() {
      for (Slot& slot : std::exchange(slots_, std::vector<Slot>(2 * slots_.size()))) {
        if (slot.value != nullptr) {
          Slot& place = Find(slot.key);
          place = std::move(slot);
        }
      }
      offered_.assign(slots_.size() / 8, 0);
    }

    std::vector<Slot> slots_ = std::vector<Slot>(16);  // a power of two
    std::vector<uint16_t> offered_ = std::vector<uint16_t>(slots_.size() / 8);
    std::deque<CacheKey> by_age_;  // of all values, the oldest first
  };

  Shard& ShardOf(const CacheKey& key) { return shards_[(Hash(key) >> 40) & (shard_count_ - 1)]; }

  const uint64_t capacity_;
  const size_t shard_count_;
  const uint64_t shard_capacity_;
  std::unique_ptr<Shard[]> shards_;
};

template <typename V>
ClockCache<V>::ClockCache(uint64_t capacity, size_t shards)
    : capacity_(capacity),
      shard_count_(shards),
      shard_capacity_(capacity / shards),
      shards_(std::make_unique<Shard[]>(shards)) {
  assert(std::has_single_bit(shards));
}

template <typename V>
auto ClockCache<V>::Lookup(const CacheKey& key) -> Pin {
  Shard& shard = ShardOf(key);
  const std::lock_guard lock(shard.mutex);
  Slot& slot = shard.Find(key);
  if (slot.value == nullptr) {
    ++shard.stats.misses;
    return nullptr;
  }
  ++shard.stats.hits;
  slot.was_used = true;
  return slot.value;
}

template <typename V>
auto ClockCache<V>::Insert(const CacheKey& key, Pin value, uint64_t charge) -> Pin {
  assert(value != nullptr);
  Shard& shard = ShardOf(key);
  Dropped dropped;
  const std::lock_guard lock(shard.mutex);
  if (const Slot& slot = shard.Find(key); slot.value != nullptr) {
    return slot.value;
  }
  if (charge <= shard_capacity_ && shard.ShrinkTo(shard_capacity_ - charge, &dropped)) {
    shard.Add(key, value, charge);
  } else {
    ++shard.stats.uncached;
  }
  return value;
}

template <typename V>
auto ClockCache<V>::Offer(const CacheKey& key, Pin value, uint64_t charge) -> Pin {
  Shard& shard = ShardOf(key);
  {
    const std::lock_guard lock(shard.mutex);
    if (shard.stats.bytes + charge > shard_capacity_ && !shard.NoteOffer(key)) {
      return value;
    }
  }
  return Insert(key, std::move(value), charge);
}

template <typename V>
void ClockCache<V>::Erase(const CacheKey& key) {
  Shard& shard = ShardOf(key);
  Dropped dropped;
  const std::lock_guard lock(shard.mutex);
  shard.EraseIf([&](const CacheKey& held) { return held == key; }, &dropped);
}

template <typename V>
void ClockCache<V>::Clear() {
  for (size_t i = 0; i < shard_count_; ++i) {
    Dropped dropped;
    const std::lock_guard lock(shards_[i].mutex);
    shards_[i].ShrinkTo(0, &dropped);
  }
}

template <typename V>
void ClockCache<V>::EraseFile(uint64_t file) {
  for (size_t i = 0; i < shard_count_; ++i) {
    Shard& shard = shards_[i];
    Dropped dropped;
    const std::lock_guard lock(shard.mutex);
    shard.EraseIf(
        [&](const CacheKey& held) { return held.file == file && !shard.Find(held).IsPinned(); },
        &dropped);
  }
}

template <typename V>
CacheStats ClockCache<V>::GetStats() const {
  CacheStats sum;
  for (size_t i = 0; i < shard_count_; ++i) {
    const Shard& shard = shards_[i];
    const std::lock_guard lock(shard.mutex);
    sum.hits += shard.stats.hits;
    sum.misses += shard.stats.misses;
    sum.evictions += shard.stats.evictions;
    sum.uncached += shard.stats.uncached;
    sum.entries += shard.stats.entries;
    sum.bytes += shard.stats.bytes;
  }
  return sum;
}

}  // namespace kvfs::engine
