// The item of a cluster's settings in a node's store. It never changes once a majority has decided
// it, so a member that is no replica of it keeps a copy. Borrows the store; thread-safe.
#pragma once

#include <optional>

#include "kvcore/model/local_store.h"
#include "kvcore/model/types.h"

namespace kvfs::replication {

class ClusterSettings {
 public:
  explicit ClusterSettings(LocalStore* store) : store_(store) {}

  // Returns the copy, or else the replica's item, which may not be decided yet.
  Result<std::optional<Item>> Get() const;
  Result<std::optional<Item>> GetCopy() const;
  // Returns what Get() decodes; empty if there is nothing.
  Result<Bytes> Encoded() const;
  // Stores another member's Encoded() as the copy, without a sync.
  Status KeepCopy(Bytes encoded) const;

 private:
  LocalStore* const store_;
};

}  // namespace kvfs::replication
