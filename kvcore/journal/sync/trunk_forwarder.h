// TrunkForwarder: passes quorum transactions on to members that their primary does not reach. Such
// a member would otherwise show half of a conflict resolution, such as a file that has left one
// directory and is not yet in the other.
//
// It remembers only the latest transactions; anti-entropy repairs the rest. Thread-safe.
#pragma once

#include <deque>
#include <map>
#include <mutex>
#include <vector>

#include "kvcore/journal/sync/shared.h"
#include "kvcore/replication/primary/replicated_primary.h"

namespace kvfs::journal {

class TrunkForwarder {
 public:
  TrunkForwarder(const Shared& shared, replication::ReplicatedPrimary* primary)
      : shared_(shared), primary_(primary) {}

  // Notes a transaction that this replica has applied.
  void Note(const replication::pb::ApplyRequest& transaction);
  // The background job. Returns when the node stops.
  Task<void> Run();

 private:
  struct Change {
    uint64_t number = 0;
    int64_t noted_micros = 0;
    uint64_t layout = 0;
    Bytes pk;
    replication::PkState state;  // its epoch names the primary
  };
  struct Route {
    env::NodeId primary = 0;
    env::NodeId member = 0;

    auto operator<=>(const Route&) const = default;
  };

  // Returns the routes that have changes to forward, and whose member can accept them now.
  std::vector<Route> DueRoutes() const;
  // Returns the latest change of each key that the member may have missed. Requires mutex_.
  std::vector<Change> MissedOn(Route route) const;
  Task<Status> Forward(Route route);
  // Returns OK once the member has the change or a later state of its key.
  Task<Status> Deliver(env::NodeId member, const Change* change);

  const Shared shared_;
  replication::ReplicatedPrimary* const primary_;
  mutable std::mutex mutex_;                // guards the rest
  std::deque<Change> changes_;              // with consecutive numbers
  std::map<env::NodeId, uint64_t> latest_;  // the number of each primary's last change
  std::map<Route, uint64_t> forwarded_;     // up to this number
};

}  // namespace kvfs::journal
