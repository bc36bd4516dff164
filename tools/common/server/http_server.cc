#include "tools/common/server/http_server.h"

#include <netdb.h>
#include <netinet/in.h>
#include <poll.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <charconv>
#include <chrono>
#include <fstream>
#include <iterator>
#include <sstream>
#include <utility>

#include "tools/common/os/paths.h"

namespace kvfs::tools {
namespace {

using std::chrono::milliseconds;
using std::chrono::steady_clock;

constexpr size_t kMaxHttpConnections = 32;
constexpr int kHttpBacklog = 32;
constexpr milliseconds kRequestPatience{5'000};  // for the whole head, however slowly it comes
constexpr time_t kSendSeconds = 10;

struct HostAndPort {
  std::string host;  // without brackets
  std::string port;
};

Result<HostAndPort> Divide(const std::string& address) {
  const size_t colon = address.rfind(':');
  HostAndPort parts;
  if (colon != std::string::npos) {
    parts = {address.substr(0, colon), address.substr(colon + 1)};
  }
  uint32_t port = 0;
  const char* const end = parts.port.data() + parts.port.size();
  const auto [stopped, error] = std::from_chars(parts.port.data(), end, port);
  if (parts.host.starts_with('[') && parts.host.ends_with(']')) {
    parts.host = parts.host.substr(1, parts.host.size() - 2);
  } else if (parts.host.find(':') != std::string::npos) {
    parts.host.clear();
  }
  if (parts.host.empty() || error != std::errc() || stopped != end || port > 65535) {
    return Status::InvalidArgument("'" + address +
                                   "' is not HOST:PORT (write an IPv6 address in brackets)");
  }
  return parts;
}

Result<Socket> Listen(const HostAndPort& at) {
  addrinfo hints{};
  hints.ai_socktype = SOCK_STREAM;
  hints.ai_flags = AI_PASSIVE;
  addrinfo* found = nullptr;
  if (const int error = getaddrinfo(at.host.c_str(), at.port.c_str(), &hints, &found); error != 0) {
    return Status::InvalidArgument("cannot listen on " + at.host + ": " + gai_strerror(error));
  }
  const std::unique_ptr<addrinfo, void (*)(addrinfo*)> guard(found, freeaddrinfo);
  Socket listener(socket(found->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0));
  const int on = 1;
  if (!listener.valid() ||
      setsockopt(listener.fd(), SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on)) != 0 ||
      bind(listener.fd(), found->ai_addr, found->ai_addrlen) != 0 ||
      listen(listener.fd(), kHttpBacklog) != 0) {
    return ErrnoStatus("cannot listen for HTTP on " + at.host + ":" + at.port, errno);
  }
  return listener;
}

uint16_t PortOf(const Socket& listener) {
  sockaddr_storage address{};
  socklen_t size = sizeof(address);
  getsockname(listener.fd(), reinterpret_cast<sockaddr*>(&address), &size);
  return ntohs(address.ss_family == AF_INET6
                   ? reinterpret_cast<const sockaddr_in6*>(&address)->sin6_port
                   : reinterpret_cast<const sockaddr_in*>(&address)->sin_port);
}

// What has come of a request when its head is whole, the peer has nothing more to say, or its time
// is over.
std::string ReceiveHead(int fd) {
  std::string head;
  const auto deadline = steady_clock::now() + kRequestPatience;
  while (!HasWholeHead(head) && head.size() < kMaxHttpRequestBytes) {
    const auto left = std::chrono::duration_cast<milliseconds>(deadline - steady_clock::now());
    pollfd waiting{.fd = fd, .events = POLLIN, .revents = 0};
    if (left.count() <= 0 || poll(&waiting, 1, static_cast<int>(left.count())) <= 0) {
      break;
    }
    std::array<char, 1024> buffer;
    const ssize_t got = recv(fd, buffer.data(), buffer.size(), MSG_DONTWAIT);
    if (got <= 0) {
      break;
    }
    head.append(buffer.data(), static_cast<size_t>(got));
  }
  return head;
}

bool SendAll(int fd, std::string_view text) {
  while (!text.empty()) {
    const ssize_t sent = send(fd, text.data(), text.size(), MSG_NOSIGNAL);
    if (sent < 0 && errno == EINTR) {
      continue;
    }
    if (sent <= 0) {
      return false;  // it has gone, or does not read
    }
    text.remove_prefix(static_cast<size_t>(sent));
  }
  return true;
}

// What the peer still sends is taken and thrown away for a moment: closing before would take the
// answer from it.
void DrainBriefly(int fd) {
  shutdown(fd, SHUT_WR);
  std::array<char, 4096> buffer;
  for (int reads = 0; reads < 16; ++reads) {
    pollfd waiting{.fd = fd, .events = POLLIN, .revents = 0};
    if (poll(&waiting, 1, 200) <= 0 || recv(fd, buffer.data(), buffer.size(), MSG_DONTWAIT) <= 0) {
      return;
    }
  }
}

// TCP has no SO_PEERCRED, but the kernel lists the owner of the connection's other end.
bool IsFromOwnUser(int fd) {
  const auto name_of = [fd](auto ask) {
    sockaddr_in address{};
    socklen_t size = sizeof(address);
    ask(fd, reinterpret_cast<sockaddr*>(&address), &size);
    std::array<char, 16> text{};
    std::snprintf(text.data(), text.size(), "%08X:%04X", address.sin_addr.s_addr,
                  ntohs(address.sin_port));
    return std::string(text.data());
  };
  const std::string peer = name_of(getpeername);
  const std::string own = name_of(getsockname);
  std::ifstream table("/proc/self/net/tcp");
  for (std::string line; std::getline(table, line);) {
    std::istringstream in(line);
    const std::vector<std::string> columns{std::istream_iterator<std::string>(in), {}};
    // The local and remote address, the owner, and the inode, which a closed socket lacks.
    if (columns.size() > 9 && columns[1] == peer && columns[2] == own && columns[9] != "0") {
      return columns[7] == std::to_string(geteuid());
    }
  }
  return false;
}

bool LimitSending(int fd) {
  const timeval patience{.tv_sec = kSendSeconds, .tv_usec = 0};
  setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &patience, sizeof(patience));
  return true;
}

HttpAnswer AnswerFromPages(const HttpServer::Pages& pages, const HttpRequest& request) {
  const auto page = pages.find(request.path);
  if (page == pages.end()) {
    std::string there;
    for (const auto& [path, unused] : pages) {
      there += path + "\n";
    }
    return {.status = 404, .body = "Not found. Available pages:\n" + there};
  }
  return page->second();
}

}  // namespace

