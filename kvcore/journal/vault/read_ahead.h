// ReadAhead: fetches the chunks of files from a vault before they are read. The reader announces
// its files, so their order need not be the vault's.
//
// It only saves time. What it has not foreseen or fails to fetch is left to the ItemReader, which
// tries every copy and reports the error. One task uses it, and awaits Cancel() at the end.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <optional>
#include <utility>
#include <vector>

#include "kvcore/api/tree_rules.h"
#include "kvcore/journal/vault/bulk_read.h"

namespace kvfs::journal::vault {

class ReadAhead {
 public:
  // The reader keeps so many files announced. Small ones then still fill a BulkRead.
  static constexpr size_t kFilesAhead = 8192;

  // As TreeRules::ChunksBelow.
  using ChunksBelow =
      std::function<std::vector<client::ChunkDrop>(const client::ChunkDrop&, ByteView)>;

  ReadAhead(Archive* archive, ChunksBelow below) : archive_(archive), below_(std::move(below)) {}

  // Adds a file after the announced ones, by the top chunks of its content.
  void Announce(const std::vector<client::ChunkDrop>& tops);
  // Ends the *current* file, which is the first announced one. It need not have been read.
  void EndFile() { ++current_file_; }
  // As ItemReader::ReadChunk. It foresees the chunks of the current file, in the content's order.
  Task<Result<Bytes>> Read(Bytes id);
  // Ends the transfers that are under way, and any other call of the storage.
  Task<void> Cancel();

 private:
  struct Upcoming {
    client::ChunkDrop chunk;
    uint64_t file = 0;
    std::optional<Bytes> node;  // once it was fetched; empty if that has failed
  };
  struct Round {
    BulkRead read;
    uint64_t first_file = 0;
    uint64_t last_file = 0;
  };

  void AddTo(BulkRead* read, const client::ChunkDrop& chunk) const;
  // Fetches the nodes that come first among the upcoming chunks.
  Task<void> FetchNodes();
  Task<void> StartRounds();
  Task<void> DropFirstRound();
  std::optional<size_t> FindRound(const Bytes& id) const;

  Archive* const archive_;
  const ChunksBelow below_;
  uint64_t announced_files_ = 0;
  uint64_t current_file_ = 0;
  std::deque<Upcoming> upcoming_;  // what no round has yet, in the order of reading
  std::deque<Round> rounds_;       // all have started
};

}  // namespace kvfs::journal::vault
