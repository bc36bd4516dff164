// JournalStream: fetches the records that this node lacks from each of its peers, and adds them to
// the journal. The receiver drives the stream, so at most two replies per peer are in memory.
// Thread-safe.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <set>

#include "kvcore/journal/content/chunk_fetcher.h"
#include "kvcore/journal/state/log_syncer.h"
#include "kvcore/journal/state/space_balance.h"
#include "kvcore/journal/sync/base_joiner.h"
#include "kvcore/journal/sync/record_stash.h"

namespace kvfs::journal {

class JournalStream {
 public:
  struct Parts {
    LogSyncer* syncer = nullptr;
    ChunkFetcher* chunks = nullptr;
    RecordStash* stash = nullptr;
    BaseJoiner* joiner = nullptr;
    env::TaskSet* tasks = nullptr;
    std::function<Task<void>()> before_record;
  };

  JournalStream(const Shared& shared, Parts parts) : shared_(shared), parts_(std::move(parts)) {}

  // Starts fetching from `peer`, unless that is running. It ends when nothing is left to exchange
  // with a node that is not a member, or while this node is not one.
  void Connect(env::NodeId peer);

  // Exchanges progress with `peer` now, without records.
  Task<Status> Refresh(env::NodeId peer);
  // As in client::LocalReplica.
  Task<void> SkipRestOf(uint64_t ino);

 private:
  struct Link;
  struct ParkedCall;

  bool IsWanted(env::NodeId peer) const;
  // Returns a peer that is no farther than `author` and can pass on its records, or 0.
  env::NodeId ForwarderFor(env::NodeId author) const;
  Task<void> Run(env::NodeId peer);
  Task<Result<pb::FetchReply>> Fetch(Link* link, Frontier received);
  Task<Result<pb::FetchReply>> Call(env::NodeId peer, pb::FetchRequest request,
                                    int64_t timeout_micros);
  // Leaves the request at the peer until that has news, or this node becomes active.
  Task<Result<pb::FetchReply>> Park(env::NodeId peer, pb::FetchRequest request);
  Task<void> AwaitParked(env::NodeId peer, pb::FetchRequest request,
                         std::shared_ptr<ParkedCall> call);
  Task<void> Recall(env::NodeId peer);
  // Applies the reply, or only reads it while the disk is full.
  Task<Status> TakeReply(Link* link, pb::FetchReply* reply);
  Status ReadAhead(Link* link, const pb::FetchReply& reply);
  Task<Status> ApplyReply(Link* link, pb::FetchReply* reply);
  Task<Status> ApplyRecord(Link* link, Received* received, int index);
  // Applies the link's stashed records if they are complete.
  Task<Status> Unstash(Link* link);

  const Shared shared_;
  const Parts parts_;
  std::mutex mutex_;  // guards the rest
  std::set<env::NodeId> connected_;
  std::map<env::NodeId, SpaceBalance> blocked_;  // the records that did not fit last, by peer
  Frontier forced_;                              // to be applied even if their chunks do not fit
};

}  // namespace kvfs::journal
