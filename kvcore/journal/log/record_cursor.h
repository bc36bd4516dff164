// RecordCursor: reads stored records in Lamport order. Every prefix of that order contains the
// dependencies of its records. Borrows the store; sees the records of the moment it was opened.
#pragma once

#include <memory>
#include <optional>
#include <vector>

#include "kvcore/journal/log/record.h"
#include "kvcore/model/local_store.h"

namespace kvfs::journal {

class RecordCursor {
 public:
  // Covers the records that are in `upto` and not in `after`. With a `pk`, only those that change
  // that key and are not pruned.
  RecordCursor(replication::LocalStore* store, const Frontier& after, const Frontier& upto,
               ByteView pk = {});

  // Returns nullopt after the last record.
  Result<std::optional<pb::Record>> Next();

 private:
  // The remaining records of one actor.
  struct Run {
    uint64_t actor = 0;
    std::unique_ptr<replication::StoreIterator> keys;
    std::optional<pb::Record> head;
  };

  Status Fill(Run* run);

  replication::LocalStore* const store_;
  const bool uses_index_;
  std::vector<Run> runs_;
};

Result<pb::Record> ReadRecord(replication::LocalStore* store, const Dot& dot);

}  // namespace kvfs::journal
