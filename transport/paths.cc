#include "transport/paths.h"

#include <arpa/inet.h>

#include <algorithm>
#include <cassert>
#include <sstream>

#include "kvcore/base/coding.h"
#include "kvcore/base/hash.h"
#include "transport/address.h"

namespace kvfs::transport {
namespace {

// The input has a fixed length, so a keyed hash is as good as an HMAC.
Bytes BeaconHash(const PublicKey& key, char purpose, ByteView nonce, uint32_t value,
                 uint32_t port) {
  Bytes input = "kvfs beacon" + Bytes(1, purpose) + Bytes(AsBytes(key)) + Bytes(nonce);
  PutFixed32(&input, value);
  PutFixed32(&input, port);
  return Bytes(AsBytes(Sha256(input)));
}

uint16_t PortMask(const PublicKey& key, ByteView nonce) {
  return static_cast<uint16_t>(DecodeFixed32(BeaconHash(key, 'p', nonce, 0, 0).data()));
}

}  // namespace

const char* NameOf(PathKind kind) {
  constexpr std::array kNames{"lan", "direct", "tunnel", "inbound", "relay", ""};
  return kNames.at(static_cast<size_t>(kind));
}

PathKind KindOfEndpoint(const std::string& endpoint, const std::vector<Lan>& lans) {
  const std::string host = HostOf(endpoint);
  if (host == kTunnelHost) {
    return PathKind::kTunnel;
  }
  in_addr parsed{};
  const bool is_near = inet_pton(AF_INET, host.c_str(), &parsed) == 1 &&
                       std::ranges::any_of(lans, [&parsed](const Lan& lan) {
                         return ((ntohl(parsed.s_addr) ^ lan.own_address) & lan.mask) == 0;
                       });
  return is_near ? PathKind::kLan : PathKind::kDirect;
}

PathKind KindOfLink(const LinkState& link, const std::vector<Lan>& lans) {
  return !link.endpoint.empty() ? KindOfEndpoint(link.endpoint, lans)
         : link.is_visiting     ? PathKind::kInbound
         : link.is_relayed      ? PathKind::kRelay
                                : PathKind::kNone;
}

bool IsBetter(const std::string& candidate, const LinkState& link, const std::vector<Lan>& lans,
              bool is_doubtful) {
  const PathKind kind = KindOfEndpoint(candidate, lans);
  if (!link.endpoint.empty()) {
    const PathKind present = KindOfEndpoint(link.endpoint, lans);
    // A tunnel's near end keeps a dead connection open. A peer listens on one slot at a time, so
    // an answer on another proves that this has happened.
    const bool may_be_dead = is_doubtful || present == PathKind::kTunnel;
    return candidate != link.endpoint && (kind < present || (may_be_dead && kind == present));
  }
  // A visitor looks for its own best path, and is probably behind NAT.
  return !std::ranges::contains(link.dialled, candidate) &&
         (!link.is_visiting || is_doubtful || kind == PathKind::kLan);
}

bool TriesTunnelIn(uint64_t round) {
  constexpr uint64_t kFirstRounds = 7;  // their pauses add up to a minute
  // A machine that comes or moves dials by itself, unless the server refuses it that direction.
  constexpr uint64_t kRoundsPerLateTry = 60;  // an hour
  return round < kFirstRounds || round % kRoundsPerLateTry == 0;
}

Bytes EncodeAddresses(const AddressNews& news) {
  Bytes body(1, news.wants_reply ? '?' : '.');
  for (const std::string& address : news.addresses) {
    body += " " + address;
  }
  return body;
}

AddressNews DecodeAddresses(ByteView body) {
  constexpr size_t kMaxAddressBytes = 64;
  AddressNews news{.wants_reply = body.starts_with('?')};
  std::istringstream words{Bytes(body.substr(body.empty() ? 0 : 1))};
  for (std::string word; news.addresses.size() < kMaxToldAddresses && words >> word;) {
    const std::string port = PortOf(word);
    if (word.size() <= kMaxAddressBytes && !word.contains('%') && IsNumeric(word) &&
        !IsLoopback(word) && !IsWildcard(word) && !port.empty() &&
        port.find_first_not_of("0123456789") == std::string::npos) {
      news.addresses.push_back(word);
    }
  }
  return news;
}

Bytes EncodeBeacon(const PublicKey& sender, ByteView nonce, uint32_t source, uint16_t port) {
  assert(nonce.size() == kBeaconNonceBytes);
  Bytes beacon(nonce);
  const uint16_t hidden = port ^ PortMask(sender, nonce);
  beacon += {static_cast<char>(hidden & 0xffU), static_cast<char>(hidden >> 8U)};
  beacon += BeaconHash(sender, 't', nonce, source, port);
  beacon.resize(kBeaconBytes);
  return beacon;
}

std::optional<uint16_t> DecodeBeacon(const PublicKey& sender, ByteView beacon, uint32_t source) {
  if (beacon.size() != kBeaconBytes) {
    return std::nullopt;
  }
  const ByteView nonce = beacon.substr(0, kBeaconNonceBytes);
  const auto port =
      static_cast<uint16_t>(DecodeFixed32(beacon.data() + nonce.size()) ^ PortMask(sender, nonce));
  return EncodeBeacon(sender, nonce, source, port) == beacon ? std::optional(port) : std::nullopt;
}

}  // namespace kvfs::transport