Status CheckHttpAddress(const std::string& address, bool insecure) {
  KVFS_ASSIGN_OR_RETURN(const HostAndPort at, Divide(address));
  if (!insecure && !IsLoopbackHost(at.host)) {
    return Status::InvalidArgument(
        "cannot serve HTTP on " + address +
        ": nothing is authenticated, so other machines could read the pages; use 127.0.0.1 (kvfsd "
        "also accepts --insecure on a trusted network)");
  }
  return Status::Ok();
}

Result<std::unique_ptr<HttpServer>> HttpServer::Start(const std::string& address, bool insecure,
                                                      Pages pages) {
  KVFS_RETURN_IF_ERROR(CheckHttpAddress(address, insecure));
  KVFS_ASSIGN_OR_RETURN(const HostAndPort at, Divide(address));
  KVFS_ASSIGN_OR_RETURN(Socket listener, Listen(at));
  std::string bound = address.substr(0, address.rfind(':') + 1) + std::to_string(PortOf(listener));
  return std::unique_ptr<HttpServer>(
      new HttpServer(std::move(bound), IsLoopbackHost(at.host), std::move(listener),
                     std::bind_front(AnswerFromPages, std::move(pages)), /*is_private=*/false));
}

Result<std::unique_ptr<HttpServer>> HttpServer::StartPrivate(uint16_t port, Handler handler) {
  KVFS_ASSIGN_OR_RETURN(Socket listener, Listen({"127.0.0.1", std::to_string(port)}));
  std::string bound = "127.0.0.1:" + std::to_string(PortOf(listener));
  return std::unique_ptr<HttpServer>(new HttpServer(std::move(bound), /*is_loopback=*/true,
                                                    std::move(listener), std::move(handler),
                                                    /*is_private=*/true));
}

HttpServer::HttpServer(std::string address, bool is_loopback, Socket listener, Handler handler,
                       bool is_private)
    : address_(std::move(address)),
      is_loopback_(is_loopback),
      is_private_(is_private),
      handler_(std::move(handler)),
      connections_(
          std::move(listener),
          {.max_connections = kMaxHttpConnections,
           .admit = [is_private](
                        int fd) { return (!is_private || IsFromOwnUser(fd)) && LimitSending(fd); },
           .serve = [this](int fd) { Serve(fd); }}) {}

HttpAnswer HttpServer::Answer(const std::string& head, bool* is_head) const {
  HttpRequest request;
  const int status = ParseHttpRequest(head, &request, /*allows_post=*/is_private_);
  *is_head = request.is_head;
  if (status != 200) {
    return {.status = status, .body = "Unsupported or malformed request. Use GET or HEAD.\n"};
  }
  // A page of somebody else's in a browser here must not read this by a name that it had resolved
  // to this machine.
  if (is_loopback_ && !request.host.empty() && !IsLoopbackHost(request.host)) {
    return {.status = 403, .body = "The Host header must be localhost or a loopback address.\n"};
  }
  return handler_(request);
}

void HttpServer::SendRest(int fd, const HttpAnswer& answer) const {
  while (!is_stopping_) {
    // Without the last, empty chunk, the client reports the failure.
    const Result<std::string> piece = answer.more();
    if (!piece.ok() || !SendAll(fd, HttpChunk(*piece)) || piece->empty()) {
      return;
    }
  }
}

void HttpServer::Serve(int fd) const {
  const std::string head = ReceiveHead(fd);
  if (!head.empty()) {
    bool is_head = false;
    const HttpAnswer answer = Answer(head, &is_head);
    if (SendAll(fd, HttpText(answer, is_head)) && answer.more && !is_head) {
      SendRest(fd, answer);
    }
    DrainBriefly(fd);
  }
}

}  // namespace kvfs::tools
