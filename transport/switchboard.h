// Switchboard: who can be reached how, and what waits to be sent. Where callers and the threads
// that wait for messages meet. Thread-safe.
#pragma once

#include <array>
#include <atomic>
#include <compare>
#include <functional>
#include <map>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "transport/link_watch.h"
#include "transport/outbox.h"
#include "transport/zmq_message_bus.h"

namespace kvfs::transport {

// A node, or an address whose node is not known yet (node = 0).
struct LinkKey {
  env::NodeId node = 0;
  std::string address;

  auto operator<=>(const LinkKey&) const = default;
};

// For whom the owner of a key may speak, "node:lowest client number"; what ZeroMQ hands on with
// each of his messages.
Bytes UserIdOf(const PublicKey& key, env::NodeId node);

// The routing id of a DEALER ends in its lane, after a part that the DEALERs of one link share.
Bytes MakeRoutingId(env::NodeId self, uint64_t session, uint64_t generation, env::Lane lane);
// Returns the `self` of such an id, or 0.
env::NodeId SenderOfRoutingId(ByteView routing_id);
// Returns the id of the link's DEALER for `lane`.
Bytes OnLane(Bytes routing_id, env::Lane lane);

class Switchboard {
 public:
  explicit Switchboard(const BusOptions& options) : options_(options), allowed_(options.allowed) {}

  // ---- callers; after the first two Sockets has to follow ------------------
  void SetPeer(env::NodeId node, PeerAddress address);
  void RemovePeer(env::NodeId node);
  // kUnavailable: unknown, or its outbox is full.
  Status Push(env::NodeId node, env::Lane lane, Outgoing message, int64_t now_micros);
  // `is_new`: Sockets has to follow, as it is not connected yet.
  Status PushTo(const PeerAddress& address, env::Lane lane, Outgoing message, int64_t now_micros,
                bool* is_new);
  void SetAllowed(std::map<PublicKey, env::NodeId> allowed);
  void SetRemoved(const std::vector<PublicKey>& keys);
  bool IsRemoved(ByteView key) const;
  void MarkReadOnly(env::NodeId node);
  // Whether what the sender says of other processes counts.
  bool MaySpeakOfOthers(env::NodeId sender) const;
  void AdmitGuests(const std::map<PublicKey, int64_t>& until_millis);
  void SetPaused(bool is_paused);
  bool is_paused() const { return is_paused_; }

