#include "transport/handshake_monitor.h"

#include <netinet/in.h>
#include <sys/socket.h>
#include <cstring>

#include "transport/address.h"
#include "transport/descriptor_budget.h"
#include "transport/nonblocking.h"

namespace kvfs::transport {
namespace {

constexpr char kMonitorEndpoint[] = "inproc://kvfs.handshakes";

// libzmq may have closed the descriptor since, so it must still be a connection to that port.
bool IsConnectionTo(int fd, const std::string& endpoint) {
  sockaddr_in6 local{};  // IPv4 has the port at the same offset
  socklen_t size = sizeof(local);
  return getpeername(fd, reinterpret_cast<sockaddr*>(&local), &size) == 0 &&
         (local.sin6_family == AF_INET || local.sin6_family == AF_INET6) &&
         getsockname(fd, reinterpret_cast<sockaddr*>(&local), &size) == 0 &&
         std::to_string(ntohs(local.sin6_port)) == PortOf(endpoint);
}

}  // namespace

zmq::socket_t StartHandshakeMonitor(zmq::context_t* context, zmq::socket_ref router) {
  zmq::socket_t events(*context, zmq::socket_type::pair);
  events.set(zmq::sockopt::linger, 0);
  events.set(zmq::sockopt::rcvhwm, 0);
  if (zmq_socket_monitor(router.handle(), kMonitorEndpoint,
                         ZMQ_EVENT_ACCEPTED | ZMQ_EVENT_HANDSHAKE_FAILED_PROTOCOL) != 0) {
    throw zmq::error_t();
  }
  events.connect(kMonitorEndpoint);
  IsReady(events, ZMQ_POLLIN);  // its descriptor signals only after a look has found nothing
  return events;
}

void StopHandshakeMonitor(zmq::socket_ref router) {
  zmq_socket_monitor(router.handle(), nullptr, 0);
}

bool TakeHandshakeEvents(zmq::socket_ref events, const std::function<void(int fd)>& accepted) {
  bool has_mismatch = false;
  zmq::message_t header;
  zmq::message_t endpoint;
  while (TryReceive(events, &header) && TryReceive(events, &endpoint)) {
    uint16_t event = 0;
    int32_t value = 0;
    std::memcpy(&event, header.data(), sizeof(event));
    std::memcpy(&value, header.data<char>() + sizeof(event), sizeof(value));
    if (event == ZMQ_EVENT_HANDSHAKE_FAILED_PROTOCOL) {
      has_mismatch |= value == ZMQ_PROTOCOL_ERROR_ZMTP_MECHANISM_MISMATCH ||
                      value == ZMQ_PROTOCOL_ERROR_ZMTP_CRYPTOGRAPHIC;
    } else if (IsConnectionTo(value, endpoint.to_string())) {
      if (IsAmongLastDescriptors(value, /*divisor=*/8)) {
        shutdown(value, SHUT_RDWR);
      } else {
        accepted(value);
      }
    }
  }
  return has_mismatch;
}

}  // namespace kvfs::transport
