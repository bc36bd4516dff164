// BaseJoiner: brings this node's base up to date with a peer's, which must precede that peer's
// records (doc/design/converting.md). Thread-safe.
#pragma once

#include <map>
#include <mutex>

#include "kvcore/journal/convert/base_store.h"
#include "kvcore/journal/state/log_syncer.h"
#include "kvcore/journal/state/shared.h"
#include "kvcore/journal/sync/tree_copier.h"

namespace kvfs::journal {

class BaseJoiner {
 public:
  BaseJoiner(const Shared& shared, LogSyncer* syncer, TreeCopier* copier)
      : shared_(shared), syncer_(syncer), copier_(copier) {}

  // Takes in what a peer's request or reply says.
  Status Note(env::NodeId peer, const pb::BaseState& state);
  // Returns OK once this node's tree has all that a peer in `state` builds on: its base, and the
  // records that it has deleted. `order` is a Lamport time after those.
  Task<Status> Meet(env::NodeId peer, pb::BaseState state, uint64_t order);
  // Whether Meet() has succeeded for the state that the peer has reported last.
  bool HasMet(env::NodeId peer) const;

 private:
  struct Peer {
    uint64_t reported = 0;  // digests
    std::optional<uint64_t> met;
  };

  Task<Status> CopyOrRetire(env::NodeId peer, uint64_t digest, uint64_t order);
  Task<Status> Join(env::NodeId peer, uint64_t order);
  Task<Status> JoinKeys(env::NodeId peer, const std::vector<Bytes>* pks);
  Task<Result<pb::BasePage>> AskFor(env::NodeId peer, Bytes pk, Bytes after);
  Task<Result<BasePart>> FetchKey(env::NodeId peer, Bytes pk);

  const Shared shared_;
  LogSyncer* const syncer_;
  TreeCopier* const copier_;

  mutable std::mutex mutex_;  // guards peers_
  std::map<env::NodeId, Peer> peers_;
};

}  // namespace kvfs::journal
