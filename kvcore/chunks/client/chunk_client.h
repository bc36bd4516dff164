// ChunkClient: chunks at their homes. A put is done when a majority of a chunk's homes, or as many
// as its level asks for, has the bytes and the reference; a read takes the bytes from any home and
// checks their hash. Where no majority answers fallbacks stand in for the homes, until they have
// handed the chunk over: a sloppy quorum (DeCandia et al., "Dynamo", 2007, section 4.6).
//
// Owned by the ClusterClient; borrowed parts. Thread-safe.
#pragma once

#include <memory>
#include <mutex>
#include <span>
#include <string>
#include <vector>

#include "kvcore/api/types.h"
#include "kvcore/chunks/client/chunk_batcher.h"
#include "kvcore/chunks/client/transfer_window.h"
#include "kvcore/env/clock.h"
#include "kvcore/env/task_set.h"
#include "kvcore/model/chunk_plan.h"
#include "kvcore/model/epoch.h"
#include "kvcore/model/peers.h"
#include "kvcore/proto/storage.pb.h"
#include "kvcore/replication/quorum/level.h"
#include "kvcore/replication/quorum/placement.h"
#include "kvcore/replication/quorum/site_relay.h"

namespace kvfs::client {

struct ChunkClientOptions {
  uint32_t partition_bits = 8;
  int64_t put_micros = 5'000'000;   // what a home gets to store a chunk
  int64_t read_micros = 2'000'000;  // and to hand one out
  int64_t drop_micros = 2'000'000;
  // How long a put that has its majority waits for the other homes: what does not reach them now
  // they lack until they are repaired.
  int64_t linger_micros = 200'000;
  // How long a put that some home has stored waits for a majority before it goes on without.
  int64_t degrade_micros = 1'000'000;
  int64_t retry_micros = 50'000;
  // Bounds on the bytes that one commit has in flight (TransferWindow).
  uint64_t min_window_bytes = 512u << 10;
  uint64_t max_window_bytes = 12u << 20;
  env::NodeId local_node = 0;        // in this process, and so read first; 0: none
  std::string datacentre;            // the own one: to others goes one message each; empty: any
  // A put without a majority still waits for a second datacentre, unless that is unreachable.
  bool awaits_second_site = false;
  // Of puts; never less than a majority.
  replication::Level level = replication::Level::kQuorum;
};

class ChunkClient {
 public:
  ChunkClient(const ChunkClientOptions& options, const replication::Placement* placement,
              replication::Peers* peers, env::Clock* clock, env::Scheduler* scheduler)
      : options_(options),
        placement_(placement),
        peers_(peers),
        clock_(clock),
        scheduler_(scheduler),
        relay_(peers),
        window_(options.min_window_bytes, options.max_window_bytes),
        tasks_(scheduler),
        batcher_(peers, scheduler, &tasks_) {}

  struct Stored {
    bool degraded = false;  // some by fewer than a majority
  };
  // Every put with this stamp (replication/chunk_home.h). kNotFound: one without bytes, of a chunk
  // that nobody has. kUnavailable: no majority by `deadline`; some may have happened. `available`:
  // what fewer homes have, or fallbacks, is enough, if they see to it that the others get it.
  // The puts are durable on success. The deadline moves on while they make progress.
  Task<Result<Stored>> Put(std::vector<ChunkPut> puts, replication::PkState stamp, int64_t deadline,
                           bool available = false);
  // What cannot be reached keeps its references, and the bytes with them.
  Task<void> Drop(std::vector<ChunkDrop> drops, replication::PkState stamp);
  // Has the drops that start while the result exists share messages.
  ChunkBatcher::Cork Cork() { return ChunkBatcher::Cork(&batcher_); }
  // Of a chunk; cut at its end. Size 0: all of it.
  struct Part {
    uint32_t offset = 0;
    uint32_t size = 0;
  };
  // A whole chunk is held against its name, a part against the checksums of its home and of the
  // message (doc/design/content.md). kNotFound; kUnavailable; kCorruption: nobody reached has it
  // sound.
  Task<Result<Bytes>> Read(ChunkId id, Part part, int64_t deadline) {
    return Find(id, part, deadline, Absence::kAtHomes);
  }
  Task<Result<ChunkInfo>> Info(ChunkId id);
  Task<Result<ChunkCopies>> Copies(ChunkId id);
  // As Client::ListReferences.
  Task<Result<ReferencePage>> List(ReferenceCursor cursor);

