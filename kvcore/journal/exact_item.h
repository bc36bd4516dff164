// ExactItem: a lock item of a node whose tree is derived. It stays an item of the trunk, outside
// the order of the records, and a majority decides each change while there is one.
//
// Without a majority a change goes to the journal instead, as a plain item whose key names the
// version of the trunk that it replaces. If the trunk has changed meanwhile, both show as siblings,
// and the locks of both count. A side without locks shows as an empty sibling then. A value.
#pragma once

#include <optional>
#include <utility>
#include <vector>

#include "kvcore/journal/log/tree_store.h"
#include "kvcore/journal/sync/trunk.h"

namespace kvfs::journal {

class ExactItem {
 public:
  ExactItem(client::ItemKey key, std::optional<client::Item> trunk,
            std::vector<client::Item> journal)
      : key_(std::move(key)), trunk_(std::move(trunk)), journal_(std::move(journal)) {}
  static Result<ExactItem> Read(const Trunk& trunk, const TreeStore& tree,
                                const client::ItemKey& key);

  std::optional<client::Item> Shown() const;

  // Return the transactions that give the item `write`'s value: on the trunk, or in the journal.
  client::Txn ToTrunk(const client::Write& write) const;
  client::Txn ToJournal(const client::Write& write) const;
  // Returns the transaction that erases what the journal has of it.
  client::Txn WithoutJournal() const;

  client::VersionId trunk_version() const {
    return trunk_.has_value() ? trunk_->version : client::VersionId();
  }

 private:
  Bytes CkReplacing(client::VersionId version) const;

  client::ItemKey key_;
  std::optional<client::Item> trunk_;
  std::vector<client::Item> journal_;
};

}  // namespace kvfs::journal
