// HoldSet: holds, and which of them an item concerns. Pure.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <utility>
#include <vector>

#include "kvcore/api/hold.h"

namespace kvfs::journal {

class HoldSet {
 public:
  // Does nothing if the file has a hold already.
  void Add(client::Hold hold);
  void Remove(uint64_t ino);

  bool empty() const { return holds_.empty(); }
  bool Contains(uint64_t ino) const { return holds_.contains(ino); }
  // By inode.
  const std::map<uint64_t, client::Hold>& holds() const { return holds_; }

  // Returns the file whose own item this is.
  std::optional<uint64_t> OwnerOf(ByteView pk, ByteView ck) const;
  // Returns the files that have the item as their own, their entry or a guard.
  std::vector<uint64_t> ConcernedBy(ByteView pk, ByteView ck) const;
  // Returns the file whose own items are all that the transactions change.
  std::optional<uint64_t> SoleOwnerOf(const std::vector<client::Txn>& txns) const;

 private:
  // No prefix begins with another.
  using Index = std::multimap<std::pair<Bytes, Bytes>, uint64_t, std::less<>>;

  static std::pair<Index::const_iterator, Index::const_iterator> Find(const Index& index,
                                                                      ByteView pk, ByteView ck);
  static void Erase(Index* index, const client::ItemKey& key, uint64_t ino);

  std::map<uint64_t, client::Hold> holds_;
  Index items_;
  Index others_;  // entries and guards
};

}  // namespace kvfs::journal
