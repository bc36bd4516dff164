// JournalStream: fetches the records that this node lacks from each of its peers, and adds them to
// the journal. The receiver drives the stream, so at most two replies per peer are in memory.
// Thread-safe.
#pragma once

#include <functional>
#include <mutex>
#include <set>

#include "kvcore/journal/sync/log_syncer.h"

namespace kvfs::journal {

class JournalStream {
 public:
  using RecordListener = std::function<void(const pb::Record&)>;

  // `on_record` is called after each record is added; it must not wait.
  JournalStream(const Shared& shared, LogSyncer* syncer, env::TaskSet* tasks,
                RecordListener on_record)
      : shared_(shared), syncer_(syncer), tasks_(tasks), on_record_(std::move(on_record)) {}

  // Starts fetching from `peer`, unless that is running. It ends when nothing is left to exchange
  // with a node that is not a member, or while this node is not one.
  void Connect(env::NodeId peer);

  // Exchanges progress with `peer` now, without records.
  Task<Status> Refresh(env::NodeId peer);

 private:
  struct Link;

  bool IsWanted(env::NodeId peer) const;
  Task<void> Run(env::NodeId peer);
  Task<Result<pb::FetchReply>> Fetch(Link* link, Frontier received);
  Task<Result<pb::FetchReply>> Call(env::NodeId peer, pb::FetchRequest request,
                                    int64_t timeout_micros);
  Task<Status> ApplyReply(const Link* link, pb::FetchReply* reply);
  Task<Status> ApplyRecord(const Link* link, const pb::Record* record,
                           std::map<Bytes, Bytes>* received_chunks);
  // Stores one chunk with the references of `record` to it. Returns false if `peer` lacks it.
  Task<Result<bool>> StoreChunk(const Link* link, replication::pb::PutChunkRequest put);

  const Shared shared_;
  LogSyncer* const syncer_;
  env::TaskSet* const tasks_;
  const RecordListener on_record_;
  std::mutex mutex_;  // guards connected_
  std::set<env::NodeId> connected_;
};

}  // namespace kvfs::journal
