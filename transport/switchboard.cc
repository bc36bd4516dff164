#include "transport/switchboard.h"

#include <algorithm>
#include <utility>

#include "kvcore/base/coding.h"
#include "kvcore/base/hash.h"
#include "transport/frame.h"

namespace kvfs::transport {
namespace {

constexpr size_t kMaxUnknownAddresses = 64;
constexpr int kOfferTicks = 4;

Status PausedError() { return Status::Unavailable("sync is paused; run `kvfs resume`"); }

// Whether both ids are from MakeRoutingId() in one session, and `a` has the lower generation.
bool IsDialledBefore(ByteView a, ByteView b) {
  constexpr size_t kGenerationAt = 4 + 2 * sizeof(uint64_t);
  constexpr size_t kIdBytes = kGenerationAt + sizeof(uint64_t) + 1;
  return a.size() == kIdBytes && b.size() == kIdBytes &&
         b.starts_with(a.substr(0, kGenerationAt)) &&
         DecodeFixed64(a.data() + kGenerationAt) < DecodeFixed64(b.data() + kGenerationAt);
}

}  // namespace

Bytes UserIdOf(const PublicKey& key, env::NodeId node) {
  return std::to_string(node) + ":" + std::to_string(ClientNumber(key, 0));
}

Bytes MakeRoutingId(env::NodeId self, uint64_t session, uint64_t generation, env::Lane lane) {
  Bytes id = "kvfs";
  PutFixed64(&id, self);
  PutFixed64(&id, session);
  PutFixed64(&id, generation);
  id.push_back(static_cast<char>(lane));
  return id;
}

env::NodeId SenderOfRoutingId(ByteView routing_id) {
  const bool is_ours = routing_id.starts_with("kvfs") && routing_id.size() >= 4 + sizeof(uint64_t);
  return is_ours ? DecodeFixed64(routing_id.data() + 4) : 0;
}

Bytes OnLane(Bytes routing_id, env::Lane lane) {
  // Other ids may be guessed, and their neighbours belong to other peers.
  if (routing_id.starts_with("kvfs")) {
    routing_id.back() = static_cast<char>(lane);
  }
  return routing_id;
}

Switchboard::Link Switchboard::MakeLink() const {
  Link link;
  for (const size_t bytes : options_.outbox_bytes) {
    link.outboxes.emplace_back(bytes);
  }
  return link;
}

void Switchboard::SetPeer(env::NodeId node, PeerAddress address) {
  const std::lock_guard lock(mutex_);
  const LinkKey key{.node = node, .address = {}};
  const auto [at, is_new] = links_.try_emplace(key, MakeLink());
  Link& link = at->second;
  if (link.address == address) {
    return;
  }
  if (link.address && link.address->public_key != address.public_key) {
    link.routing_id.clear();  // that connection belongs to the old key
  } else if (link.address && !link.preferred.empty() && link.preferred != link.address->address) {
    link.attempt = link.good_attempt = 0;
    link.address = std::move(address);
    return;  // the path in use does not depend on the address that has changed
  }
  link.preferred.clear();
  link.attempt = link.good_attempt = 0;
  visitors_ -= !is_new && !link.address ? 1 : 0;
  link.address = std::move(address);
  link.generation = next_generation_++;
  changed_.insert(key);
}

void Switchboard::RemovePeer(env::NodeId node) {
  const std::lock_guard lock(mutex_);
  const LinkKey key{.node = node, .address = {}};
  if (const auto at = links_.find(key); at != links_.end()) {
    visitors_ -= at->second.address ? 0 : 1;
    links_.erase(at);
    changed_.insert(key);
  }
}

Status Switchboard::PushLocked(Link* link, env::Lane lane, Outgoing message, int64_t now_micros) {
  Outbox& outbox = link->outboxes[Index(lane)];
  const uint64_t expired = outbox.expired();
  const bool fits = outbox.Push(std::move(message), now_micros);
  stats_.expired += outbox.expired() - expired;
  if (!fits) {
    ++stats_.refused_full;
    return Status::Unavailable("the send queue for the peer is full");
  }
  return Status::Ok();
}

Status Switchboard::Push(env::NodeId node, env::Lane lane, Outgoing message, int64_t now_micros) {
  const std::lock_guard lock(mutex_);
  const auto at = links_.find({.node = node, .address = {}});
  if (at == links_.end()) {
    return Status::Unavailable("no address of node " + std::to_string(node) + " is known");
  }
  if (is_paused_ && IsNode(node)) {
    return PausedError();
  }
  if (at->second.dialling != Dialling::kFull) {
    Dial(at->first, &at->second, Dialling::kFull);
  }
  at->second.watch.OnSent();
  return PushLocked(&at->second, lane, std::move(message), now_micros);
}

Status Switchboard::PushTo(const PeerAddress& address, env::Lane lane, Outgoing message,
                           int64_t now_micros, bool* is_new) {
  const std::lock_guard lock(mutex_);
  if (is_paused_) {
    return PausedError();
  }
  const LinkKey key{.node = 0, .address = address.address};
  auto at = links_.find(key);
  if (at == links_.end()) {
    // They sort first. Seeds are few.
    const auto unknown =
        std::distance(links_.begin(), links_.lower_bound({.node = 1, .address = {}}));
    if (static_cast<size_t>(unknown) >= kMaxUnknownAddresses) {
      return Status::Unavailable("too many connections to addresses with unknown node ids");
    }
    at = links_.emplace(key, MakeLink()).first;
    at->second.address = address;
    at->second.generation = next_generation_++;
    changed_.insert(key);
    *is_new = true;
  }
  at->second.watch.OnSent();
  return PushLocked(&at->second, lane, std::move(message), now_micros);
}

void Switchboard::SetAllowed(std::map<PublicKey, env::NodeId> allowed) {
  const std::lock_guard lock(mutex_);
  for (const auto& [key, node] : allowed_) {
    const auto still = allowed.find(key);
    if (still != allowed.end() && still->second == node) {
      continue;
    }
    revoked_.emplace(UserIdOf(key, node), key);
    // What waits for those who came with it is of no use to anybody.
    std::erase_if(links_, [&, owner = node, of_key = ClientNumber(key, 0)](const auto& link) {
      const env::NodeId visitor = link.first.node;
      const bool gone = !link.second.address && visitor != 0 &&
                        (visitor == owner || (visitor & ~uint64_t{UINT32_MAX}) == of_key);
      if (gone) {
        changed_.insert(link.first);
        --visitors_;
      }
      return gone;
    });
  }
  for (const auto& [key, node] : allowed) {
    revoked_.erase(UserIdOf(key, node));
  }
  any_revoked_.store(!revoked_.empty());
  allowed_ = std::move(allowed);
}

void Switchboard::SetRemoved(const std::vector<PublicKey>& keys) {
  const std::lock_guard lock(mutex_);
  removed_.clear();
  for (const PublicKey& key : keys) {
    removed_.emplace(AsBytes(key));
  }
}

bool Switchboard::IsRemoved(ByteView key) const {
  const std::lock_guard lock(mutex_);
  return removed_.contains(key);
}

void Switchboard::MarkReadOnly(env::NodeId node) {
  const std::lock_guard lock(mutex_);
  read_only_.insert(node);
}

bool Switchboard::MaySpeakOfOthers(env::NodeId sender) const {
  const std::lock_guard lock(mutex_);
  return IsNode(sender) && !read_only_.contains(sender);
}

void Switchboard::AdmitGuests(const std::map<PublicKey, int64_t>& until_millis) {
  const std::lock_guard lock(mutex_);
  for (const auto& [key, until] : until_millis) {
    Guest& guest = guests_[UserIdOf(key, kClientKey)];
    guest.key = key;
    guest.until_millis = until;
  }
}

std::optional<bool> Switchboard::IsGuestAdmitted(const PublicKey& key, int64_t wall_millis) const {
  const std::lock_guard lock(mutex_);
  const auto at = guests_.find(UserIdOf(key, kClientKey));
  // A user id holds only part of the key.
  if (at == guests_.end() || at->second.key != key) {
    return std::nullopt;
  }
  return at->second.IsAdmitted(wall_millis);
}

bool Switchboard::ChargeGuest(const Bytes& user_id, size_t bytes, int64_t wall_millis) {
  const std::lock_guard lock(mutex_);
  const auto at = guests_.find(user_id);
  if (at == guests_.end()) {
    return true;
  }
  at->second.charged_bytes += std::max(bytes, kGuestMessageBytes);
  return at->second.IsAdmitted(wall_millis);
}

void Switchboard::SetPaused(bool is_paused) {
  const std::lock_guard lock(mutex_);
  if (is_paused_.exchange(is_paused) == is_paused) {
    return;
  }
  for (auto& [key, link] : links_) {
    if (link.address.has_value()) {
      link.routing_id.clear();
      link.attempt = link.good_attempt;
      Dial(key, &link, Dialling::kFull);
    }
  }
}

bool Switchboard::IsRevoked(const Bytes& user_id) const {
  if (!any_revoked_.load(std::memory_order_relaxed)) {
    return false;
  }
  const std::lock_guard lock(mutex_);
  return revoked_.contains(user_id);
}

std::optional<PublicKey> Switchboard::KeyOfUser(const Bytes& user_id) const {
  const std::lock_guard lock(mutex_);
  for (const auto& [key, node] : allowed_) {
    if (UserIdOf(key, node) == user_id) {
      return key;
    }
  }
  const auto revoked = revoked_.find(user_id);
  return revoked == revoked_.end() ? std::nullopt : std::optional(revoked->second);
}

std::set<LinkKey> Switchboard::TakeChanged() {
  const std::lock_guard lock(mutex_);
  return std::exchange(changed_, {});
}

std::optional<Switchboard::Connection> Switchboard::ConnectionOf(const LinkKey& key) const {
  const std::lock_guard lock(mutex_);
  const auto at = links_.find(key);
  if (at == links_.end() || !at->second.address) {
    return std::nullopt;
  }
  PeerAddress address = *at->second.address;
  const bool has_preferred = !at->second.preferred.empty();
  if (has_preferred) {
    address.alternatives.push_back(std::exchange(address.address, at->second.preferred));
  }
  return Connection{std::move(address), at->second.generation,
                    has_preferred ? 0 : at->second.attempt,
                    is_paused_ ? Dialling::kOff : at->second.dialling};
}

std::optional<Outgoing> Switchboard::Pop(const LinkKey& key, env::Lane lane, int64_t now_micros) {
  const std::lock_guard lock(mutex_);
  const auto at = links_.find(key);
  if (at == links_.end()) {
    return std::nullopt;
  }
  Outbox& outbox = at->second.outboxes[Index(lane)];
  const uint64_t expired = outbox.expired();
  auto message = outbox.Pop(now_micros);
  stats_.expired += outbox.expired() - expired;
  return message;
}

bool Switchboard::HasQueued(const LinkKey& key) const {
  const std::lock_guard lock(mutex_);
  const auto at = links_.find(key);
  return at != links_.end() && !std::ranges::all_of(at->second.outboxes, &Outbox::empty);
}

void Switchboard::PutBack(const LinkKey& key, env::Lane lane, Outgoing message) {
  const std::lock_guard lock(mutex_);
  if (const auto at = links_.find(key); at != links_.end()) {
    at->second.outboxes[Index(lane)].PutBack(std::move(message));
  }
}

bool Switchboard::PushOwn(env::NodeId node, env::Lane lane, Outgoing message, int64_t now_micros) {
  const std::lock_guard lock(mutex_);
  const auto at = links_.find({.node = node, .address = {}});
  return at != links_.end() && PushLocked(&at->second, lane, std::move(message), now_micros).ok();
}

Switchboard::Link* Switchboard::LinkOfSender(env::NodeId node) {
  const LinkKey key{.node = node, .address = {}};
  auto at = links_.find(key);
  if (at == links_.end()) {
    if (visitors_ >= options_.max_visitors) {
      // The one that was not heard of for longest makes room.
      auto oldest = links_.end();
      for (auto it = links_.begin(); it != links_.end(); ++it) {
        if (!it->second.address &&
            (oldest == links_.end() || it->second.last_visit < oldest->second.last_visit)) {
          oldest = it;
        }
      }
      links_.erase(oldest);
      --visitors_;
    }
    at = links_.emplace(key, MakeLink()).first;
    ++visitors_;
  }
  at->second.last_visit = ++visits_;
  return &at->second;
}

void Switchboard::HeardThrough(env::NodeId relay, env::NodeId node) {
  const std::lock_guard lock(mutex_);
  Link* const link = LinkOfSender(node);
  link->relay = relay;
  link->relay_ticks = kOfferTicks;
  if (!IsNode(node)) {  // a client uses a proxy only when it has lost its own connection
    link->routing_id.clear();
  }
}

void Switchboard::Visited(env::NodeId node, const Bytes& routing_id, int64_t now_micros) {
  // A peer that waits for an answer pings more often than this.
  constexpr int64_t kInUseMicros = 1'000'000;
  const std::lock_guard lock(mutex_);
  Link& link = *LinkOfSender(node);
  // After an outage, TCP still delivers what was queued on a connection that the peer has replaced.
  // Answers on that connection would be lost.
  if (IsDialledBefore(routing_id, link.routing_id) &&
      now_micros - link.routing_id_heard < kInUseMicros) {
    return;
  }
  link.routing_id_heard = now_micros;
  const auto shared_part = [](ByteView id) { return id.substr(0, id.size() - 1); };
  link.watch.OnHeard(shared_part(link.routing_id) != shared_part(routing_id));
  link.routing_id = routing_id;
}

void Switchboard::Heard(const LinkKey& key) {
  const std::lock_guard lock(mutex_);
  if (const auto at = links_.find(key); at != links_.end()) {
    at->second.watch.OnHeard(false);
  }
}

std::optional<Bytes> Switchboard::RoutingId(env::NodeId node) const {
  const std::lock_guard lock(mutex_);
  const auto at = links_.find({.node = node, .address = {}});
  return at == links_.end() || at->second.routing_id.empty() ? std::nullopt
                                                             : std::optional(at->second.routing_id);
}

bool Switchboard::ForgetVisit(env::NodeId node, const Bytes& routing_id) {
  const std::lock_guard lock(mutex_);
  const auto at = links_.find({.node = node, .address = {}});
  if (at == links_.end() || !at->second.address) {
    return false;
  }
  if (at->second.routing_id == routing_id) {
    at->second.routing_id.clear();
  }
  return true;
}

void Switchboard::Dial(const LinkKey& key, Link* link, Dialling dialling) {
  link->dialling = dialling;
  link->generation = next_generation_++;
  changed_.insert(key);
}

void Switchboard::Rest(const LinkKey& key, Link* link, int64_t now_micros) {
  link->preferred.clear();
  if (link->dialling == Dialling::kFull) {
    link->resting_since = now_micros;
    link->attempt = link->good_attempt;
  } else if (now_micros >= link->redial_at) {
    ++link->attempt;
  } else {
    return;
  }
  link->redial_at = now_micros + int64_t{kRestingTickSeconds - 1} * 1'000'000;
  Dial(key, link, RestingDialling(now_micros - link->resting_since, !link->routing_id.empty()));
}

bool Switchboard::Tick(const LinkKey& key, bool is_connected, size_t address_count,
                       int64_t now_micros) {
  const bool is_idle = options_.is_idle && options_.is_idle();
  const std::lock_guard lock(mutex_);
  const auto at = links_.find(key);
  if (at == links_.end()) {
    return true;
  }
  Link& link = at->second;
  link.good_attempt = is_connected ? link.attempt : link.good_attempt;
  if (link.watch.is_unused() && (is_idle || link.dialling != Dialling::kFull)) {
    if (key.node == 0) {  // a seed has served its purpose
      changed_.insert(key);
      links_.erase(at);
    } else if (!is_connected) {
      Rest(key, &link, now_micros);
    }
    return true;
  }
  link.relay_ticks = std::max(link.relay_ticks - (link.watch.has_sent() ? 1 : 0), 0);
  const LinkWatch::Action action = link.watch.Tick(is_connected, address_count);
  if (link.watch.is_silent()) {
    link.routing_id.clear();
  }
  if (action != LinkWatch::Action::kNone) {
    if (action == LinkWatch::Action::kTryNext && std::exchange(link.preferred, {}).empty()) {
      ++link.attempt;
    }
    Dial(key, &link, Dialling::kFull);
  }
  return false;
}

void Switchboard::Redial(const LinkKey& key) {
  const std::lock_guard lock(mutex_);
  if (const auto at = links_.find(key); at != links_.end()) {
    at->second.generation = next_generation_++;
    changed_.insert(key);
  }
}

void Switchboard::Prefer(env::NodeId node, std::string endpoint) {
  const std::lock_guard lock(mutex_);
  const auto at = links_.find({.node = node, .address = {}});
  if (at != links_.end() && at->second.address) {
    at->second.preferred = std::move(endpoint);
    at->second.watch.OnMoved();
    Dial(at->first, &at->second, Dialling::kFull);
  }
}

void Switchboard::NoteRelay(env::NodeId relay, const std::vector<env::NodeId>& nodes) {
  const std::lock_guard lock(mutex_);
  for (const env::NodeId node : nodes) {
    const auto at = links_.find({.node = node, .address = {}});
    if (at != links_.end() && node != relay) {
      at->second.relay = relay;
      at->second.relay_ticks = kOfferTicks;
    }
  }
}

env::NodeId Switchboard::RelayOf(env::NodeId node) const {
  const std::lock_guard lock(mutex_);
  const auto at = links_.find({.node = node, .address = {}});
  return at == links_.end() || at->second.relay_ticks == 0 ? 0 : at->second.relay;
}

bool Switchboard::IsAllowed(env::NodeId node) const {
  const std::lock_guard lock(mutex_);
  const auto is_its_key = [node](const auto& key) {
    return IsNode(node) ? key.second == node
                        : ClientNumber(key.first, 0) == (node & ~uint64_t{UINT32_MAX});
  };
  return options_.keys == nullptr || std::ranges::any_of(allowed_, is_its_key);
}

std::optional<env::NodeId> Switchboard::NodeOfKey(const PublicKey& key) const {
  const std::lock_guard lock(mutex_);
  const auto at = allowed_.find(key);
  return at == allowed_.end() ? std::nullopt : std::optional(at->second);
}

void Switchboard::Count(uint64_t BusStats::*counter, uint64_t by) {
  const std::lock_guard lock(mutex_);
  stats_.*counter += by;
}

BusStats Switchboard::GetStats() const {
  const std::lock_guard lock(mutex_);
  return stats_;
}

}  // namespace kvfs::transport
