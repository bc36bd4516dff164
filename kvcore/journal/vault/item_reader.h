// ItemReader: reads chunks and messages from a vault. It reads whole windows of files and keeps the
// latest, since neighbours are usually wanted next. Thread-safe.
#pragma once

#include <cstdint>
#include <list>
#include <memory>
#include <mutex>
#include <set>
#include <string>
#include <utility>

#include "kvcore/env/async_mutex.h"
#include "kvcore/journal/vault/catalog.h"
#include "kvcore/proto/journal.pb.h"

namespace kvfs::journal::vault {

pb::Item ItemAt(const Location& location, ByteView chunk);
// Parses and checks the plain bytes of one of a batch's replies.
Result<journal::pb::FetchReply> ParseReplyItem(const pb::Item& item, const Bytes& plain);

class ItemReader {
 public:
  ItemReader(Storage* storage, const Catalog* catalog, env::Scheduler* scheduler)
      : storage_(storage), catalog_(catalog), fetching_(scheduler) {}

  // All fail with kCorruption if the vault has altered the bytes.
  Task<Result<Bytes>> Read(pb::Item item);
  Task<Result<journal::pb::FetchReply>> ReadReply(pb::Item item);
  // Fails with kNotFound if the vault has no such chunk.
  Task<Result<Bytes>> ReadChunk(Bytes id);

  // Returns the files in which it has met damage since the last call.
  std::set<std::string> TakeDamaged();
  void DropWindows();

 private:
  struct Window {
    std::string file;
    uint64_t start = 0;
    uint64_t size = 0;  // that was asked for; the file may end earlier
    Bytes bytes;
  };
  using SharedWindow = std::shared_ptr<const Window>;

  // Both return a window that spans the offset. The first returns null if none is kept.
  SharedWindow FindWindow(const std::string& file, uint64_t offset);
  Task<Result<SharedWindow>> FetchWindow(std::string file, uint64_t offset);

  Storage* const storage_;
  const Catalog* const catalog_;
  env::AsyncMutex fetching_;  // so that concurrent readers fetch a window once

  std::mutex mutex_;                                    // guards the rest
  std::list<SharedWindow> windows_;                     // the latest first
  uint64_t kept_bytes_ = 0;                             // the sum of their costs
  std::set<std::pair<std::string, uint64_t>> fetched_;  // the large windows, by file and number
  std::set<std::string> damaged_;
};

}  // namespace kvfs::journal::vault
