// OwnWrites: what a client has written to the trunks of keys. It keeps the latest transactions
// whole, so that they can be replayed at a replica that has missed them, and of the earlier ones
// the state. Thread-safe.
#pragma once

#include <deque>
#include <map>
#include <mutex>
#include <vector>

#include "kvcore/client/api/types.h"
#include "kvcore/client/session/seen_states.h"
#include "kvcore/env/message_bus.h"
#include "kvcore/proto/replication.pb.h"

namespace kvfs::client {

class OwnWrites {
 public:
  using PkState = replication::PkState;
  struct Decided {
    Txn txn;
    OpId op;
    VersionId version;
    PkState state;
    HybridTime time = 0;
  };

  OwnWrites(size_t max_pks, size_t max_bytes)
      : max_bytes_(max_bytes), all_(max_pks), forgotten_(max_pks) {}

  void Add(Decided write);
  // For writes whose content is unknown, such as those of a merge.
  void AddState(const Bytes& pk, const PkState& state);

  // Whether a trunk in `state` lacks a write, which was not replayed at `replica` either.
  bool AreLacking(const Bytes& pk, const PkState& state, env::NodeId replica = 0) const;
  // Returns all writes after `state`, oldest first, or none if one of them is forgotten. They
  // follow the write that led to `state`, if it is here: it shows that this state was decided.
  std::vector<replication::pb::DecidedWrite> After(const Bytes& pk, const PkState& state) const;

  struct Replay {
    env::NodeId replica = 0;
    PkState from;  // of its trunk
    PkState to;
  };
  void NoteReplay(const Bytes& pk, const Replay& replay);
  void ForgetReplay(const Bytes& pk);
  // Returns the state that a trunk needs if the branch of `replica` is on top of it.
  PkState NeededBelow(const Bytes& pk, env::NodeId replica) const;
  const SeenStates& states() const { return all_; }

 private:
  const size_t max_bytes_;
  SeenStates all_;
  SeenStates forgotten_;      // of the writes that are not in recent_
  mutable std::mutex mutex_;  // guards the rest
  std::deque<Decided> recent_;
  size_t bytes_ = 0;
  std::map<Bytes, Replay> replays_;
};

}  // namespace kvfs::client
