// What a node accepts from a read-only member, which may run any program (doc/design/members.md).
// Each rule names what passes, so a method or field that is added later is refused. Pure.
#pragma once

#include <vector>

#include "kvcore/base/bytes.h"
#include "kvcore/base/status.h"
#include "kvcore/membership/message.h"
#include "kvcore/membership/view.h"
#include "kvcore/model/peers.h"
#include "kvcore/node/access/access_list.h"
#include "kvcore/proto/rpc.pb.h"

namespace kvfs::node::read_only {

// Returns whether the member may have this request carried out.
bool MayRequest(replication::Method method, ByteView body);
// Returns the same for a client that has the member's key. The member needs one to start on a new
// store.
bool MayRequestAsClient(replication::Method method);
// Returns whether the member may be sent this request, and so whether its reply is read.
bool MayBeAsked(replication::Method method, ByteView body);

// Returns the fields of the member's header that count.
pb::RpcHeader AcceptedHeader(const pb::RpcHeader& header);
// Returns what counts of the keys that `member` has sent: its own storage and machine identity, in
// a copy of the key that `list` has for it.
std::vector<Grant> AcceptedKeys(const AccessList& list, env::NodeId member,
                                const std::vector<Grant>& told);
// Removes what the member's gossip says about others, unless it confirms a suspicion that `view`
// has already. Returns false if the whole message is to be dropped.
bool RestrictGossip(const membership::View& view, membership::Message* message);

}  // namespace kvfs::node::read_only
