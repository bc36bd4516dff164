// Uploader: writes one batch or checkpoint with all that the vault lacks, and this machine's report
// (doc/design/vault.md). It writes nothing if there is no news. One task uses it, once.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <vector>

#include "kvcore/journal/log/record_cursor.h"
#include "kvcore/journal/vault/chunk_upload.h"

namespace kvfs::journal::vault {

// Whether this node still stores the records that lead from `held` to its own.
Result<bool> StoresRecordsAfter(const Journal& journal, const Frontier& held);

class Uploader {
 public:
  // `contents` is of the catalog as it is now.
  Uploader(const Host* host, Archive* archive, ChunkUpload* chunks, const Contents* contents,
           bool is_checkpoint, bool uses_reserve);

  // Returns how many files lack content, both here and in the vault.
  Task<Result<uint64_t>> Run();

 private:
  // The journal at one moment.
  struct Snapshot {
    Journal::Extent extent;
    Frontier base;
    Acknowledgements acknowledged;
    std::vector<ChunkUpload::TouchedFile> touched;
    std::optional<RecordCursor> records;
    std::unique_ptr<replication::StoreIterator> tree;  // of a checkpoint
  };

  Task<Status> Write();
  Task<Status> TakeSnapshot();
  Task<Status> CompleteChunks();
  Status FillReport();
  Status AddSupplies();
  Result<bool> HasNews();
  Task<Status> AddRecords();
  Task<Status> AddTree();

  const Host* const host_;
  Journal* const journal_;
  Archive* const archive_;
  ChunkUpload* const chunks_;
  const Contents* const contents_;
  const bool is_checkpoint_;
  const bool uses_reserve_;
  BatchWriter writer_;
  ChunkUpload::Findings findings_;
  Snapshot snapshot_;
};

}  // namespace kvfs::journal::vault