  // ---- Sockets -------------------------------------------------------------
  // What has changed since the last call: links that came, went or moved.
  std::set<LinkKey> TakeChanged();
  // How a link is connected now; nullopt: it is gone, or a visitor.
  struct Connection {
    PeerAddress address;
    uint64_t generation = 0;  // another one: connect anew
    size_t attempt = 0;       // selects one of the peer's addresses
    Dialling dialling = Dialling::kFull;
  };
  std::optional<Connection> ConnectionOf(const LinkKey& key) const;
  // The next message of a lane that is still of use.
  std::optional<Outgoing> Pop(const LinkKey& key, env::Lane lane, int64_t now_micros);
  bool HasQueued(const LinkKey& key) const;
  void PutBack(const LinkKey& key, env::Lane lane, Outgoing message);
  // Queues a message of the bus itself, to which no answer is expected. Returns whether it did.
  bool PushOwn(env::NodeId node, env::Lane lane, Outgoing message, int64_t now_micros);
  // A node that came to us: where to answer it, unless a connection to its own address works.
  void Visited(env::NodeId node, const Bytes& routing_id, int64_t now_micros);
  // Notes a message that came over one of the link's own connections.
  void Heard(const LinkKey& key);
  // Returns the routing id of the node's latest visit.
  std::optional<Bytes> RoutingId(env::NodeId node) const;
  // Forgets that routing id, if the node has an address, since its messages can wait for that.
  // Returns whether it has one.
  bool ForgetVisit(env::NodeId node, const Bytes& routing_id);
  // Call it once a second for each link with an address, and follow afterwards. Returns true if
  // the link rests, so that once in kRestingTickSeconds is enough.
  bool Tick(const LinkKey& key, bool is_connected, size_t address_count, int64_t now_micros);
  static constexpr int kRestingTickSeconds = 60;
  void Redial(const LinkKey& key);
  // Moves the link to an address at which the node has just answered, for as long as that works.
  void Prefer(env::NodeId node, std::string endpoint);
  void NoteRelay(env::NodeId relay, const std::vector<env::NodeId>& nodes);
  // Notes a forwarded message, so that it can be answered before gossip has introduced its sender.
  void HeardThrough(env::NodeId relay, env::NodeId node);
  // Returns a node that has lately offered to forward to `node`, or has forwarded from it, or 0.
  env::NodeId RelayOf(env::NodeId node) const;
  // Whether the node or client has an allowed key, or needs none.
  bool IsAllowed(env::NodeId node) const;
  // Whether who was let in as this user (UserIdOf) has been shut out since.
  bool IsRevoked(const Bytes& user_id) const;
  // Returns the allowed or revoked key that has this user id. Takes linear time.
  std::optional<PublicKey> KeyOfUser(const Bytes& user_id) const;
  // As which node a key may speak, or kClientKey; nullopt: not at all.
  std::optional<env::NodeId> NodeOfKey(const PublicKey& key) const;
  // Returns whether a guest may still connect, or nullopt if the key was never a guest's.
  std::optional<bool> IsGuestAdmitted(const PublicKey& key, int64_t wall_millis) const;
  // Counts a message against its sender's allowance, if that is a guest. Returns false to drop it.
  bool ChargeGuest(const Bytes& user_id, size_t bytes, int64_t wall_millis);

  void Count(uint64_t BusStats::*counter, uint64_t by = 1);
  BusStats GetStats() const;

 private:
  struct Link {
    std::optional<PeerAddress> address;
    std::string preferred;  // if not empty, the link dials only this
    uint64_t generation = 0;
    uint64_t last_visit = 0;
    size_t attempt = 0;
    size_t good_attempt = 0;  // the last one that connected
    Dialling dialling = Dialling::kFull;
    // Unless it is kFull: since when that is so, and when the next address has its turn.
    int64_t resting_since = 0;
    int64_t redial_at = 0;
    Bytes routing_id;
    int64_t routing_id_heard = 0;  // when its connection last carried a message
    env::NodeId relay = 0;
    int relay_ticks = 0;  // with traffic, for which its offer still holds
    LinkWatch watch;
    std::vector<Outbox> outboxes;  // by lane
  };

  struct Guest {
    bool IsAdmitted(int64_t wall_millis) const {
      return wall_millis < until_millis && charged_bytes <= kGuestAllowanceBytes;
    }

    PublicKey key{};
    int64_t until_millis = 0;
    size_t charged_bytes = 0;
  };

  Link MakeLink() const;
  // Adds a visitor if the node has no link. Requires mutex_.
  Link* LinkOfSender(env::NodeId node);
  // These two also require mutex_.
  void Dial(const LinkKey& key, Link* link, Dialling dialling);
  void Rest(const LinkKey& key, Link* link, int64_t now_micros);
  Status PushLocked(Link* link, env::Lane lane, Outgoing message, int64_t now_micros);

  const BusOptions options_;
  mutable std::mutex mutex_;  // guards all below; held for a few instructions
  std::map<LinkKey, Link> links_;
  std::set<LinkKey> changed_;
  std::map<PublicKey, env::NodeId> allowed_;
  std::map<Bytes, PublicKey> revoked_;  // by user id
  std::set<Bytes, std::less<>> removed_;
  std::map<Bytes, Guest> guests_;  // likewise
  std::set<env::NodeId> read_only_;
  std::atomic<bool> any_revoked_{false};
  std::atomic<bool> is_paused_{false};
  uint64_t next_generation_ = 1;
  uint64_t visits_ = 0;
  size_t visitors_ = 0;
  BusStats stats_;
};

}  // namespace kvfs::transport
