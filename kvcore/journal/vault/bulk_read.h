// BulkRead: fetches items from all over a vault with one call of its storage, and no byte besides
// them. One task uses it, and awaits Wait() or Open() between Start() and its destruction.
#pragma once

#include <cstdint>
#include <map>
#include <optional>

#include "kvcore/journal/vault/archive.h"

namespace kvfs::journal::vault {

class BulkRead {
 public:
  explicit BulkRead(const Archive* archive) : archive_(archive) {}

  // Does nothing if it has an item with that digest. Requires that it has not started.
  void Add(pb::Item item);
  bool Has(const Bytes& digest) const { return items_.contains(digest); }
  bool empty() const { return items_.empty(); }
  // Whether the call is large enough that its round trips no longer matter.
  bool IsFull() const;

  void Start();
  Task<void> Wait();
  // Waits, and returns an item that it has. Fails with kCorruption if the vault has altered it.
  Task<Result<Bytes>> Open(Bytes digest);

 private:
  struct Wanted {
    pb::Item item;
    size_t piece = 0;
    uint64_t start = 0;  // in the piece
  };

  const Archive* const archive_;
  std::map<Bytes, Wanted> items_;  // by digest
  uint64_t bytes_ = 0;
  std::optional<Task<Result<Pieces>>> reading_;
  Result<Pieces> pieces_ = Pieces();
};

}  // namespace kvfs::journal::vault
