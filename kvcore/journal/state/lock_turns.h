// LockTurns: orders the changes of locks among machines that reach each other but no majority.
//
// Such a change is a record of its author, and two at once would both count. So the author first
// takes the item's *turn* from the *arbiter*, which is the first of the reachable members. The
// arbiter remembers only who has the turn and the last change, so no turn waits behind a backlog of
// records. Borrows `shared`. Thread-safe.
#pragma once

#include <map>
#include <mutex>

#include "kvcore/journal/state/shared.h"

namespace kvfs::journal {

class LockTurns {
 public:
  explicit LockTurns(const Shared& shared) : shared_(shared) {}

  // Returns the arbiter, once this node has the turn and all earlier changes of the item. Fails
  // with kBusy if those changes do not arrive in time.
  Task<Result<env::NodeId>> Take(client::ItemKey key, int64_t deadline);
  // Ends the turn. The change, if any, is among this node's records.
  Task<void> End(env::NodeId arbiter, client::ItemKey key, bool has_changed);

  // As the arbiter.
  Result<pb::TurnReply> Serve(env::NodeId from, const pb::TurnRequest& request);

 private:
  struct Turn {
    env::NodeId holder = 0;
    int64_t until_micros = 0;  // covers a holder that has crashed, or whose last message is lost
    env::NodeId author = 0;    // of the last change
    Dot change{};
  };

  struct Answer {
    env::NodeId arbiter = 0;
    pb::TurnReply reply;
  };

  Task<Result<pb::TurnReply>> Ask(env::NodeId arbiter, pb::TurnRequest request);
  // Tries each arbiter in order, up to this node itself.
  Task<Result<Answer>> AskFirst(const pb::TurnRequest* request);
  // Whether some reachable member may still get the change from its author.
  bool IsUnderWay(const Turn& turn) const;

  const Shared shared_;
  std::mutex mutex_;                               // guards the next
  std::map<std::pair<Bytes, Bytes>, Turn> turns_;  // by pk and ck
};

}  // namespace kvfs::journal
