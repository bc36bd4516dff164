// ConflictWatch: reports each conflict that any mount records from now on. Not thread-safe.
#pragma once

#include <atomic>
#include <functional>
#include <set>
#include <string>

#include "kvcore/api/client.h"
#include "kvcore/base/task.h"

namespace kvfs::fs {

class ConflictWatch {
 public:
  using Report = std::function<void(const std::string& text)>;

  // Borrows `client`. With a null `report`, Poll does nothing.
  ConflictWatch(client::Client* client, Report report)
      : client_(client), report_(std::move(report)), since_(client->Now()) {}

  // Reads one page of the notes, so that its cost does not grow with their number.
  Task<void> Poll();
  // How many conflicts it has found. May be called from any thread.
  uint64_t count() const { return count_; }

 private:
  client::Client* const client_;
  const Report report_;
  const client::HybridTime since_;
  std::atomic<uint64_t> count_ = 0;
  Bytes next_;  // where the next page begins; empty: at the first note
  // Keys of the reported notes that the last pass met, and that this one has met so far.
  std::set<Bytes> before_;
  std::set<Bytes> seen_;
};

}  // namespace kvfs::fs
