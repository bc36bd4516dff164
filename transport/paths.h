// Which of a peer's addresses are worth a try, and the messages that bring addresses
// (doc/design/members.md, doc/formats/wire.md). Pure functions.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "kvcore/base/bytes.h"
#include "kvcore/env/message_bus.h"

namespace kvfs::transport {

using PublicKey = std::array<uint8_t, 32>;  // of CURVE

// How messages reach a peer. The first three are this node's own connections, the nearest first.
enum class PathKind : uint8_t { kLan, kDirect, kTunnel, kInbound, kRelay, kNone };
// Returns the word that `status` shows.
const char* NameOf(PathKind kind);

// The host of a tunnel's near end.
inline constexpr char kTunnelHost[] = "127.0.0.2";

// An IPv4 network that has broadcasts, unlike a VPN. The numbers are in host byte order.
struct Lan {
  uint32_t own_address = 0;
  uint32_t mask = 0;
};
// Returns one of the first three kinds.
PathKind KindOfEndpoint(const std::string& endpoint, const std::vector<Lan>& lans);

struct LinkState {
  env::NodeId node = 0;
  PublicKey key{};
  std::vector<std::string> dialled{};  // the numeric addresses that the link tries by itself
  std::string endpoint{};              // of its own connection; empty if that is down
  bool is_visiting = false;            // the peer has a connection to this node
  bool is_relayed = false;
  uint64_t connection = 0;  // changes whenever the link has connected anew
};
PathKind KindOfLink(const LinkState& link, const std::vector<Lan>& lans);

// Returns whether the link should move to `candidate` if the peer answers there. A working link
// moves only to a nearer path. One that `is_doubtful`, or in a tunnel, also moves to an equal one.
bool IsBetter(const std::string& candidate, const LinkState& link, const std::vector<Lan>& lans,
              bool is_doubtful);

// Returns whether the finder also tries the tunnel in this round, counted from the latest change.
// The SSH server logs each try at an empty slot.
bool TriesTunnelIn(uint64_t round);

// ---- Telling a peer ----

inline constexpr uint16_t kAddressesType = 259;
inline constexpr size_t kMaxToldAddresses = 8;

struct AddressNews {
  bool wants_reply = false;
  std::vector<std::string> addresses{};
};
Bytes EncodeAddresses(const AddressNews& news);
// Leaves out whatever is not a numeric address of another machine.
AddressNews DecodeAddresses(ByteView body);

// ---- Beacons ----

inline constexpr uint16_t kBeaconPort = 7101;
inline constexpr size_t kBeaconNonceBytes = 16;
inline constexpr size_t kBeaconBytes = kBeaconNonceBytes + 2 + 16;

// Without the sender's key, the result cannot be told from random bytes. It is valid only if it
// comes from `source`, so a replay cannot name another machine.
Bytes EncodeBeacon(const PublicKey& sender, ByteView nonce, uint32_t source, uint16_t port);
// Returns the sender's port if the beacon is from that key and source.
std::optional<uint16_t> DecodeBeacon(const PublicKey& sender, ByteView beacon, uint32_t source);

}  // namespace kvfs::transport
