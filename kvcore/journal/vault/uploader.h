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
  enum class Room : uint8_t {
    kAmple,
    kReserve,       // it deletes the reserve, and writes no twin
    kNoNewContent,  // and leaves out the chunks of which the vault has no copy
  };
  struct Plan {
    bool is_checkpoint = false;
    Room room = Room::kAmple;
    Frontier held{};  // the records that it need not write
    pb::Keep keep{};
    Retention retention{};
    uint64_t pack_bytes = 0;
  };

  // `contents` is of the catalog as it is now.
  Uploader(const Host* host, Archive* archive, ChunkUpload* chunks, const Contents* contents,
           Plan plan);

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
  void ReportFiles();
  Status AddSupplies();
  Result<bool> HasNews();
  Task<Status> AddRecords();
  Task<Status> AddTree();

  const Host* const host_;
  Journal* const journal_;
  Archive* const archive_;
  ChunkUpload* const chunks_;
  const Contents* const contents_;
  const Plan plan_;
  BatchWriter writer_;
  ChunkUpload::Findings findings_;
  Snapshot snapshot_;
};

}  // namespace kvfs::journal::vault
