#include "transport/connection_guard.h"

#include <linux/tcp.h>
#include <netdb.h>
#include <netinet/in.h>
#include <poll.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cstddef>
#include <utility>

#include "transport/handshake_monitor.h"

namespace kvfs::transport {
namespace {

// A restricted connection can exceed its limit by what libzmq reads in this time.
constexpr int kSweepMillis = 10;

// A CURVE server sends a greeting, WELCOME, and then ERROR (12 bytes) or READY (32 or more), each
// command in a frame (rfc.zeromq.org/spec/26). So only a peer that was admitted gets this much.
constexpr uint64_t kBytesUpToReady = 64 + (2 + 168) + (2 + 30);

uint64_t SocketInode(int fd) {
  struct stat status{};
  return fstat(fd, &status) == 0 && S_ISSOCK(status.st_mode) ? status.st_ino : 0;
}

std::optional<ConnectionTable::Traffic> MeasureTraffic(ConnectionTable::Socket socket) {
  tcp_info info{};
  socklen_t size = sizeof(info);
  // The inode is compared last, because libzmq can close the descriptor at any time.
  if (getsockopt(socket.fd, IPPROTO_TCP, TCP_INFO, &info, &size) != 0 ||
      size < offsetof(tcp_info, tcpi_segs_out) || SocketInode(socket.fd) != socket.inode) {
    return std::nullopt;
  }
  return ConnectionTable::Traffic{.received_bytes = info.tcpi_bytes_received,
                                  .has_shaken_hands = info.tcpi_bytes_acked >= kBytesUpToReady};
}

// Makes libzmq free the connection's frames and close it. The calls fail only if it has already.
void ResetConnection(ConnectionTable::Socket socket) {
  if (SocketInode(socket.fd) == socket.inode) {
    // After an orderly close, the kernel would keep the socket and the sender would keep waiting.
    const linger reset{.l_onoff = 1, .l_linger = 0};
    setsockopt(socket.fd, SOL_SOCKET, SO_LINGER, &reset, sizeof(reset));
    shutdown(socket.fd, SHUT_RDWR);
  }
}

// Returns the peer's address as ZAP writes it, or "" if the connection has ended.
std::string PeerHost(int fd) {
  sockaddr_storage peer{};
  socklen_t size = sizeof(peer);
  std::array<char, NI_MAXHOST> host{};
  auto* const address = reinterpret_cast<sockaddr*>(&peer);
  const bool is_known =
      getpeername(fd, address, &size) == 0 &&
      getnameinfo(address, size, host.data(), host.size(), nullptr, 0, NI_NUMERICHOST) == 0;
  return is_known ? host.data() : "";
}

}  // namespace

ConnectionGuard::ConnectionGuard(Parts parts, zmq::context_t* context, zmq::socket_ref router)
    : parts_(std::move(parts)),
      events_(StartHandshakeMonitor(context, router)),
      table_({.measure = MeasureTraffic, .has_rights = parts_.has_rights}) {
  events_fd_ = events_.get(zmq::sockopt::fd);
  wake_fd_ = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
  if (wake_fd_ < 0) {
    throw zmq::error_t();
  }
  thread_ = std::thread([this] { Run(); });
}

ConnectionGuard::~ConnectionGuard() {
  stopping_ = true;
  Wake();
  thread_.join();
  close(wake_fd_);
}

void ConnectionGuard::Wake() const {
  eventfd_write(wake_fd_, 1);  // fails only if the thread is woken already
}

void ConnectionGuard::TakeEvents() {
  has_mismatch_ |= TakeHandshakeEvents(events_, [this](int fd) {
    if (parts_.has_rights) {
      table_.Add({.fd = fd, .inode = SocketInode(fd)}, PeerHost(fd),
                 parts_.clock->MonotonicMicros());
    }
  });
}

void ConnectionGuard::NoteKey(const std::string& address, const PublicKey& key) {
  const std::lock_guard lock(mutex_);
  TakeEvents();  // the connection's own may still wait
  table_.NoteKey(address, key);
  Wake();
}

void ConnectionGuard::ReviewKeys() {
  const std::lock_guard lock(mutex_);
  table_.ReviewKeys(parts_.clock->MonotonicMicros());
  Wake();
}

void ConnectionGuard::Run() {
  while (!stopping_) {
    std::unique_lock lock(mutex_);
    TakeEvents();
    const std::vector<ConnectionTable::Verdict> verdicts =
        table_.Sweep(parts_.clock->MonotonicMicros());
    const bool has_mismatch = std::exchange(has_mismatch_, false);
    const int timeout = table_.has_restricted() ? kSweepMillis : -1;
    lock.unlock();
    for (const ConnectionTable::Verdict& verdict : verdicts) {
      ResetConnection(verdict.socket);
    }
    std::ranges::for_each(verdicts, parts_.on_close);
    if (has_mismatch) {
      parts_.on_mismatch();
    }
    std::array<pollfd, 2> waits{{{events_fd_, POLLIN, 0}, {wake_fd_, POLLIN, 0}}};
    poll(waits.data(), waits.size(), timeout);  // after an error it only sweeps early
    eventfd_t count = 0;
    eventfd_read(wake_fd_, &count);
  }
}

}  // namespace kvfs::transport
