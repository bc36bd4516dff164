#include "transport/sockets.h"

#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include <algorithm>
#include <cassert>
#include <utility>

#include "kvcore/base/coding.h"
#include "transport/zap.h"

namespace kvfs::transport {
namespace {

// Messages taken from one socket before somebody else may use it.
constexpr int kBurst = 64;
constexpr int kFullMillis = 1;  // before answers that found no room are tried again
constexpr int kConnectMillis = 2'000;
constexpr int kSilenceMillis = 10'000;  // of a connection, before it is given up
constexpr int kProbeSeconds = 2;
constexpr int kHandshakeMillis = 5'000;

ByteView AsBytes(const std::array<uint8_t, 32>& key) {
  return {reinterpret_cast<const char*>(key.data()), key.size()};
}

// Up to here it is cheaper to copy the parts into one.
constexpr size_t kPackedBytes = 16u << 10;

// Answers are one part: libzmq 4.3.4 aborts a process whose DEALER is in the midst of one that has
// several when the connection is replaced.
enum class Packed : bool { kNo, kYes };
Packed IsPacked(const Outgoing& message) { return Packed{message.Size() <= kPackedBytes}; }

// False: no room now, nothing was sent. The data leave `message` only when it is on its way.
bool SendParts(const Socket& socket, const Bytes* routing_id, Outgoing* message, Packed packed) {
  if (routing_id != nullptr) {
    Part part{ByteView(*routing_id)};
    if (!part.Send(socket, true)) {
      return false;
    }
  }
  if (packed == Packed::kYes) {
    std::vector<ByteView> parts = {message->header, message->body};
    parts.insert(parts.end(), message->data.begin(), message->data.end());
    Part part{Pack(parts)};
    return part.Send(socket, false);
  }
  Part header{ByteView(message->header)};
  if (!header.Send(socket, true)) {
    return false;
  }
  // Once the first part is taken the rest is, or the connection went away and libzmq drops it.
  const size_t count = message->data.size();
  Part body{std::move(message->body)};
  (void)body.Send(socket, count > 0);
  for (size_t i = 0; i < count; ++i) {
    Part part{std::move(message->data[i])};
    (void)part.Send(socket, i + 1 < count);
  }
  return true;
}

}  // namespace

Sockets::Sockets(const BusOptions& options, Switchboard* switchboard, std::shared_ptr<Inbox> inbox,
                 env::Clock* clock, uint64_t session)
    : options_(options),
      switchboard_(switchboard),
      inbox_(std::move(inbox)),
      clock_(clock),
      session_(session) {}

Sockets::~Sockets() {
  stopping_ = true;
  for (std::thread& thread : threads_) {
    Wake();  // each that ends wakes the next
    thread.join();
  }
  left_.clear();
  links_.clear();
  lines_.clear();
  router_ = nullptr;
  zap_ = nullptr;
  if (context_ != nullptr) {
    zmq_ctx_term(context_);
  }
  for (const int fd : {wake_fd_, epoll_fd_}) {
    if (fd >= 0) {
      close(fd);
    }
  }
}

Status Sockets::Start() {
  wake_fd_ = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
  epoll_fd_ = epoll_create1(EPOLL_CLOEXEC);
  context_ = zmq_ctx_new();
  epoll_event woken{.events = EPOLLIN | EPOLLET, .data = {.u64 = 0}};
  if (wake_fd_ < 0 || epoll_fd_ < 0 || context_ == nullptr ||
      epoll_ctl(epoll_fd_, EPOLL_CTL_ADD, wake_fd_, &woken) != 0) {
    return Status::IoError("cannot set up sockets: " + std::string(std::strerror(errno)));
  }
  // 4,096 peers with a socket for each lane.
  zmq_ctx_set(context_, ZMQ_MAX_SOCKETS, 3 * 4096 + 16);
  if (options_.keys != nullptr) {
    zap_ = std::make_shared<Line>();
    zap_->socket = Socket(context_, ZMQ_REP);
    if (!zap_->socket || zmq_bind(zap_->socket.get(), kZapEndpoint) != 0) {
      return Status::IoError("cannot set up authentication");
    }
    Add(zap_);
  }
  if (!options_.listen.empty()) {
    KVFS_RETURN_IF_ERROR(Listen());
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

void Sockets::SetUp(const std::string& address, Socket* socket) const {
  socket->Set(ZMQ_LINGER, 0);
  socket->Set(ZMQ_IPV6, address.starts_with('[') ? 1 : 0);
  socket->Set(ZMQ_SNDHWM, options_.high_water_mark);
  socket->Set(ZMQ_RCVHWM, options_.high_water_mark);
  socket->Set64(ZMQ_MAXMSGSIZE, static_cast<int64_t>(options_.max_message_bytes));
  socket->Set(ZMQ_HANDSHAKE_IVL, kHandshakeMillis);
  // What waits for a network that is gone is given up, and so is an attempt to reach it: TCP by
  // itself repeats ever more rarely, and finds a network that is whole again a minute too late. An
  // idle connection is probed by the kernel, which answers for a process that is stopped, too.
  // ZeroMQ's own heartbeats would not, and end connections that are only slow.
  socket->Set(ZMQ_TCP_MAXRT, kSilenceMillis);
  socket->Set(ZMQ_TCP_KEEPALIVE, 1);
  socket->Set(ZMQ_TCP_KEEPALIVE_IDLE, kProbeSeconds);
  socket->Set(ZMQ_TCP_KEEPALIVE_INTVL, kProbeSeconds);
  socket->Set(ZMQ_TCP_KEEPALIVE_CNT, kSilenceMillis / 1000 / kProbeSeconds);
  socket->Set(ZMQ_CONNECT_TIMEOUT, kConnectMillis);
  if (options_.keys != nullptr) {
    socket->Set(ZMQ_CURVE_SECRETKEY, AsBytes(options_.keys->secret_key));
    socket->Set(ZMQ_CURVE_PUBLICKEY, AsBytes(options_.keys->public_key));
  }
}

Status Sockets::Listen() {
  router_ = std::make_shared<Line>();
  router_->is_router = true;
  Socket& socket = router_->socket = Socket(context_, ZMQ_ROUTER);
  if (!socket) {
    return Status::IoError("cannot make a socket");
  }
  SetUp(options_.listen, &socket);
  socket.Set(ZMQ_ROUTER_MANDATORY, 1);
  socket.Set(ZMQ_ROUTER_HANDOVER, 1);  // a peer that comes again takes its place over
  if (options_.keys != nullptr) {
    socket.Set(ZMQ_CURVE_SERVER, 1);
    socket.Set(ZMQ_ZAP_DOMAIN, ByteView(kZapDomain));
  }
  if (zmq_bind(socket.get(), ("tcp://" + options_.listen).c_str()) != 0) {
    const int error = errno;
    const std::string message = "cannot listen on " + options_.listen + ": " + zmq_strerror(error);
    return error == EADDRINUSE ? Status::Busy(message) : Status::InvalidArgument(message);
  }
  listen_address_ = socket.GetString(ZMQ_LAST_ENDPOINT).substr(sizeof("tcp://") - 1);
  Add(router_);
  return Status::Ok();
}

void Sockets::Add(std::shared_ptr<Line> line) {
  epoll_event event{.events = EPOLLIN | EPOLLET, .data = {}};
  const int fd = line->socket.Descriptor();
  {
    const std::lock_guard lock(mutex_);
    event.data.u64 = ++last_line_;
    lines_.emplace(last_line_, std::move(line));
  }
  // Wakes one thread at once if there is something already. Closing the socket takes it out.
  [[maybe_unused]] const int added = epoll_ctl(epoll_fd_, EPOLL_CTL_ADD, fd, &event);
  assert(added == 0);
}

std::shared_ptr<Sockets::Line> Sockets::FindLine(uint64_t number) {
  const std::lock_guard lock(mutex_);
  const auto at = lines_.find(number);
  return at == lines_.end() ? nullptr : at->second;
}

void Sockets::Connect(const LinkKey& key, const Switchboard::Connection& connection) {
  Link link;
  link.generation = connection.generation;
  for (int lane = 0; lane < env::kLaneCount; ++lane) {
    auto line = std::make_shared<Line>();
    line->key = key;
    line->lane = static_cast<env::Lane>(lane);
    Socket& dealer = line->socket = Socket(context_, ZMQ_DEALER);
    if (!dealer) {
      return;  // out of descriptors: its messages expire
    }
    SetUp(connection.address.address, &dealer);
    // Answers are read as they come, and bounded in the inbox. With a mark libzmq 4.3.4 stops
    // reading at it, and aborts if the connection is replaced meanwhile, as after this process or
    // the peer was stopped for long (its issue 3937).
    dealer.Set(ZMQ_RCVHWM, 0);
    dealer.Set(ZMQ_IMMEDIATE, 1);
    dealer.Set(ZMQ_RECONNECT_IVL, options_.reconnect_millis);
    dealer.Set(ZMQ_RECONNECT_IVL_MAX, options_.most_reconnect_millis);
    Bytes id = "kvfs";
    PutFixed64(&id, options_.self);
    PutFixed64(&id, session_);
    PutFixed64(&id, connection.generation);
    id.push_back(static_cast<char>(lane));
    dealer.Set(ZMQ_ROUTING_ID, id);
    if (options_.keys != nullptr) {
      dealer.Set(ZMQ_CURVE_SERVERKEY, AsBytes(connection.address.public_key));
    }
    // An address that is none stays unconnected; its messages expire.
    (void)zmq_connect(dealer.get(), ("tcp://" + connection.address.address).c_str());
    link.lines[Index(line->lane)] = line;
  }
  {
    const std::lock_guard lock(mutex_);
    links_[key] = link;
  }
  for (std::shared_ptr<Line>& line : link.lines) {
    Add(std::move(line));
  }
}

void Sockets::Loop() {
  while (!stopping_) {
    epoll_event event{};
    const int got = epoll_wait(epoll_fd_, &event, 1, any_full_ ? kFullMillis : -1);
    if (any_full_) {
      RetryFull();
    }
    if (got <= 0) {
      continue;
    }
    if (event.data.u64 == 0) {
      uint64_t count = 0;
      [[maybe_unused]] const ssize_t woken = read(wake_fd_, &count, sizeof(count));
      ServeLeft();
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

// A link that came, went or moved.
void Sockets::Follow(const LinkKey& key) {
  const auto connection = switchboard_->ConnectionOf(key);
  Link old;  // closed without the lock
  bool connect = connection.has_value();
  {
    const std::lock_guard lock(mutex_);
    const auto at = links_.find(key);
    if (at != links_.end() && connect && at->second.generation == connection->generation) {
      connect = false;
    } else if (at != links_.end()) {
      old = std::move(at->second);
      links_.erase(at);
      std::erase_if(lines_, [&](const auto& entry) {
        return std::find(old.lines.begin(), old.lines.end(), entry.second) != old.lines.end();
      });
    }
  }
  if (connect) {
    Connect(key, *connection);
  }
  for (int lane = 0; lane < env::kLaneCount; ++lane) {
    Send(key, static_cast<env::Lane>(lane));
  }
}

// ---- sending ---------------------------------------------------------------

void Sockets::Send(const LinkKey& key, env::Lane lane) {
  std::shared_ptr<Line> line;
  {
    const std::lock_guard lock(mutex_);
    if (const auto at = links_.find(key); at != links_.end()) {
      line = at->second.lines[Index(lane)];
    }
  }
  // Neither: it is about to be connected, which sends what waits.
  if (line != nullptr) {
    const std::lock_guard lock(line->mutex);
    Flush(line.get());
    LeaveInput(line);
  } else if (router_ != nullptr) {
    const std::lock_guard lock(router_->mutex);
    FlushVisitor(key);
    LeaveInput(router_);
  }
}

void Sockets::Flush(Line* line) {
  while (auto message = switchboard_->Pop(line->key, line->lane, clock_->MonotonicMicros())) {
    line->blocked = !SendParts(line->socket, nullptr, &*message, IsPacked(*message));
    if (line->blocked) {
      switchboard_->PutBack(line->key, line->lane, std::move(*message));
      return;
    }
    switchboard_->Count(&BusStats::sent);
  }
  line->blocked = false;
}

// Answers to who came to us. What finds no room waits: a burst of answers is more than libzmq takes
// at a time, and the ROUTER does not say when there is room again.
void Sockets::FlushVisitor(const LinkKey& key) {
  bool is_full = false;
  for (int i = 0; i < env::kLaneCount; ++i) {
    const auto lane = static_cast<env::Lane>(i);
    const auto routing_id = switchboard_->RoutingId(key.node, lane);
    if (!routing_id) {
      continue;
    }
    while (auto message = switchboard_->Pop(key, lane, clock_->MonotonicMicros())) {
      const bool sent = SendParts(router_->socket, &*routing_id, &*message, Packed::kYes);
      if (!sent && zmq_errno() == EAGAIN) {
        switchboard_->PutBack(key, lane, std::move(*message));
        is_full = true;
        break;
      }
      switchboard_->Count(sent ? &BusStats::sent : &BusStats::undeliverable);
    }
  }
  if (!is_full) {
    full_visitors_.erase(key);
  } else if (full_visitors_.insert(key).second) {
    any_full_ = true;
    Wake();  // a thread that tries again
  }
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
    AnswerZap(line->socket, switchboard_);
    return;
  }
  bool more = true;
  while (more) {
    std::vector<env::Message> messages;
    {
      const std::lock_guard lock(line->mutex);
      more = Receive(line, &messages);
      if (line->blocked) {
        if (line->socket.Can(ZMQ_POLLOUT)) {
          Flush(line);
        }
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
bool Sockets::HasNews(Line* line) {
  return line->socket.Can(line->blocked ? ZMQ_POLLIN | ZMQ_POLLOUT : ZMQ_POLLIN);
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
  switchboard_->Count(inbox_->Deliver(std::move(message), where) ? &BusStats::received
                                                                 : &BusStats::overload);
}

bool Sockets::Receive(Line* line, std::vector<env::Message>* messages) {
  for (int i = 0; i < kBurst; ++i) {
    std::vector<std::unique_ptr<Part>> parts;
    size_t bytes = 0;
    bool too_large = false;
    bool more = true;
    while (more) {
      auto part = std::make_unique<Part>();
      if (!part->Receive(line->socket)) {
        return false;
      }
      more = part->HasMore();
      bytes += part->view().size();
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
std::optional<env::Message> Sockets::Understand(std::vector<std::unique_ptr<Part>> parts,
                                                Line* line) {
  const auto drop = [this](uint64_t BusStats::*why) {
    switchboard_->Count(why);
    return std::nullopt;
  };
  Bytes routing_id;
  if (line->is_router) {
    routing_id = parts.front()->view();
    parts.erase(parts.begin());
  }
  std::vector<ByteView> views;
  views.reserve(parts.size());
  for (const auto& part : parts) {
    views.push_back(part->view());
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
        return drop(&BusStats::other_version);
    }
  }
  if (line->is_router && options_.keys != nullptr) {
    const Bytes user_id = parts.front()->UserId();
    if (!MaySpeakFor(user_id, header->sender)) {
      return drop(&BusStats::impostors);
    }
    if (switchboard_->IsRevoked(user_id)) {
      return drop(&BusStats::unauthorized);
    }
  }
  if (line->is_router) {
    switchboard_->Visited(header->sender, header->lane, routing_id);
  }
  env::Message message;
  message.from = header->sender;
  message.to = options_.self;
  message.header = Bytes(views[1]);
  for (size_t i = 2; i < views.size(); ++i) {
    message.data.emplace_back(views[i]);
  }
  message.lane = header->lane;
  message.type = header->type;
  message.request_id = header->request_id;
  message.layout_number = header->layout_number;
  message.remaining_millis = header->remaining_millis;
  message.storage_epoch = header->storage_epoch;
  return message;
}

// Says in the own version that the other's is not understood; whoever speaks both may use it.
void Sockets::RefuseVersion(const Bytes& routing_id) {
  Outgoing answer;
  answer.body = "this node speaks protocol version " + std::to_string(kProtocolVersion);
  answer.header = EncodeHeader({.lane = env::Lane::kControl,
                                .type = env::kVersionRefused,
                                .cluster = options_.cluster,
                                .sender = options_.self,
                                .storage_epoch = options_.storage_epoch},
                               answer.body, {});
  (void)SendParts(router_->socket, &routing_id, &answer, Packed::kNo);  // as every version has it
}

}  // namespace kvfs::transport
