// Service: answers the requests of peers: reads them, checks them, and hands them to the replica
// or the primary of this node. Borrowed parts, no state; thread-safe.
#pragma once

#include "kvcore/model/peers.h"
#include "kvcore/replication/primary/branches.h"
#include "kvcore/replication/primary/replicated_primary.h"
#include "kvcore/replication/replica/replica.h"

namespace kvfs::replication {

class Service {
 public:
  // `branches`: or none; then nothing is done without a majority.
  Service(Replica* replica, ReplicatedPrimary* primary, Branches* branches = nullptr)
      : replica_(replica), primary_(primary), branches_(branches) {}

  // `realm`: what whoever asks is limited to. kInvalidArgument: not a request of ours, or it lies
  // outside. Other errors: this node cannot do it now.
  Task<Result<Bytes>> Handle(env::NodeId from, Method method, Bytes body, Realm realm = {});

 private:
  // Of what is done without a majority, and afterwards.
  Task<Result<Bytes>> HandleBranch(env::NodeId from, Method method, Bytes body);

  Replica* const replica_;
  ReplicatedPrimary* const primary_;
  Branches* const branches_;
};

}  // namespace kvfs::replication
