// BranchLog: the writes to a large branch in their order, so that it can be merged and copied in
// slices (doc/design/replication.md, rule 32). A *batch* is one write to the branch; a *slice* is
// a run of whole batches. Small branches have no log and travel whole.
//
// Borrows the store. All calls require the lock of the key's partition.
#pragma once

#include <vector>

#include "kvcore/model/branch_note.h"
#include "kvcore/model/local_store.h"
#include "kvcore/proto/replication.pb.h"

namespace kvfs::replication {

class BranchLog {
 public:
  BranchLog(LocalStore* store, ByteView pk);

  const Bytes& prefix() const { return prefix_; }
  Result<bool> Exists() const;

  // Returns the writes that start the log, with the present branch as its first batch.
  Result<std::vector<StoreWrite>> Start() const;
  // Returns the writes that log `batch`, which must include the branch's note.
  Result<std::vector<StoreWrite>> Append(const std::vector<StoreWrite>& batch) const;

  // Fills in the page of about `page_bytes` that follows the request's cursor. The first page
  // begins at the first batch that `request.have()` lacks. `held` is the branch's note.
  Status ReadPage(const pb::BranchPageRequest& request, const BranchCounts& held,
                  uint64_t page_bytes, pb::BranchPageReply* reply) const;

 private:
  Bytes BatchPrefix(uint64_t position) const;
  // Returns the position from which the batches are not contained in `have`.
  Result<uint64_t> FirstBeyond(const BranchCounts& have, uint64_t last) const;
  Status AddEarlyOutcomes(uint64_t before, pb::BranchPageReply* reply) const;

  LocalStore* const store_;
  const Bytes branch_prefix_;
  const Bytes prefix_;
};

}  // namespace kvfs::replication
