// UnsharedChunks: finds the references that this node has both created and dropped while it was
// alone. No other node can have built on them, so their drops need not wait. One task uses it.
#pragma once

#include <set>
#include "kvcore/journal/state/shared.h"

namespace kvfs::journal {

class UnsharedChunks {
 public:
  explicit UnsharedChunks(const Shared& shared) : shared_(shared) {}

  struct Drop {
    Bytes key;  // in Table::kDrop
    Dot record;
  };
  // Reads on in this node's durable records. Returns nothing once it has read them all.
  Result<std::vector<Drop>> Next();
  // Whether the node has stayed alone, so that the result of Next() still holds.
  bool IsStillAlone() const {
    return alone_since_.has_value() && alone_since_ == shared_.progress->AloneSince();
  }

 private:
  const Shared shared_;
  std::optional<int64_t> alone_since_;
  uint64_t last_read_ = 0;   // counter of this run's records
  std::set<Bytes> created_;  // keys as in Drop
};

}  // namespace kvfs::journal
