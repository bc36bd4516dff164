// Asks a replica whether chunk references of a partition key may be dropped.
#pragma once

#include "kvcore/model/epoch.h"
#include "kvcore/model/messages.h"
#include "kvcore/model/peers.h"

namespace kvfs::replication {

// In ascending order of doubt.
enum class DropConsent : uint8_t { kGiven, kNotYet, kUnknown };

// The rule by which a quorum cluster frees chunks (doc/design/content.md). Consent means that
// nothing on the replica that sent `reply` can still name content that was replaced by `state`: it
// has reached that state, and whatever it accepted before is merged and resolved.
DropConsent ConsentOf(const Result<pb::ReadReply>& reply, const PkState& state);

Task<DropConsent> AskToDrop(Peers* peers, env::NodeId replica, Bytes pk, PkState state,
                            int64_t timeout_micros);

}  // namespace kvfs::replication
