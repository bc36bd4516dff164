// Service: answers the requests of peers: reads them, checks them, and hands them to the replica
// or the primary of this node. Borrowed parts, no state; thread-safe.
#pragma once

#include "kvcore/model/peers.h"
#include "kvcore/replication/branches/branches.h"
#include "kvcore/replication/primary/replicated_primary.h"
#include "kvcore/replication/replica/replica.h"

namespace kvfs::replication {

class Service {
 public:
  // `branches`: or none; then nothing is done without a majority.
  // `peers`: or none; then follow-ups are left to the client.
  Service(Replica* replica, ReplicatedPrimary* primary, Branches* branches = nullptr,
          Peers* peers = nullptr)
      : replica_(replica), primary_(primary), branches_(branches), peers_(peers) {}

  // `realm`: what whoever asks is limited to. kInvalidArgument: not a request of ours, or it lies
  // outside. Other errors: this node cannot do it now.
  Task<Result<Bytes>> Handle(env::NodeId from, Method method, Bytes body, Realm realm = {});

 private:
  // Has a majority decide the transaction, and then sends its follow-up.
  Task<pb::SubmitReply> Submit(pb::SubmitRequest request, Realm realm);
  // Of what is done without a majority, and afterwards.
  Task<Result<Bytes>> HandleBranch(env::NodeId from, Method method, Bytes body);

  Replica* const replica_;
  ReplicatedPrimary* const primary_;
  Branches* const branches_;
  Peers* const peers_;
};

}  // namespace kvfs::replication
