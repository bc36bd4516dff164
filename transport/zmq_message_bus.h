// ZmqMessageBus: the MessageBus of a real process, over ZeroMQ (doc/formats/wire.md).
//
// There is a ROUTER that receives and, for each peer and lane, a DEALER that sends. Send() puts the
// message into the peer's outbox, hands over to ZeroMQ what finds room, and returns; a peer that is
// slow, stopped or away fills its own outbox and nobody else's. Everything received is checked
// here, counted and dropped if it is not ours; what is ours is handled by the thread that received
// it, or as a foreground task of the scheduler where others would wait for that.
#pragma once

#include <array>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "kvcore/base/status.h"
#include "kvcore/env/env.h"
#include "transport/address.h"
#include "transport/frame.h"
#include "transport/paths.h"
#include "transport/resolver.h"

namespace kvfs::transport {

struct KeyPair {
  PublicKey public_key{};
  std::array<uint8_t, 32> secret_key{};
};
KeyPair NewKeyPair();
KeyPair KeyPairOf(const std::array<uint8_t, 32>& secret_key);

// Numbers of clients, which have no place of their own, have the highest bit. With keys the upper
// half tells the client's key from others; the lower one is drawn anew each time it starts.
env::NodeId ClientNumber(const PublicKey& key, uint64_t random);
inline env::NodeId ClientNumber(uint64_t random) { return random | uint64_t{1} << 63; }
// In BusOptions::allowed: a key that speaks for the client numbers of its own and for no node. That
// of a node speaks for both.
inline constexpr env::NodeId kClientKey = 0;
// What all connections of one guest key may send in the life of a bus. Each message counts at least
// kGuestMessageBytes, because the receiver keeps a record for each client number that it meets.
inline constexpr size_t kGuestAllowanceBytes = 4u << 20;
inline constexpr size_t kGuestMessageBytes = 1u << 10;

struct PeerAddress {
  std::string address;                      // "host:port", an IPv6 host in brackets
  PublicKey public_key{};                   // of its key pair; unused without keys
  std::vector<std::string> alternatives{};  // tried in turn while `address` does not answer

  bool operator==(const PeerAddress&) const = default;
};

using AddressesByNode = std::map<env::NodeId, std::vector<std::string>>;

// The search for other paths than a peer's given addresses (doc/design/members.md). It needs keys.
struct PathOptions {
  bool is_on = false;
  bool uses_beacons = true;
  // What the peers have told an earlier process, and the call that saves their news.
  AddressesByNode known{};
  std::function<void(const AddressesByNode&)> on_known{};
};

struct BusOptions {
  env::NodeId self = 0;
  ClusterId cluster{};
  uint64_t storage_epoch = 0;
  // "host:port", port 0 = any free one; empty: a client, which is answered on the connections it
  // made.
  std::string listen;
  // Start although `listen` is not an address of this machine now, and listen once it is.
  bool may_be_away = false;
  LookUpFunction look_up = Resolve;
  // Every connection is then authenticated and encrypted, and only `allowed` may come.
  std::shared_ptr<const KeyPair> keys;
  // Whose keys may connect, and as which node, or kClientKey.
  std::map<PublicKey, env::NodeId> allowed;
  // Listen without keys on an address that others than this machine can reach.
  bool insecure = false;
  // Receives a log line when a peer's key is refused, at a limited rate. Runs on a thread of the
  // bus and must not call the bus. May be empty.
  std::function<void(const std::string&)> warn;
  // While this returns true, links that carry nothing rest (see Dialling). May be empty.
  std::function<bool()> is_idle;
  // Called when a connection to a node is made or lost. As for `warn`.
  std::function<void()> on_link_change;
  PathOptions paths;