  // Returns when nothing runs. No call may come afterwards.
  Task<void> Close() { return tasks_.Drain(); }

 private:
  class Round;
  // Who must have said that he has no such chunk before it counts as not found.
  enum class Absence : uint8_t { kAtHomes, kAtFallbacksToo };

  uint32_t PartitionOf(const ChunkId& id) const;
  std::vector<env::NodeId> HomesOf(const ChunkId& id) const;
  std::vector<env::NodeId> HomesAndCachesOf(const ChunkId& id) const;
  // Puts `changes` with one message per node.
  Task<Result<Stored>> PutBatch(std::span<const replication::ChunkChange> changes,
                                replication::PkState stamp, int64_t deadline, bool available);
  Task<Result<Stored>> PutOne(replication::pb::PutChunkRequest request,
                              std::optional<ByteView> data, int64_t deadline, bool available);
  // Has `homes`, which have stored it, hand it to the others, and fallbacks with them until they
  // are as many as a majority. OK: at least one does.
  Task<Status> Hint(std::vector<env::NodeId> homes, replication::pb::PutChunkRequest request,
                    std::optional<ByteView> data);
  // `available`: ends before all have answered, where the others are silent for long.
  Task<std::shared_ptr<Round>> PutOnce(replication::Electorate electorate, Bytes body,
                                       bool available);
  // Puts and drops may come twice, so where the home has started anew meanwhile, and the first call
  // went to its former life, there is time for a second.
  Task<Result<Bytes>> CallAgain(env::NodeId home, replication::Method method,
                                std::shared_ptr<const Bytes> body, int64_t micros);
  Task<void> PutAt(env::NodeId home, std::shared_ptr<const Bytes> body,
                   std::shared_ptr<Round> round, bool available);
  Task<void> PutAtSite(std::vector<env::NodeId> homes, std::shared_ptr<const Bytes> body,
                       std::shared_ptr<Round> round, bool available);
  void TakeAnswer(env::NodeId home, const Result<Bytes>& answer,
                  const std::shared_ptr<Round>& round, bool available);
  // Returns true once the chunk is in two datacentres, or no second one can take it. Where only this
  // client cannot reach the second, a holder passes the chunk on.
  Task<bool> CoverSecondSite(std::shared_ptr<Round> round,
                             const replication::pb::PutChunkRequest* request,
                             std::optional<ByteView> data);
  Task<Status> HintAt(env::NodeId node, std::shared_ptr<const Bytes> body);
  // The next three: chunk_reads.cc.
  Task<Result<Bytes>> Find(ChunkId id, Part part, int64_t deadline, Absence absence);
  // From the first that has it sound. kNotFound, kCorruption: all of them have answered.
  Task<Result<Bytes>> ReadAt(std::vector<env::NodeId> nodes, ChunkId id, Part part);
  Task<ChunkCopies> CopiesAt(std::vector<env::NodeId> nodes, ChunkId id);
  Task<void> DropAt(env::NodeId home, std::shared_ptr<const Bytes> body);

  const ChunkClientOptions options_;
  const replication::Placement* const placement_;
  replication::Peers* const peers_;
  env::Clock* const clock_;
  env::Scheduler* const scheduler_;
  replication::SiteRelay relay_;
  TransferWindow window_;
  env::TaskSet tasks_;
  ChunkBatcher batcher_;
};

}  // namespace kvfs::client
