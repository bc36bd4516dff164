// BatchWriter: writes the packs of one batch, and then its log file. It fills a pack while the
// previous one is on its way. One task uses it, and awaits Drain() before it is destroyed.
#pragma once

#include <cstdint>
#include <optional>
#include <set>

#include "kvcore/journal/vault/archive.h"

namespace kvfs::journal::vault {

class BatchWriter {
 public:
  BatchWriter(Archive* archive, env::NodeId self, uint64_t pack_bytes);

  // Whether the chunk was added, although the catalog may not have it yet.
  bool IsPending(const Bytes& id) const { return filling_.contains(id) || sent_.contains(id); }
  uint64_t chunk_bytes() const { return chunk_bytes_; }
  // The batch so far.
  pb::Batch* batch() { return &batch_; }

  Task<Status> AddChunk(Bytes id, Bytes data);
  // `items` is a list of batch().
  Task<Status> AddMessage(Bytes message, google::protobuf::RepeatedPtrField<pb::Item>* items);
  // Ends the present pack, if it is worth a file.
  Task<Status> EndLargePack();
  // Writes the log file, after all packs.
  Task<Status> Commit();
  // Waits for the file that is on its way.
  Task<Status> Drain();

 private:
  Task<Status> Send(std::optional<pb::Batch> batch);
  DataFileBuilder& builder();

  Archive* const archive_;
  const uint64_t pack_bytes_;
  int64_t last_millis_ = 0;
  uint64_t chunk_bytes_ = 0;
  pb::Batch batch_;
  std::optional<DataFileBuilder> builder_;
  std::set<Bytes> filling_;  // the chunks of builder_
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
