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

#include "kvcore/base/thread_cache.h"
#include "transport/handshake_monitor.h"
#include "transport/zap.h"

namespace kvfs::transport {
namespace {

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

}  // namespace kvfs::transport
