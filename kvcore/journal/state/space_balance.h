// SpaceBalance: adds up what a run of records would cost a node whose disk is full. A deletion
// that makes room usually follows the record that does not fit, so the node reads ahead without
// chunks. All sizes are estimates. Borrows the store.
#pragma once

#include <cstdint>
#include <map>
#include "kvcore/journal/log/record.h"
#include "kvcore/model/local_store.h"

namespace kvfs::journal {

class SpaceBalance {
 public:
  enum class Verdict : uint8_t {
    kFull,
    kHasRoom,  // for the beginning of the run
    kFits,     // as a whole, once its drops and the queued ones are carried out
  };

  explicit SpaceBalance(replication::LocalStore* store) : store_(store) {}

  Status Add(const pb::Record& record);
  const Frontier& records() const { return records_; }
  bool LacksChunksOf(uint64_t ino) const { return lacking_.contains(ino); }
  Result<Verdict> Judge() const;

 private:
  struct Lacking {
    uint64_t chunks = 0;
    uint64_t bytes = 0;
    uint64_t repeatable = 0;  // the new chunks among them that no later put has named again
  };

  Status AddPut(const pb::Reference& put, uint64_t new_chunk_bytes);
  Status AddDrop(const pb::Reference& drop);

  replication::LocalStore* store_;
  Frontier records_;
  std::map<uint64_t, Lacking> lacking_;  // by inode; no entry is empty
  uint64_t freed_bytes_ = 0;
};

// Returns about how much space the queued drops will free.
Result<uint64_t> QueuedDropBytes(replication::LocalStore* store);

}  // namespace kvfs::journal
