// The part of Sockets that finds a way to each peer: it replaces connections that do not work, and
// sends through another node where there is no connection (doc/design/transport.md).
#include <sys/timerfd.h>

#include <algorithm>

#include "transport/nonblocking.h"
#include "transport/relay.h"
#include "transport/sockets.h"

namespace kvfs::transport {
namespace {

constexpr int64_t kOfferMicros = 1'000'000;

}  // namespace

// ---- Dialling ----

std::vector<std::string> Sockets::EndpointsOf(const PeerAddress& peer) const {
  std::vector<std::string> endpoints = resolver_.Cached(peer.address);
  for (const std::string& address : peer.alternatives) {
    for (std::string& endpoint : resolver_.Cached(address)) {
      if (!std::ranges::contains(endpoints, endpoint)) {
        endpoints.push_back(std::move(endpoint));
      }
    }
  }
  return endpoints;
}

std::string Sockets::ChooseEndpoint(const Switchboard::Connection& connection) {
  resolver_.Refresh(connection.address.address);
  for (const std::string& address : connection.address.alternatives) {
    resolver_.Refresh(address);
  }
  std::vector<std::string> endpoints = EndpointsOf(connection.address);
  // Two machines can share a host name or a private address, such as Docker's. A node that dialled
  // it would reach itself, and log the failed handshake as a peer with a wrong key.
  if (router_ != nullptr) {
    const std::lock_guard lock(router_->mutex);
    std::erase_if(endpoints, [this](const std::string& one) { return listener_.Accepts(one); });
  }
  return endpoints.empty() ? "" : endpoints[connection.attempt % endpoints.size()];
}

bool Sockets::IsConnected(const LinkKey& key) {
  // The control lane carries too little to fill up, so room means a finished handshake.
  const std::shared_ptr<Line> line = LineOf(key, env::Lane::kControl);
  if (line == nullptr) {
    return false;
  }
  const std::lock_guard lock(line->mutex);
  const bool has_room = IsReady(line->socket, ZMQ_POLLOUT);
  LeaveInput(line);
  return has_room;
}

bool Sockets::TickLanes(const LinkKey& key, bool is_connected) {
  bool is_any_dead = false;
  for (const env::Lane lane : {env::Lane::kRequest, env::Lane::kBulk}) {
    if (const std::shared_ptr<Line> line = LineOf(key, lane)) {
      const std::lock_guard lock(line->mutex);
      const uint64_t outages = *line->outages;
      if (IsReady(line->socket, ZMQ_POLLOUT)) {
        line->watch.OnRoom(outages);
      }
      is_any_dead |= line->watch.Tick(is_connected, outages);
      LeaveInput(line);
    }
  }
  return is_any_dead;
}

std::map<LinkKey, std::string> Sockets::DialledEndpoints() {
  std::map<LinkKey, std::string> endpoints;
  const std::lock_guard lock(mutex_);
  for (const auto& [key, link] : links_) {
    endpoints.emplace(key, link.endpoint);
  }
  return endpoints;
}

void Sockets::DialResolved() {
  {
    // Waits for a Follow() that has read the old addresses and not yet stored its link.
    const std::lock_guard lock(following_);
    for (const auto& [key, endpoint] : DialledEndpoints()) {
      const auto connection = switchboard_->ConnectionOf(key);
      const auto endpoints =
          connection.has_value() ? EndpointsOf(connection->address) : std::vector<std::string>();
      if (!endpoints.empty() && connection->dialling != Dialling::kOff &&
          !std::ranges::contains(endpoints, endpoint) && !IsConnected(key)) {
        switchboard_->Redial(key);
      }
    }
  }
  Follow();
}

void Sockets::FollowPause() {
  Follow();
  ResumeTicks();
  if (router_ != nullptr) {
    const std::lock_guard lock(router_->mutex);
    listener_.SetLocalOnly(router_->socket, switchboard_->is_paused());
    LeaveInput(router_);
  }
}

void Sockets::SetTickSeconds(int seconds) const {
  const itimerspec period{.it_interval = {seconds, 0}, .it_value = {seconds, 0}};
  timerfd_settime(tick_fd_, 0, &period, nullptr);  // cannot fail with these arguments
}

void Sockets::ResumeTicks() {
  if (may_tick_slowly_) {
    const std::lock_guard lock(ticking_);
    may_tick_slowly_ = false;
    if (std::exchange(ticks_slowly_, false)) {
      SetTickSeconds(1);
    }
  }
}

void Sockets::TakeRefusals(const LinkKey& key) {
  const std::shared_ptr<Line> line = LineOf(key, env::Lane::kControl);
  if (line == nullptr) {
    return;
  }
  std::unique_lock using_line(line->mutex);
  const Handshake latest = line->refusals ? line->refusals->Take() : Handshake::kNone;
  using_line.unlock();
  if (latest == Handshake::kRefused) {
    switchboard_->Redial(key);  // libzmq does not try again, and the removal may be undone
  }
  const std::lock_guard lock(mutex_);
  if (latest == Handshake::kRefused) {
    refusing_.insert(key.node);
  } else if (latest == Handshake::kAccepted) {
    refusing_.erase(key.node);
  }
}

std::set<env::NodeId> Sockets::RefusingNodes() {
  for (const auto& [key, endpoint] : DialledEndpoints()) {
    TakeRefusals(key);
  }
  const std::lock_guard lock(mutex_);
  return refusing_;
}

void Sockets::Tick() {
  may_tick_slowly_ = true;
  bool is_resting = options_.is_idle && options_.is_idle();
  std::vector<DirectPeer> direct;
  for (const auto& [key, endpoint] : DialledEndpoints()) {
    const auto connection = switchboard_->ConnectionOf(key);
    if (!connection.has_value()) {
      continue;
    }
    TakeRefusals(key);
    const bool is_connected = IsConnected(key);
    if (TickLanes(key, is_connected)) {
      switchboard_->Redial(key);
    }
    is_resting &= switchboard_->Tick(key, is_connected, EndpointsOf(connection->address).size(),
                                     clock_->MonotonicMicros());
    if (key.node != 0 && (is_connected || switchboard_->RoutingId(key.node).has_value())) {
      direct.push_back({key.node, !is_connected});
    }
  }
  Follow();
  if (finder_ != nullptr) {
    finder_->Wake();
  }
  if (!is_resting) {
    ResumeTicks();
  } else if (const std::lock_guard lock(ticking_);
             may_tick_slowly_ && !std::exchange(ticks_slowly_, true)) {
    SetTickSeconds(Switchboard::kRestingTickSeconds);
  }
  if (router_ != nullptr) {
    if (!is_resting) {
      OfferRelay(direct);
    }
    const std::lock_guard lock(router_->mutex);
    listener_.Retry(router_->socket);
    LeaveInput(router_);
  }
}

// ---- Other paths ----

std::vector<LinkState> Sockets::Links() {
  std::vector<LinkState> links;
  for (const auto& [key, endpoint] : DialledEndpoints()) {
    const auto connection = switchboard_->ConnectionOf(key);
    if (key.node == 0 || !connection.has_value() || switchboard_->is_paused()) {
      continue;
    }
    const std::shared_ptr<Line> line = LineOf(key, env::Lane::kControl);
    links.push_back(
        {.node = key.node,
         .key = connection->address.public_key,
         .dialled = EndpointsOf(connection->address),
         .endpoint = IsConnected(key) ? endpoint : "",
         .is_visiting = switchboard_->RoutingId(key.node).has_value(),
         .is_relayed = switchboard_->RelayOf(key.node) != 0,
         .connection = (connection->generation << 32U) + (line ? line->outages->load() : 0)});
  }
  return links;
}

PathFinder::Parts Sockets::FinderParts() {
  const auto probe = [this](const std::string& endpoint, const PublicKey& key) {
    zmq::socket_t socket = NewSocket(zmq::socket_type::dealer, endpoint);
    socket.set(zmq::sockopt::immediate, 1);
    socket.set(zmq::sockopt::reconnect_ivl, -1);
    socket.set(zmq::sockopt::curve_serverkey, zmq::buffer(key));
    socket.connect("tcp://" + endpoint);
    return socket;
  };
  const auto move = [this](env::NodeId node, const std::string& endpoint) {
    switchboard_->Prefer(node, endpoint);
    Follow();
    ResumeTicks();
  };
  const auto tell = [this](env::NodeId node, Bytes body) {
    Outgoing out;
    out.body = std::move(body);
    out.header = EncodeHeader(OwnHeader(env::Lane::kControl, kAddressesType), out.body, {});
    out.expires_micros = clock_->MonotonicMicros() + options_.send_micros;
    SendOwn(node, env::Lane::kControl, std::move(out));
  };
  return {.options = &options_,
          .clock = clock_,
          .port = PortOf(listener_.address()),
          .links = [this] { return Links(); },
          .probe = probe,
          .move = move,
          .tell = tell};
}

// ---- Relaying ----

FrameHeader Sockets::OwnHeader(env::Lane lane, uint16_t type) const {
  return {.lane = lane,
          .type = type,
          .cluster = options_.cluster,
          .sender = options_.self,
          .storage_epoch = options_.storage_epoch};
}

void Sockets::SendOwn(env::NodeId to, env::Lane lane, Outgoing message) {
  if (switchboard_->PushOwn(to, lane, std::move(message), clock_->MonotonicMicros())) {
    const LinkKey key{.node = to, .address = {}};
    SendOver(LineOf(key, lane), key);
  }
}

void Sockets::OfferRelay(const std::vector<DirectPeer>& peers) {
  for (const auto& [node, reachable] : PlanOffers(peers)) {
    Outgoing offer;
    offer.body = EncodeNodes(reachable);
    offer.header = EncodeHeader(OwnHeader(env::Lane::kControl, kRelayOfferType), offer.body, {});
    offer.expires_micros = clock_->MonotonicMicros() + kOfferMicros;
    SendOwn(node, env::Lane::kControl, std::move(offer));
  }
}

// A client gets no offers. It tries the nodes in turn, and keeps to one that brings answers.
env::NodeId Sockets::ChooseProxy(env::NodeId node) {
  const auto is_connected = [this](env::NodeId one) {
    return one != 0 && IsConnected({.node = one, .address = {}});
  };
  if (const env::NodeId proven = switchboard_->RelayOf(node); is_connected(proven)) {
    return proven;
  }
  std::vector<env::NodeId> connected;
  for (const auto& [key, endpoint] : DialledEndpoints()) {
    if (key.node != node && is_connected(key.node)) {
      connected.push_back(key.node);
    }
  }
  return connected.empty() ? 0 : connected[proxy_turn_++ % connected.size()];
}

void Sockets::FlushThroughRelay(const LinkKey& key) {
  if (!switchboard_->HasQueued(key)) {
    return;
  }
  const env::NodeId relay =
      router_ == nullptr ? ChooseProxy(key.node) : switchboard_->RelayOf(key.node);
  for (int i = 0; i < env::kLaneCount && relay != 0; ++i) {
    const auto lane = static_cast<env::Lane>(i);
    while (auto message = switchboard_->Pop(key, lane, clock_->MonotonicMicros())) {
      std::vector<Bytes>& parts = message->data;
      if (message->is_relayed || parts.size() + 2 >= kMaxDataFrames) {  // one hop at most
        switchboard_->Count(&BusStats::undeliverable);
        continue;
      }
      parts.insert(parts.begin(), {std::move(message->header), std::move(message->body)});
      SendOwn(
          relay, lane,
          Wrap(OwnHeader(lane, kRelayedType), key.node, std::move(parts), message->expires_micros));
    }
  }
}

void Sockets::TakeRelayOffer(const env::Message& message) {
  const std::vector<env::NodeId> nodes = DecodeNodes(message.header);
  if (router_ == nullptr || !IsNode(message.from) || nodes.empty()) {
    switchboard_->Count(&BusStats::malformed);
    return;
  }
  if (switchboard_->MaySpeakOfOthers(message.from)) {
    switchboard_->NoteRelay(message.from, nodes);
  }
}

std::optional<env::Message> Sockets::TakeRelayedMessage(env::Message message) {
  const env::NodeId receiver = DecodeReceiver(message.header);
  const std::vector<ByteView> parts(message.data.begin(), message.data.end());
  const auto inner = DecodeHeader(parts, options_.cluster);
  const bool is_for_self = receiver == options_.self;
  const bool is_client = router_ == nullptr;
  if (receiver == 0 || !inner.ok() || !(IsNode(inner->sender) || IsNode(receiver)) ||
      (is_client && !is_for_self)) {
    switchboard_->Count(&BusStats::malformed);
    return std::nullopt;
  }
  // A node forwards only what it got from the author, and nothing of a guest. The receiver trusts
  // it to, and checks that it still accepts that author. A client has no list of keys.
  const bool has_right_carrier =
      is_for_self ? switchboard_->MaySpeakOfOthers(message.from) : inner->sender == message.from;
  if (!has_right_carrier || (!is_client && !switchboard_->IsAllowed(inner->sender))) {
    switchboard_->Count(&BusStats::impostors);
    return std::nullopt;
  }
  if (is_for_self) {
    switchboard_->HeardThrough(message.from, inner->sender);
    return ToMessage(*inner, parts);
  }
  if (switchboard_->is_paused()) {
    return std::nullopt;
  }
  const int64_t lifetime =
      inner->remaining_millis == 0 ? options_.send_micros : int64_t{inner->remaining_millis} * 1000;
  SendOwn(receiver, message.lane,
          Wrap(OwnHeader(message.lane, kRelayedType), receiver, std::move(message.data),
               clock_->MonotonicMicros() + lifetime));
  return std::nullopt;
}

}  // namespace kvfs::transport
