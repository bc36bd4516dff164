#include "transport/sockets.h"

#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/timerfd.h>
#include <unistd.h>

#include <algorithm>
#include <cassert>
#include <cerrno>
#include <cstring>
#include <utility>

#include "kvcore/base/hash.h"
#include "kvcore/base/thread_cache.h"
#include "transport/handshake_monitor.h"
#include "transport/nonblocking.h"
#include "transport/zap.h"

namespace kvfs::transport {
namespace {

// Messages taken from one socket before somebody else may use it.
constexpr int kBurst = 64;
constexpr int kFullMillis = 1;  // before answers that found no room are tried again
constexpr int kConnectMillis = 2'000;
constexpr int kProbeCount = 4;  // that stay unanswered before a connection is given up
constexpr int kProbeSeconds = 2;
// Between nodes, the probes are nearly all the traffic of an idle link. Those of the dialling side
// keep NAT mappings open, and those of the other side only clear connections away.
constexpr int kDiallerKeepAliveSeconds = 60;
constexpr int kListenerKeepAliveSeconds = 900;
// libzmq waits between one and two times this long.
constexpr int kProbeDialMillis = 5'000;
constexpr int kHandshakeMillis = 5'000;
constexpr uint64_t kTickEvent = UINT64_MAX;
constexpr int kZeroCopyReceiveOption = 10;  // ZMQ_ZERO_COPY_RECV, which zmq.h shows only as a draft

// Up to here it is cheaper to copy the parts into one.
constexpr size_t kPackedBytes = 16u << 10;

// Answers are one part: libzmq 4.3.4 aborts a process whose DEALER is in the midst of one that has
// several when the connection is replaced.
enum class Packed : bool { kNo, kYes };
Packed IsPacked(const Outgoing& message) { return Packed{message.Size() <= kPackedBytes}; }

// Hands the bytes to libzmq without copying them.
zmq::message_t ZeroCopyPart(Bytes bytes) {
  auto* const owned = new Bytes(std::move(bytes));
  return {owned->data(), owned->size(), [](void*, void* hint) { delete static_cast<Bytes*>(hint); },
          owned};
}

// The data leave `message` only if the result is kSent. Running out of memory ends the process.
SendResult SendParts(zmq::socket_ref socket, const Bytes* routing_id, Outgoing* message,
                     Packed packed) noexcept {
  if (routing_id != nullptr) {
    const SendResult routed = TrySend(socket, zmq::message_t(*routing_id), true);
    if (routed != SendResult::kSent) {
      return routed;
    }
  }
  if (packed == Packed::kYes) {
    std::vector<ByteView> parts = {message->header, message->body};
    parts.insert(parts.end(), message->data.begin(), message->data.end());
    return TrySend(socket, ZeroCopyPart(Pack(parts)), false);
  }
  const SendResult header = TrySend(socket, zmq::message_t(message->header), true);
  if (header != SendResult::kSent) {
    return header;
  }
  // Once the first part is taken the rest is, or the connection went away and libzmq drops it.
  const size_t count = message->data.size();
  TrySend(socket, ZeroCopyPart(std::move(message->body)), count > 0);
  for (size_t i = 0; i < count; ++i) {
    TrySend(socket, ZeroCopyPart(std::move(message->data[i])), i + 1 < count);
  }
  return SendResult::kSent;
}

// Returns a property of the connection that `part` came over, or "" if there is none.
Bytes ConnectionProperty(zmq::message_t* part, const char* name) {
  try {
    return part->gets(name);
  } catch (const zmq::error_t&) {
    return {};
  }
}

// Returns the user id that ZAP gave the sender, or "" if there is none.
Bytes SenderUserId(zmq::message_t* part) { return ConnectionProperty(part, "User-Id"); }

}  // namespace

Sockets::Sockets(const BusOptions& options, Switchboard* switchboard, std::shared_ptr<Inbox> inbox,
                 env::Clock* clock, uint64_t session)
    : options_(options),
      switchboard_(switchboard),
      inbox_(std::move(inbox)),
      clock_(clock),
      session_(session),
      resolver_(options.look_up,
                [this] {
                  has_resolved_ = true;
                  Wake();
                }),
      listener_(&options_, &resolver_) {}

Sockets::~Sockets() {
  if (finder_ != nullptr) {
    finder_->Stop();
  }
  resolver_.Close();
  if (guard_ != nullptr) {
    const std::lock_guard lock(router_->mutex);
    StopHandshakeMonitor(router_->socket);
  }
  stopping_ = true;
  for (std::thread& thread : threads_) {
    Wake();  // each that ends wakes the next
    thread.join();
  }
  for (const int fd : {wake_fd_, tick_fd_, epoll_fd_}) {
    if (fd >= 0) {
      close(fd);
    }
  }
}

Status Sockets::Start() {
  wake_fd_ = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
  epoll_fd_ = epoll_create1(EPOLL_CLOEXEC);
  epoll_event woken{.events = EPOLLIN | EPOLLET, .data = {.u64 = 0}};
  tick_fd_ = timerfd_create(CLOCK_MONOTONIC, TFD_NONBLOCK | TFD_CLOEXEC);
  epoll_event ticked{.events = EPOLLIN | EPOLLET, .data = {.u64 = kTickEvent}};
  const itimerspec each_second{.it_interval = {1, 0}, .it_value = {1, 0}};
  if (wake_fd_ < 0 || epoll_fd_ < 0 || epoll_ctl(epoll_fd_, EPOLL_CTL_ADD, wake_fd_, &woken) != 0 ||
      timerfd_settime(tick_fd_, 0, &each_second, nullptr) != 0 ||
      epoll_ctl(epoll_fd_, EPOLL_CTL_ADD, tick_fd_, &ticked) != 0) {
    return Status::IoError("cannot set up sockets: " + std::string(std::strerror(errno)));
  }
  try {
    // 4,096 peers with a socket for each lane, and two for a RefusalMonitor.
    context_.emplace().set(zmq::ctxopt::max_sockets, 5 * 4096 + 16);
  } catch (const zmq::error_t& error) {
    return Status::IoError("cannot set up sockets: " + std::string(error.what()));
  }
  // Otherwise a frame of a few bytes can hold on to a whole receive buffer.
  if (zmq_ctx_set(context_->handle(), kZeroCopyReceiveOption, 0) != 0) {
    return Status::IoError("cannot set up sockets: libzmq 4.3 or later is needed");
  }
  if (!options_.listen.empty()) {
    zap_ = std::make_shared<Line>();
    try {
      zap_->socket = zmq::socket_t(*context_, zmq::socket_type::rep);
      zap_->socket.bind(kZapEndpoint);
    } catch (const zmq::error_t&) {
      return Status::IoError("cannot set up authentication");
    }
    KVFS_RETURN_IF_ERROR(Listen());
  }
  if (options_.paths.is_on && options_.keys != nullptr && router_ != nullptr) {
    finder_ = std::make_unique<PathFinder>(FinderParts());
    KVFS_RETURN_IF_ERROR(finder_->Start());
  }
  for (int i = 0; i < options_.threads; ++i) {
    threads_.emplace_back([this] { Loop(); });
  }
  return Status::Ok();
}

void Sockets::Wake() {
  const uint64_t one = 1;
  // Full means that a thread is woken already.
  [[maybe_unused]] const ssize_t written = write(wake_fd_, &one, sizeof(one));
}

zmq::socket_t Sockets::NewSocket(zmq::socket_type type, const std::string& address) {
  zmq::socket_t socket(*context_, type);
  socket.set(zmq::sockopt::linger, 0);
  socket.set(zmq::sockopt::ipv6, address.starts_with('[') ? 1 : 0);
  socket.set(zmq::sockopt::sndhwm, options_.high_water_mark);
  socket.set(zmq::sockopt::rcvhwm, options_.high_water_mark);
  socket.set(zmq::sockopt::maxmsgsize, static_cast<int64_t>(options_.max_message_bytes));
  socket.set(zmq::sockopt::handshake_ivl, kHandshakeMillis);
  // What waits for a network that is gone is given up, and so is an attempt to reach it: TCP by
  // itself repeats ever more rarely, and finds a network that is whole again a minute too late. An
  // idle connection is probed by the kernel, which answers for a process that is stopped, too.
  // ZeroMQ's own heartbeats would not, and end connections that are only slow.
  const int idle_seconds = type == zmq::socket_type::router ? kListenerKeepAliveSeconds
                           : options_.listen.empty()        ? kProbeSeconds
                                                            : kDiallerKeepAliveSeconds;
  // This is TCP_USER_TIMEOUT. Linux ignores the count of probes when it is set, and measures it
  // from the last packet received, so it must cover the idle time as well as the probes.
  socket.set(zmq::sockopt::tcp_maxrt, (idle_seconds + kProbeCount * kProbeSeconds) * 1000);
  socket.set(zmq::sockopt::tcp_keepalive, 1);
  socket.set(zmq::sockopt::tcp_keepalive_idle, idle_seconds);
  socket.set(zmq::sockopt::tcp_keepalive_intvl, kProbeSeconds);
  socket.set(zmq::sockopt::connect_timeout, kConnectMillis);
  if (options_.keys != nullptr) {
    socket.set(zmq::sockopt::curve_secretkey, zmq::buffer(options_.keys->secret_key));
    socket.set(zmq::sockopt::curve_publickey, zmq::buffer(options_.keys->public_key));
  }
  return socket;
}

zmq::socket_t Sockets::NewDealer(const Switchboard::Connection& connection,
                                 const std::string& endpoint, env::Lane lane) {
  zmq::socket_t dealer = NewSocket(zmq::socket_type::dealer, endpoint);
  // Answers are read as they come, and bounded in the inbox. With a mark libzmq 4.3.4 stops
  // reading at it, and aborts if the connection is replaced meanwhile, as after this process or
  // the peer was stopped for long (its issue 3937).
  dealer.set(zmq::sockopt::rcvhwm, 0);
  dealer.set(zmq::sockopt::immediate, 1);
  if (connection.dialling == Dialling::kFull) {
    // A tunnel's near end accepts also while its far end is gone, so libzmq would not back off.
    dealer.set(zmq::sockopt::reconnect_ivl, HostOf(endpoint) == kTunnelHost
                                                ? options_.most_reconnect_millis
                                                : options_.reconnect_millis);
    dealer.set(zmq::sockopt::reconnect_ivl_max, options_.most_reconnect_millis);
  } else {
    dealer.set(zmq::sockopt::reconnect_ivl, connection.dialling == Dialling::kProbe
                                                ? kProbeDialMillis
                                                : Switchboard::kRestingTickSeconds * 1000);
  }
  dealer.set(zmq::sockopt::routing_id,
             MakeRoutingId(options_.self, session_, connection.generation, lane));
  if (options_.keys != nullptr) {
    dealer.set(zmq::sockopt::curve_serverkey, zmq::buffer(connection.address.public_key));
  }
  return dealer;
}

Status Sockets::Listen() {
  router_ = std::make_shared<Line>();
  router_->is_router = true;
  zmq::socket_t& socket = router_->socket;
  try {
    socket = NewSocket(zmq::socket_type::router, options_.listen);
    socket.set(zmq::sockopt::router_mandatory, 1);
    socket.set(zmq::sockopt::router_handover, 1);  // a peer that comes again takes its place over
    if (options_.keys != nullptr) {
      socket.set(zmq::sockopt::curve_server, 1);
    }
    socket.set(zmq::sockopt::zap_domain, kZapDomain);
    guard_ = std::make_unique<ConnectionGuard>(GuardParts(), &*context_, socket);
  } catch (const zmq::error_t&) {
    return Status::IoError("cannot create a socket");
  }
  KVFS_RETURN_IF_ERROR(listener_.Start(socket));
  if (!Add(zap_) || !Add(router_)) {
    return Status::IoError("cannot wait for connections: " + std::string(std::strerror(errno)));
  }
  return Status::Ok();
}

bool Sockets::Add(std::shared_ptr<Line> line) noexcept {
  epoll_event event{.events = EPOLLIN | EPOLLET, .data = {}};
  const int fd = line->socket.get(zmq::sockopt::fd);  // cannot fail on an open socket
  {
    const std::lock_guard lock(mutex_);
    event.data.u64 = ++last_line_;
    lines_.emplace(last_line_, std::move(line));
  }
  // Wakes one thread at once if there is something already. Closing the socket takes it out.
  return epoll_ctl(epoll_fd_, EPOLL_CTL_ADD, fd, &event) == 0;
}

Sockets::Link Sockets::TakeLink(const LinkKey& key) {
  auto entry = links_.extract(key);
  assert(!entry.empty());
  std::erase_if(lines_, [&](const auto& line) {
    return std::ranges::count(entry.mapped().lines, line.second) > 0;
  });
  return std::move(entry.mapped());
}

std::shared_ptr<Sockets::Line> Sockets::FindLine(uint64_t number) {
  const std::lock_guard lock(mutex_);
  const auto at = lines_.find(number);
  return at == lines_.end() ? nullptr : at->second;
}

void Sockets::Connect(const LinkKey& key, const Switchboard::Connection& connection) {
  Link link;
  link.generation = connection.generation;
  link.is_resting = connection.dialling != Dialling::kFull;
  const int lanes = connection.dialling == Dialling::kOff ? 0
                    : link.is_resting                     ? 1
                                                          : env::kLaneCount;
  link.endpoint = lanes == 0 ? "" : ChooseEndpoint(connection);
  const auto outages = std::make_shared<std::atomic<uint64_t>>(0);
  for (int lane = 0; lane < lanes; ++lane) {
    auto line = std::make_shared<Line>();
    line->outages = outages;
    line->key = key;
    line->server_key = connection.address.public_key;
    line->lane = static_cast<env::Lane>(lane);
    try {
      line->socket = NewDealer(connection, link.endpoint, line->lane);
      if (options_.keys != nullptr && router_ != nullptr && key.node != 0 &&
          line->lane == env::Lane::kControl) {
        line->refusals.emplace(&*context_, line->socket);
      }
    } catch (const zmq::error_t&) {
      const std::lock_guard lock(mutex_);
      unconnected_.insert(key);  // out of descriptors
      return;
    }
    try {
      line->socket.connect("tcp://" + link.endpoint);
    } catch (const zmq::error_t&) {
      // An address that is none stays unconnected; its messages expire.
    }
    link.lines[Index(line->lane)] = line;
  }
  {
    const std::lock_guard lock(mutex_);
    links_[key] = link;
  }
  if (!std::ranges::all_of(link.lines, [this](const auto& line) { return !line || Add(line); })) {
    const std::lock_guard lock(mutex_);
    TakeLink(key);  // `link` closes the sockets, without the lock
    unconnected_.insert(key);
  }
}

void Sockets::Loop() {
  ThreadCacheWatch cache;
  while (!stopping_) {
    epoll_event event{};
    const int millis = any_full_ ? kFullMillis : cache.PrepareSleep(clock_->MonotonicMicros());
    const int got = epoll_wait(epoll_fd_, &event, 1, millis);
    if (any_full_) {
      RetryFull();
    }
    if (got <= 0) {
      continue;
    }
    if (event.data.u64 != kTickEvent) {
      cache.NoteWork(clock_->MonotonicMicros());
    }
    if (event.data.u64 == 0) {
      uint64_t count = 0;
      [[maybe_unused]] const ssize_t woken = read(wake_fd_, &count, sizeof(count));
      ServeLeft();
      if (has_resolved_.exchange(false)) {
        DialResolved();
      }
    } else if (event.data.u64 == kTickEvent) {
      uint64_t count = 0;
      [[maybe_unused]] const ssize_t ticks = read(tick_fd_, &count, sizeof(count));
      Tick();
    } else if (const auto line = FindLine(event.data.u64)) {
      Serve(line.get());
    }
  }
  Wake();
}

void Sockets::Follow() {
  const std::lock_guard lock(following_);
  for (const LinkKey& key : switchboard_->TakeChanged()) {
    Follow(key);
  }
}

void Sockets::FollowAllowed() {
  if (guard_ != nullptr) {
    guard_->ReviewKeys();
  }
}

// A link that came, went or moved.
void Sockets::Follow(const LinkKey& key) {
  const auto connection = switchboard_->ConnectionOf(key);
  Link old;  // closed without the lock
  bool connect = connection.has_value();
  {
    const std::lock_guard lock(mutex_);
    unconnected_.erase(key);
    const auto at = links_.find(key);
    if (at != links_.end() && connect && at->second.generation == connection->generation) {
      connect = false;
    } else if (at != links_.end()) {
      old = TakeLink(key);
    }
  }
  if (connect) {
    Connect(key, *connection);
  }
  for (int lane = 0; lane < env::kLaneCount; ++lane) {
    SendOver(LineOf(key, static_cast<env::Lane>(lane)), key);
  }
}

// ---- sending ---------------------------------------------------------------

std::shared_ptr<Sockets::Line> Sockets::LineOf(const LinkKey& key, env::Lane lane) {
  const std::lock_guard lock(mutex_);
  const auto at = links_.find(key);
  return at == links_.end() ? nullptr : at->second.lines[Index(lane)];
}

void Sockets::Send(const LinkKey& key, env::Lane lane) {
  ResumeTicks();
  std::shared_ptr<Line> line;
  bool retry = false;
  {
    const std::lock_guard lock(mutex_);
    const auto at = links_.find(key);
    line = at == links_.end() ? nullptr : at->second.lines[Index(lane)];
    retry = at == links_.end() ? unconnected_.contains(key) : at->second.is_resting;
  }
  if (retry) {
    const std::lock_guard lock(following_);
    Follow(key);
  } else {
    SendOver(line, key);
  }
}

void Sockets::SendOver(const std::shared_ptr<Line>& line, const LinkKey& key) {
  if (line != nullptr) {
    const std::lock_guard lock(line->mutex);
    Flush(line.get());
    LeaveInput(line);
    if (!line->blocked) {
      return;
    }
  }
  // Flush() takes a message off the queue while it tries to send it. If the connection was replaced
  // at that moment, the new one has seen an empty queue and will not look again, so flush it too.
  if (const auto current = line != nullptr ? LineOf(key, line->lane) : nullptr;
      current != nullptr && current != line) {
    SendOver(current, key);
    return;
  }
  if (key.node == 0 || (line != nullptr && IsConnected(key))) {
    return;
  }
  if (router_ != nullptr) {
    const std::lock_guard lock(router_->mutex);
    const bool is_visiting = FlushVisitor(key);
    LeaveInput(router_);
    if (is_visiting) {
      return;
    }
  }
  FlushThroughRelay(key);
}

void Sockets::Flush(Line* line) {
  while (auto message = switchboard_->Pop(line->key, line->lane, clock_->MonotonicMicros())) {
    line->blocked =
        SendParts(line->socket, nullptr, &*message, IsPacked(*message)) != SendResult::kSent;
    if (line->blocked) {
      switchboard_->PutBack(line->key, line->lane, std::move(*message));
      return;
    }
    line->watch.OnRoom(*line->outages);
    switchboard_->Count(&BusStats::sent);
  }
  line->blocked = false;
}

// Answers to who came to us. What finds no room waits: a burst of answers is more than libzmq takes
// at a time, and the ROUTER does not say when there is room again.
bool Sockets::FlushVisitor(const LinkKey& key) {
  bool is_full = false;
  std::optional<Bytes> latest = switchboard_->RoutingId(key.node);
  for (int i = 0; i < env::kLaneCount && latest.has_value(); ++i) {
    const auto lane = static_cast<env::Lane>(i);
    while (auto message = switchboard_->Pop(key, lane, clock_->MonotonicMicros())) {
      const Bytes routing_id = OnLane(*latest, lane);
      SendResult result = SendParts(router_->socket, &routing_id, &*message, Packed::kYes);
      if (result == SendResult::kFailed) {  // that lane may not have connected yet
        result = SendParts(router_->socket, &*latest, &*message, Packed::kYes);
      }
      if (result == SendResult::kFailed && switchboard_->ForgetVisit(key.node, *latest)) {
        latest.reset();
      }
      if (result == SendResult::kFull || !latest.has_value()) {
        switchboard_->PutBack(key, lane, std::move(*message));
        is_full = latest.has_value();
        break;
      }
      switchboard_->Count(result == SendResult::kSent ? &BusStats::sent : &BusStats::undeliverable);
    }
  }
  if (!is_full) {
    full_visitors_.erase(key);
  } else if (full_visitors_.insert(key).second) {
    any_full_ = true;
    Wake();  // a thread that tries again
  }
  return latest.has_value();
}

void Sockets::RetryFull() {
  const std::lock_guard lock(router_->mutex);
  const std::set<LinkKey> full = full_visitors_;
  for (const LinkKey& key : full) {
    FlushVisitor(key);
  }
  any_full_ = !full_visitors_.empty();
  LeaveInput(router_);
}

// ---- receiving -------------------------------------------------------------

void Sockets::Serve(Line* line) {
  if (line == zap_.get()) {
    const std::lock_guard lock(line->mutex);
    AnswerZap(line->socket, options_.keys != nullptr, switchboard_,
              [this](const Bytes& address, const PublicKey& key) { return Admit(address, key); });
    return;
  }
  bool more = true;
  while (more) {
    std::vector<env::Message> messages;
    {
      const std::lock_guard lock(line->mutex);
      more = Receive(line, &messages);
      const bool was_blocked = line->blocked;
      if (was_blocked && IsReady(line->socket, ZMQ_POLLOUT)) {
        Flush(line);
      }
      if (was_blocked || (line->key.node != 0 && line->lane == env::Lane::kControl)) {
        more = more || HasNews(line);
      }
    }
    for (size_t i = 0; i < messages.size(); ++i) {
      // Nothing waits for what is carried out here, nor does whoever comes while all but one of the
      // threads are at it.
      const bool is_last = !more && i + 1 == messages.size();
      const bool here = is_last && ++busy_ < options_.threads;
      Deliver(std::move(messages[i]), here ? Inbox::Where::kHere : Inbox::Where::kElsewhere);
      busy_ -= is_last ? 1 : 0;
    }
  }
}

// The look itself takes in what the descriptor would have told of, so it must be the last one, and
// everything that it finds has to be seen to: that there is room, too, where that is waited for.
bool Sockets::HasNews(Line* line) const {
  const int events = ReadyEvents(line->socket);
  const bool has_room = (events & ZMQ_POLLOUT) != 0;
  if (line->key.node != 0 && line->lane == env::Lane::kControl &&
      std::exchange(line->is_up, has_room) != has_room) {
    *line->outages += has_room ? 0 : 1;
    if (options_.on_link_change) {
      options_.on_link_change();  // see IsConnected()
    }
    if (finder_ != nullptr) {
      finder_->Wake();
    }
  }
  return (events & ZMQ_POLLIN) != 0 || (line->blocked && has_room);
}

void Sockets::LeaveInput(const std::shared_ptr<Line>& line) {
  if (!line->is_left && HasNews(line.get())) {
    line->is_left = true;
    {
      const std::lock_guard lock(mutex_);
      left_.push_back(line);
    }
    Wake();
  }
}

void Sockets::ServeLeft() {
  std::vector<std::shared_ptr<Line>> left;
  {
    const std::lock_guard lock(mutex_);
    left.swap(left_);
  }
  for (const auto& line : left) {
    {
      const std::lock_guard lock(line->mutex);
      line->is_left = false;
    }
    Serve(line.get());
  }
}

void Sockets::Deliver(env::Message message, Inbox::Where where) {
  if (switchboard_->is_paused() && IsNode(message.from)) {
    return;
  }
  if (IsAboutTwins(message.type)) {
    TakeTwinMessage(message);
    return;
  }
  if (message.type == kRelayOfferType) {
    TakeRelayOffer(message);
    return;
  }
  if (message.type == kRelayedType) {
    std::optional<env::Message> inner = TakeRelayedMessage(std::move(message));
    if (!inner.has_value()) {
      return;
    }
    message = std::move(*inner);
  }
  if (message.type == kAddressesType) {
    if (finder_ != nullptr && IsNode(message.from)) {
      finder_->TakeMessage(message.from, message.header);
    }
    return;
  }
  switchboard_->Count(inbox_->Deliver(std::move(message), where) ? &BusStats::received
                                                                 : &BusStats::overload);
}

bool Sockets::Receive(Line* line, std::vector<env::Message>* messages) {
  for (int i = 0; i < kBurst; ++i) {
    std::vector<zmq::message_t> parts;
    size_t bytes = 0;
    bool too_large = false;
    bool more = true;
    while (more) {
      zmq::message_t part;
      if (!TryReceive(line->socket, &part)) {
        return false;
      }
      more = part.more();
      bytes += part.size();
      too_large =
          too_large || bytes > options_.max_message_bytes || parts.size() > 3 + kMaxDataFrames;
      if (!too_large) {
        parts.push_back(std::move(part));
      }
    }
    if (too_large) {
      switchboard_->Count(&BusStats::oversized);
    } else if (auto message = Understand(std::move(parts), line)) {
      messages->push_back(std::move(*message));
    }
  }
  return true;
}

// Nothing: not for us, and counted.
std::optional<env::Message> Sockets::Understand(std::vector<zmq::message_t> parts, Line* line) {
  const auto drop = [this](uint64_t BusStats::*why) {
    switchboard_->Count(why);
    return std::nullopt;
  };
  Bytes routing_id;
  if (line->is_router) {
    routing_id = parts.front().to_string_view();
    parts.erase(parts.begin());
  }
  std::vector<ByteView> views;
  views.reserve(parts.size());
  size_t bytes = 0;
  for (const auto& part : parts) {
    views.push_back(part.to_string_view());
    bytes += part.size();
  }
  if (views.size() == 1) {
    auto unpacked = Unpack(views.front());
    if (!unpacked.ok()) {
      return drop(&BusStats::malformed);
    }
    views = std::move(*unpacked);
  }
  const auto header = DecodeHeader(views, options_.cluster);
  if (!header.ok()) {
    switch (header.error()) {
      case FrameError::kMalformed:
        return drop(&BusStats::malformed);
      case FrameError::kChecksum:
        return drop(&BusStats::bad_checksum);
      case FrameError::kOtherCluster:
        return drop(&BusStats::other_cluster);
      case FrameError::kVersion:
        if (line->is_router) {
          RefuseVersion(routing_id);
        }
        NoteOtherVersion(*line, routing_id, &parts.front(), VersionOfHeader(views.front()));
        return drop(&BusStats::other_version);
    }
  }
  if (line->is_router && options_.keys != nullptr) {
    const Bytes user_id = SenderUserId(&parts.front());
    if (!MaySpeakFor(user_id, header->sender)) {
      WarnOfDroppedMessage(&parts.front(),
                           "is not the key of node " + std::to_string(header->sender) +
                               "; check the peer's node id and key against `kvfs-admin keys list`");
      return drop(&BusStats::impostors);
    }
    if (switchboard_->IsRevoked(user_id)) {
      WarnOfDroppedMessage(
          &parts.front(),
          "has been removed; stop the peer, or allow it again with `kvfs-admin keys add`");
      return drop(&BusStats::unauthorized);
    }
    if (!switchboard_->ChargeGuest(user_id, bytes, WallMillis())) {
      return drop(&BusStats::unauthorized);
    }
  }
  if (line->is_router) {
    switchboard_->Visited(header->sender, routing_id, clock_->MonotonicMicros());
    if (!IsAboutTwins(header->type)) {  // else the answers would bring new questions
      LookForTwin(header->sender, routing_id);
    }
  } else if (MaySpeakOn(*line, header->sender)) {
    switchboard_->Heard(line->key);
  } else {
    return drop(&BusStats::impostors);
  }
  other_versions_.Forget(header->sender);
  return ToMessage(*header, views);
}

bool Sockets::MaySpeakOn(const Line& dealer, env::NodeId sender) const {
  if (options_.keys == nullptr || dealer.key.node != 0) {
    return options_.keys == nullptr || sender == dealer.key.node;
  }
  // A client learns from the first reply which node has the key.
  return router_ == nullptr || switchboard_->NodeOfKey(dealer.server_key) == sender;
}

env::Message Sockets::ToMessage(const FrameHeader& header,
                                const std::vector<ByteView>& parts) const {
  env::Message message;
  message.from = header.sender;
  message.to = options_.self;
  message.header = Bytes(parts[1]);
  for (size_t i = 2; i < parts.size(); ++i) {
    message.data.emplace_back(parts[i]);
  }
  message.lane = header.lane;
  message.type = header.type;
  message.request_id = header.request_id;
  message.layout_number = header.layout_number;
  message.remaining_millis = header.remaining_millis;
  message.storage_epoch = header.storage_epoch;
  return message;
}

bool Sockets::MayWarnAbout(const Bytes& subject) {
  return options_.warn && refusals_.Allow(subject, clock_->MonotonicMicros());
}

ConnectionGuard::Parts Sockets::GuardParts() {
  ConnectionGuard::Parts parts{.clock = clock_};
  if (options_.keys != nullptr) {
    parts.has_rights = [this](const PublicKey& key) {
      return switchboard_->NodeOfKey(key).has_value();
    };
  }
  parts.on_mismatch = [this] {
    if (MayWarnAbout("handshake")) {
      options_.warn(options_.keys == nullptr
                        ? "refused a connection from a peer that uses keys; give --key and --allow "
                          "to all nodes and clients, or to none"
                        : "refused a connection from a peer that has no key, or the wrong public "
                          "key for this node; check its --key and --allow");
    }
  };
  parts.on_close = [this](const ConnectionTable::Verdict& verdict) {
    switchboard_->Count(&BusStats::unauthorized);
    if (verdict.reason != ConnectionTable::Reason::kTooOld && MayWarnAbout("closed")) {
      options_.warn("closed a connection from " + verdict.address + ", which has " +
                    (verdict.reason == ConnectionTable::Reason::kTooMuch ? "sent too much"
                                                                         : "opened too many") +
                    " without an allowed key; if this goes on, block the address in the firewall");
    }
  };
  return parts;
}

std::optional<Bytes> Sockets::Admit(const Bytes& address, const PublicKey& key) {
  const std::optional<env::NodeId> node = switchboard_->NodeOfKey(key);
  const Bytes user_id = UserIdOf(key, node.value_or(kClientKey));
  const std::optional<bool> guest = switchboard_->IsGuestAdmitted(key, WallMillis());
  if (node.has_value() || guest.value_or(false)) {
    guard_->NoteKey(address, key);
    return user_id;
  }
  if (MayWarnAbout(Bytes(AsBytes(key)))) {
    options_.warn("refused a connection from " + address + ": " +
                  (guest.has_value()
                       ? "its token was used, has expired or was revoked; `kvfs invite` makes a "
                         "new one"
                       : "key " + ToHex(AsBytes(key)) +
                             " is not allowed; if you trust this peer, add the key with "
                             "`kvfs-admin keys add`"));
  }
  return std::nullopt;
}

void Sockets::WarnOfDroppedMessage(zmq::message_t* part, const std::string& problem) {
  const Bytes user_id = SenderUserId(part);
  if (MayWarnAbout(user_id)) {
    const auto key = switchboard_->KeyOfUser(user_id);
    options_.warn("dropping messages from " + ConnectionProperty(part, "Peer-Address") + ": key " +
                  (key ? ToHex(AsBytes(*key)) : "(unknown)") + " " + problem);
  }
}

void Sockets::TellVisitor(const Bytes& routing_id, Outgoing message) {
  (void)SendParts(router_->socket, &routing_id, &message, Packed::kYes);
}

// The header of the answer tells the peer this program's version.
void Sockets::RefuseVersion(const Bytes& routing_id) {
  Outgoing answer;
  answer.header = EncodeHeader(OwnHeader(env::Lane::kControl, env::kVersionRefused), "", {});
  TellVisitor(routing_id, std::move(answer));
}

// Nothing in such a frame can be read, so the connection has to say who sent it.
void Sockets::NoteOtherVersion(const Line& line, const Bytes& routing_id, zmq::message_t* part,
                               uint16_t version) {
  const env::NodeId node = line.is_router ? SenderOfRoutingId(routing_id) : line.key.node;
  if (line.is_router) {
    const bool is_authentic = options_.keys == nullptr || MaySpeakFor(SenderUserId(part), node);
    // Only known nodes, so that strangers cannot make the table grow.
    if (!is_authentic || !IsNode(node) || !switchboard_->ConnectionOf({node, {}}).has_value()) {
      return;
    }
  }
  if (other_versions_.Note(node, version) && node != 0 && options_.warn) {
    options_.warn("node " + std::to_string(node) + " runs " +
                  (version < kProtocolVersion ? "an older" : "a newer") +
                  " kvfs, and is refused until both have the same version");
  }
}

}  // namespace kvfs::transport
