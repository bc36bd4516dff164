// ItemReader: the reads of items by a ClusterClient. It completes the multi-key commits that a read
// runs into, fills the ItemCache, and answers from that cache where the caller allows it.
//
// Borrows its parts. Thread-safe.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "kvcore/client/cache/item_cache.h"
#include "kvcore/client/cache/watcher.h"
#include "kvcore/client/commit/two_phase_committer.h"
#include "kvcore/client/session/single_key_client.h"

namespace kvfs::client {

class ItemReader {
 public:
  using Items = std::vector<std::optional<Item>>;
  enum class Source : uint8_t { kReplicas, kCacheOrReplicas };

  struct Parts {
    SingleKeyClient* keys = nullptr;
    TwoPhaseCommitter* committer = nullptr;
    ItemCache* cache = nullptr;
    Watcher* watcher = nullptr;
    env::Clock* clock = nullptr;
  };

  explicit ItemReader(const Parts& parts) : parts_(parts) {}

  // As Client::GetMany. Reads the partition keys in parallel, each in one state.
  Task<Result<Items>> Get(std::vector<ItemKey> keys, Source source, env::Deadline deadline);
  // As Client::Scan.
  Task<Result<ScanPage>> Scan(Bytes pk, CkRange range, uint32_t limit, Source source,
                              env::Deadline deadline);
  // Sends `request`, and repeats it if it met the intent of a commit that has happened.
  Task<Result<replication::pb::ReadReply>> Read(replication::pb::ReadRequest request,
                                                env::Deadline deadline);

 private:
  Task<Result<Items>> GetOfKey(Bytes pk, std::vector<Bytes> cks, Source source,
                               env::Deadline deadline);
  int64_t Now() const { return parts_.clock->MonotonicMicros(); }

  const Parts parts_;
};

}  // namespace kvfs::client
