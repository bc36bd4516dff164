// Asks a replica whether chunk references of a partition key may be dropped.
#pragma once

#include "kvcore/model/epoch.h"
#include "kvcore/model/peers.h"

namespace kvfs::replication {

// In ascending order of doubt.
enum class DropConsent : uint8_t { kGiven, kNotYet, kUnknown };

// Consent means that nothing on `replica` can still name content that was replaced by `state`: it
// has reached that state, and whatever it accepted before is merged and resolved.
Task<DropConsent> AskToDrop(Peers* peers, env::NodeId replica, Bytes pk, PkState state,
                            int64_t timeout_micros);

}  // namespace kvfs::replication
