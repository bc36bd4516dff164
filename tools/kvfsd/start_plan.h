// StartPlan: what a node begins with: who it is, the layout, and whom it knows. From the list of
// the members, from what any of them says, or from what its store remembers.
#pragma once

#include <map>
#include <string>

#include "kvcore/env/env.h"
#include "kvcore/membership/view.h"
#include "kvcore/node/store/opened_store.h"
#include "kvcore/ring/ring_view.h"
#include "tools/cluster/security.h"
#include "tools/kvfsd/node_service.h"

namespace kvfs::tools {

struct StartPlan {
  ring::RingView layouts;
  bool layouts_are_told = false;  // by a node of the cluster
  bool takes_part = false;        // it is to become a member of the layout
  membership::Peer self;
  std::vector<membership::Peer> known;       // this node perhaps among them
  std::map<std::string, env::NodeId> seeds;  // addresses to ask for others; node 0: not known
};

// Returns the address that a node without --members tells the others at this moment.
std::string AdvertisedAddress(const NodeServiceOptions& options);
// Returns the node's id according to the options or its key; 0 if neither gives one.
Result<env::NodeId> NodeIdOf(const NodeServiceOptions& options, const Security& security);

// Whether PlanStart may convert or erase the store, or the start give it an identity.
bool MayChangeStore(const NodeServiceOptions& options, const node::OpenedStore& opened);

// Where the store was that of a mount that was alone, it is afterwards that of the first node of a
// new cluster. A store without files that is told to join another cluster is erased.
// REQUIRES: options that CheckNodeServiceOptions takes. kUnavailable: nobody answers whom to join;
// kInvalidArgument: this store is not for that.
Result<StartPlan> PlanStart(const NodeServiceOptions& options, const Security& security,
                            env::Env env, node::OpenedStore* opened);

}  // namespace kvfs::tools
