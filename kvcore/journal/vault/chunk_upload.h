// ChunkUpload: keeps a vault supplied with the chunks that this machine's tree names.
//
// It walks the whole tree once in each process, and after each setback of the catalog. Otherwise it
// follows the puts of all new records, whoever wrote them, and the files of content jobs, whose
// puts are incomplete. One task uses it, but any may call Touch() and checked().
#pragma once

#include <cstdint>
#include <mutex>
#include <optional>
#include <set>
#include <vector>

#include "kvcore/journal/vault/batch_writer.h"
#include "kvcore/journal/vault/host.h"

namespace kvfs::journal::vault {

class ChunkUpload {
 public:
  struct TouchedFile {
    client::ChunkRef file;
    std::vector<client::ChunkDrop> tops;
  };
  // What an upload has found.
  struct Findings {
    std::set<client::ChunkRef> incomplete;  // files with content that is neither here nor there
    std::set<client::ChunkRef> withheld;    // files that may lack inline bytes here
    bool needs_retired = false;             // the only copy of a chunk is in such a file
    bool defers_new_chunks = false;         // set by the caller; their files count as incomplete
  };

  ChunkUpload(const Host* host, Archive* archive) : host_(host), archive_(archive) {}

  // Call it under the journal's write lock, for the files of new content jobs.
  void Touch(const std::vector<client::ChunkRef>& files);
  // Returns the records that it no longer needs to read, or nullopt if it needs none.
  std::optional<Frontier> checked() const;
  // Makes the next upload walk the whole tree. Call it after a failure.
  void Invalidate();

  // Uploads most of what is lacking, while the tree goes on changing.
  Task<Status> CatchUp(BatchWriter* writer, Findings* findings);
  // These two complete it for the records at one moment. The first requires the write lock, and
  // no chunk may be dropped from then on. Both fail with kBusy if too much has changed.
  Result<std::vector<TouchedFile>> TakeTouched();
  Task<Status> Complete(Frontier records, std::vector<TouchedFile> touched, BatchWriter* writer,
                        Findings* findings);

 private:
  Result<TouchedFile> Resolve(const client::ChunkRef& file) const;
  Task<Status> Sweep(BatchWriter* writer, Findings* findings);
  Task<Status> AddPuts(Frontier records, BatchWriter* writer, Findings* findings);
  Task<Status> AddFile(TouchedFile file, BatchWriter* writer, Findings* findings);
  // Returns the bytes of a node of a content tree.
  Task<Result<Bytes>> AddChunk(client::ChunkDrop chunk, BatchWriter* writer, Findings* findings);
  bool IsSuperseded(const journal::pb::Record& record, const journal::pb::Reference& put,
                    const Frontier& records) const;

  const Host* const host_;
  Archive* const archive_;
  uint64_t swept_at_ = 0;  // Catalog::setbacks()

  mutable std::mutex mutex_;         // guards the rest
  std::optional<Frontier> checked_;  // nullopt: the next upload walks the tree
  std::set<client::ChunkRef> touched_;
};

}  // namespace kvfs::journal::vault
