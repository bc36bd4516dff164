// OwnWrites: what a client has written to the trunks of keys. It keeps the latest transactions
// whole, so that they can be replayed at a replica that has missed them, and the operations of the
// latest merges, which such a replica may still have in its branch. Of the earlier ones it keeps
// the state. Thread-safe.
#pragma once

#include <deque>
#include <map>
#include <mutex>
#include <optional>
#include <vector>

#include "kvcore/api/types.h"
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
  // A trunk in `state` contains the merged branch, whose latest writes were `ops`.
  void AddMerge(const Bytes& pk, const PkState& state, std::vector<OpId> ops);
  // For writes of which nothing else is known, such as those of an earlier process.
  void AddState(const Bytes& pk, const PkState& state);

  // Whether a trunk in `state` lacks a write, which was not replayed at `replica` either.
  bool AreLacking(const Bytes& pk, const PkState& state, env::NodeId replica = 0) const;

  // What separates a lagging trunk from the client's last write.
  struct Gap {
    std::vector<OpId> merged;  // cannot be replayed; the replica's branch must have them
    // To replay, oldest first. They follow the write that led to the trunk's state, if it is here:
    // it shows that this state was decided.
    std::vector<replication::pb::DecidedWrite> writes;
    PkState end;  // of the last write or merge
  };
  // Returns nullopt if a write or merge after `state` is forgotten.
  std::optional<Gap> After(const Bytes& pk, const PkState& state) const;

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
  struct Merge {
    Bytes pk;
    PkState state;
    std::vector<OpId> ops;
  };

  const size_t max_bytes_;
  SeenStates all_;
  SeenStates forgotten_;      // of what is in neither recent_ nor merges_
  mutable std::mutex mutex_;  // guards the rest
  std::deque<Decided> recent_;
  size_t bytes_ = 0;
  std::deque<Merge> merges_;
  std::map<Bytes, Replay> replays_;
};

}  // namespace kvfs::client
