#include "transport/relay.h"

#include "kvcore/base/coding.h"

namespace kvfs::transport {

Bytes EncodeNodes(const std::vector<env::NodeId>& nodes) {
  Bytes bytes;
  for (const env::NodeId node : nodes) {
    PutFixed64(&bytes, node);
  }
  return bytes;
}

std::vector<env::NodeId> DecodeNodes(ByteView bytes) {
  std::vector<env::NodeId> nodes;
  while (!bytes.empty()) {
    env::NodeId node = 0;
    if (!GetFixed64(&bytes, &node) || !IsNode(node)) {
      return {};
    }
    nodes.push_back(node);
  }
  return nodes;
}

env::NodeId DecodeReceiver(ByteView bytes) {
  return bytes.size() == sizeof(env::NodeId) ? DecodeFixed64(bytes.data()) : 0;
}

std::map<env::NodeId, std::vector<env::NodeId>> PlanOffers(const std::vector<DirectPeer>& peers) {
  std::map<env::NodeId, std::vector<env::NodeId>> offers;
  for (const DirectPeer& hidden : peers) {
    if (!hidden.is_inbound_only) {
      continue;
    }
    for (const DirectPeer& other : peers) {
      if (other.node != hidden.node) {
        offers[other.node].push_back(hidden.node);
      }
      if (!other.is_inbound_only) {
        offers[hidden.node].push_back(other.node);
      }
    }
  }
  return offers;
}

Outgoing Wrap(FrameHeader header, env::NodeId receiver, std::vector<Bytes> parts,
              int64_t expires_micros) {
  header.type = kRelayedType;
  Outgoing wrapped;
  wrapped.body = EncodeNodes({receiver});
  wrapped.data = std::move(parts);
  wrapped.header = EncodeHeader(header, wrapped.body, wrapped.data);
  wrapped.expires_micros = expires_micros;
  wrapped.is_relayed = true;
  return wrapped;
}

}  // namespace kvfs::transport
