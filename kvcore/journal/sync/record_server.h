// RecordServer: answers peers' requests for journal records. A request says what the peer has,
// which is also its acknowledgement. Thread-safe.
#pragma once

#include <map>
#include <mutex>

#include "kvcore/env/async_mutex.h"
#include "kvcore/journal/state/shared.h"
#include "kvcore/journal/sync/record_stash.h"
#include "kvcore/journal/sync/reply_builder.h"

namespace kvfs::journal {

inline constexpr uint32_t kMaxFetchBytes = 8U << 20;

class RecordServer {
 public:
  RecordServer(const Shared& shared, const RecordStash* stash)
      : shared_(shared), stash_(stash), finder_mutex_(shared.scheduler) {}

  // Waits until there are records for `from`, or other news, or the request's time is over.
  Task<Result<pb::FetchReply>> Serve(env::NodeId from, pb::FetchRequest request);
  // Returns one chunk as the stream sends it to a full member, so as a delta if possible.
  Task<Result<pb::FetchReply>> ServeChunk(env::NodeId from, pb::Reference put);
  // As in client::LocalReplica.
  Task<void> SetBaseFinder(client::LocalReplica::BaseFinder finder);

 private:
  struct Wanted;

  Wanted FindWanted(env::NodeId from, const pb::FetchRequest& request) const;
  // Whether this node stores the next ones of the settled records that the peer lacks.
  bool KeepsSettledFor(env::NodeId from, const pb::FetchRequest& request) const;
  // Whether a peer that has `after` should get this node's own records from `forwarder`.
  bool LeavesTo(env::NodeId forwarder, const Frontier& after) const;
  // Returns how long the next reply waits, so that a program that syncs in a loop fills few
  // replies.
  int64_t TakePause(env::NodeId from);
  Task<void> Hold(env::NodeId from, const pb::FetchRequest* request, uint64_t number);
  Task<Result<pb::FetchReply>> Build(env::NodeId from, const pb::FetchRequest* request,
                                     Wanted wanted);
  Task<std::vector<client::ChunkDrop>> FindBases(client::ChunkRef ref);

  const Shared shared_;
  const RecordStash* const stash_;
  env::AsyncMutex finder_mutex_;  // held while the finder runs
  client::LocalReplica::BaseFinder finder_;
  std::mutex mutex_;
  std::map<env::NodeId, int64_t> busy_until_;    // for TakePause(); under mutex_
  std::map<env::NodeId, StreamMemory> streams_;  // except while a reply is built; under mutex_
};

}  // namespace kvfs::journal
