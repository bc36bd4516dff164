// BatchWriter: writes the packs of one batch, then its log file, and then the *twin* of that, with
// a second copy of all messages. It fills a file while the previous one is on its way. One task
// uses it, and awaits Drain() before it is destroyed.
#pragma once

#include <cstdint>
#include <optional>
#include <set>

#include "kvcore/journal/vault/archive.h"

namespace kvfs::journal::vault {

class BatchWriter {
 public:
  enum class Message : uint8_t { kReply, kPage };

  BatchWriter(Archive* archive, env::NodeId self, uint64_t pack_bytes, bool has_twin);

  // Whether the chunk was added, although the catalog may not have it yet.
  bool IsPending(const Bytes& id) const { return filling_.contains(id) || sent_.contains(id); }
  uint64_t chunk_bytes() const { return chunk_bytes_; }
  // The batch so far, without its messages and packs.
  pb::Batch* batch() { return &batch_; }

  Task<Status> AddChunk(Bytes id, Bytes data);
  Task<Status> AddMessage(Message kind, Bytes message);
  // Ends the present pack, if it is worth a file.
  Task<Status> EndLargePack();
  // Writes the log files, after all packs.
  Task<Status> Commit();
  // Waits for the file that is on its way.
  Task<Status> Drain();

 private:
  // One of the two, so far.
  struct Copy {
    std::optional<DataFileBuilder> builder;
    pb::Batch parts;  // only its messages and packs
  };

  Task<Status> AddMessageTo(Copy* copy, Message kind, const Bytes* message);
  Task<Status> Send(Copy* copy, bool is_last);
  DataFileBuilder& BuilderOf(Copy* copy);

  Archive* const archive_;
  const uint64_t pack_bytes_;
  int64_t last_millis_ = 0;
  uint64_t chunk_bytes_ = 0;
  pb::Batch batch_;
  Copy first_;  // it has the chunks
  Copy twin_;
  std::set<Bytes> filling_;  // the chunks of first_.builder
  std::set<Bytes> sent_;     // and those of sending_
  std::optional<Task<Status>> sending_;
  struct Sent {
    DataFile file;
    uint64_t size = 0;
    pb::Key key;
  };
  std::optional<Sent> unlisted_;  // the file of sending_
};

}  // namespace kvfs::journal::vault
