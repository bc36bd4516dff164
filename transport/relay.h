// The bus's own messages, with which a node or client talks through a node to one that it cannot
// connect to (doc/formats/wire.md). Pure functions.
#pragma once

#include <map>
#include <optional>
#include <vector>

#include "kvcore/env/message_bus.h"
#include "transport/frame.h"
#include "transport/outbox.h"

namespace kvfs::transport {

// The body lists nodes that the sender can forward messages to.
inline constexpr uint16_t kRelayOfferType = 5;
// The body names the final receiver, and the data frames are the parts of a whole message.
inline constexpr uint16_t kRelayedType = 6;

Bytes EncodeNodes(const std::vector<env::NodeId>& nodes);
// Returns nothing if the bytes are malformed or name a client.
std::vector<env::NodeId> DecodeNodes(ByteView bytes);

// Returns the receiver that a message of type kRelayedType names, or 0 if it is malformed.
env::NodeId DecodeReceiver(ByteView bytes);

// A peer that this node can send to directly.
struct DirectPeer {
  env::NodeId node = 0;
  bool is_inbound_only = false;  // only over a connection that the peer has made
};

// Returns what to offer to each peer. A pair of peers gets an offer only if one of them accepts no
// connections, so that messages for a node that is merely down are not passed around.
std::map<env::NodeId, std::vector<env::NodeId>> PlanOffers(const std::vector<DirectPeer>& peers);

// Returns a message of type kRelayedType with the given header and parts.
Outgoing Wrap(FrameHeader header, env::NodeId receiver, std::vector<Bytes> parts,
              int64_t expires_micros);

}  // namespace kvfs::transport
