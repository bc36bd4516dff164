// KnownItems: a partial copy of one partition key in one state. It holds single items, and ranges
// of clustering keys in which it holds every item, so it can also tell that an item is absent.
//
// Not thread-safe.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>

#include "kvcore/api/types.h"

namespace kvfs::client {

// The clustering keys in [begin, end).
struct CkRange {
  Bytes begin;
  Bytes end;

  bool operator==(const CkRange&) const = default;
};

class KnownItems {
 public:
  // Returns nullopt if the item is unknown, and an empty inner value if it is known to be absent.
  std::optional<std::optional<Item>> Find(const Bytes& ck) const;
  // Returns the first `limit` items of `range`, or nullopt unless the whole answer is known.
  std::optional<ScanPage> Scan(const CkRange& range, uint32_t limit) const;
  // Returns the part of `bounds` around `ck` that no complete range covers; nullopt if one does.
  std::optional<CkRange> GapAround(const Bytes& ck, CkRange bounds) const;

  // Records an item or its absence.
  void Put(const Bytes& ck, std::optional<Item> item);
  // Records that an item exists whose value is not kept.
  void PutWithoutValue(const Bytes& ck);
  // Declares that all items in `range` have been put.
  void MarkComplete(CkRange range);

  size_t size() const { return entries_.size(); }
  // Returns an estimate of the memory in use.
  size_t bytes() const { return entry_bytes_ + complete_.size() * kOverheadBytes; }

 private:
  static constexpr size_t kOverheadBytes = 256;  // of a map node and its allocations

  struct Entry {
    bool exists = false;
    std::optional<Item> item;  // empty if the item is absent or its value is not kept
  };

  static size_t BytesOf(const Bytes& ck, const Entry& entry);
  // Returns the end of the complete range that contains `ck`, or null.
  const Bytes* CompleteUntil(const Bytes& ck) const;
  void Replace(const Bytes& ck, Entry entry);

  std::map<Bytes, Entry> entries_;
  std::map<Bytes, Bytes> complete_;  // begin to end; the ranges neither overlap nor touch
  size_t entry_bytes_ = 0;
};

}  // namespace kvfs::client
