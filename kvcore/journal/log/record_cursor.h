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
  // Covers the records that are in `upto` and not in `after`.
  RecordCursor(replication::LocalStore* store, const Frontier& after, const Frontier& upto);

  // Returns nullopt after the last record.
  Result<std::optional<pb::Record>> Next();

 private:
  // The remaining records of one actor.
  struct Run {
    std::unique_ptr<replication::StoreIterator> keys;
    std::optional<pb::Record> head;
  };

  static Status Fill(Run* run);

  std::vector<Run> runs_;
};

Result<pb::Record> ReadRecord(replication::LocalStore* store, const Dot& dot);
// Reads a stored frontier; an absent one is empty.
Result<Counts> ReadFrontier(replication::LocalStore* store, ByteView key);

}  // namespace kvfs::journal