  // Of one frame, and of a whole message. 64 KiB .. 1 GiB.
  size_t max_message_bytes = 16u << 20;
  // Waiting to be sent to one peer, by lane. 64 KiB .. 1 GiB each.
  std::array<size_t, env::kLaneCount> outbox_bytes = {1u << 20, 16u << 20, 32u << 20};
  // Received from one peer and not handled yet. 64 KiB .. 1 GiB.
  size_t inbox_bytes = 64u << 20;
  // Messages in ZeroMQ's own queues, each way and connection. 1 .. 1000.
  int high_water_mark = 16;
  // How long a message without a deadline waits for its peer. 10 ms .. 10 min.
  int64_t send_micros = 5'000'000;
  // Between attempts to reach a peer: at first, and at most. 1 ms .. 1 min.
  int reconnect_millis = 50;
  int most_reconnect_millis = 2'000;
  // Nodes without an address of their own that can be answered. 1 .. 100,000.
  size_t max_visitors = 4096;
  // That wait for messages; all but one may be carrying something out. 1 .. 64.
  int threads = 4;
};

struct BusStats {
  uint64_t sent = 0;
  uint64_t received = 0;
  // Not sent: the outbox was full, the time was over, or the peer's connection went away.
  uint64_t refused_full = 0;
  uint64_t expired = 0;
  uint64_t undeliverable = 0;
  // Received and dropped.
  uint64_t malformed = 0;
  uint64_t bad_checksum = 0;
  uint64_t other_version = 0;
  uint64_t other_cluster = 0;
  uint64_t oversized = 0;
  uint64_t impostors = 0;     // a key that speaks for another node than its own
  uint64_t overload = 0;      // the sender's inbox was full
  uint64_t unauthorized = 0;  // unknown keys: connections refused, messages of keys taken back
};

// Fails with kInvalidArgument if other machines could connect to `listen` without a key.
Status CheckExposure(const std::string& listen, bool has_keys, bool insecure);

class ZmqMessageBus final : public env::MessageBus {
 public:
  // kInvalidArgument: an option out of its bounds, or an address that others can reach without
  // keys; kBusy: the address is in use; kIoError. `env.bus` is not used.
  static Result<std::unique_ptr<ZmqMessageBus>> Open(BusOptions options, const env::Env& env);
  ZmqMessageBus(const ZmqMessageBus&) = delete;
  ZmqMessageBus& operator=(const ZmqMessageBus&) = delete;
  // What is in an outbox is dropped. Waits for handlers that run.
  ~ZmqMessageBus() override;

  // Only for options.self. An empty handler waits for those that run, so not from within one.
  void SetHandler(env::NodeId self, Handler handler) override;
  Status Send(env::Message message) override;
  // To whoever answers there; message.to is 0.
  Status SendTo(const PeerAddress& peer, env::Message message);

  // Passes messages between this bus and `other`, which is in the same process, without sockets.
  // Replaces an earlier pairing of either. Each bus's scheduler must outlive the other's last Send.
  void PairWith(ZmqMessageBus* other);
  env::NodeId self() const;

  // Where a node is reached; replaces what was known.
  void SetPeer(env::NodeId node, PeerAddress address);
  void RemovePeer(env::NodeId node);
  // Says that this machine has slept or has other addresses.
  void NoteNetworkChange();
  // Sets the near ends of the tunnels through which each node may be reachable.
  void SetTunnels(AddressesByNode tunnels);
  // Says that this node has begun to listen at the tunnel's server.
  void NoteNewSlot();
  std::vector<LinkState> Links() const;
  // These keys are told that they are refused; other unknown keys just get no answer.
  void SetRemoved(const std::vector<PublicKey>& keys);
  // Returns the nodes that have told this one so in their latest handshake.
  std::set<env::NodeId> RefusingNodes() const;
  // Returns the protocol versions of the nodes that were last heard with another one. Node 0 stands
  // for the peers of SendTo().
  std::map<env::NodeId, uint16_t> NodesOfOtherVersions() const;
  // A paused bus has no connections to other machines, and exchanges nothing with other nodes.
  void SetPaused(bool is_paused);
  // The bus pauses by itself when an older process runs as the same node (twins.h). Returns the
  // node that has found that out, or 0. SetPaused() resets it.
  env::NodeId TwinWitness() const;
  // For connections made from now on; over those of keys that may not come any more nothing is
  // taken and nothing sent.
  void SetAllowed(std::map<PublicKey, env::NodeId> allowed);
  // From now on takes from this node only what it says of itself: no message that it forwards, no
  // offer to forward, and no news of a twin. Call it before the node's key is allowed.
  void MarkReadOnly(env::NodeId node);
  // Lets each key connect as a client until its time, in milliseconds since 1970, and send a few
  // small messages. Guests that are not named keep their times.
  void AdmitGuests(const std::map<PublicKey, int64_t>& until_millis);

  // Where this one listens, with the port it got; empty for a client.
  const std::string& listen_address() const;
  // Where programs on this machine reach it, on whatever network the machine is.
  const std::string& local_address() const;
  BusStats GetStats() const;

 private:
  class Core;
  explicit ZmqMessageBus(std::unique_ptr<Core> core);
  std::unique_ptr<Core> core_;
};

}  // namespace kvfs::transport
