#include "transport/refusal_monitor.h"

#include <atomic>
#include <cstring>
#include <string>

namespace kvfs::transport {

RefusalMonitor::RefusalMonitor(zmq::context_t* context, zmq::socket_ref dealer)
    : dealer_(dealer), events_(*context, zmq::socket_type::pair) {
  static std::atomic<uint64_t> count{0};
  const std::string endpoint = "inproc://kvfs.refusals." + std::to_string(++count);
  events_.set(zmq::sockopt::linger, 0);
  events_.set(zmq::sockopt::rcvhwm, 0);  // libzmq blocks on an event that finds no room
  events_.connect(endpoint);
  if (zmq_socket_monitor(dealer_.handle(), endpoint.c_str(),
                         ZMQ_EVENT_HANDSHAKE_SUCCEEDED | ZMQ_EVENT_HANDSHAKE_FAILED_AUTH) != 0) {
    throw zmq::error_t();
  }
}

RefusalMonitor::~RefusalMonitor() { zmq_socket_monitor(dealer_.handle(), nullptr, 0); }

Handshake RefusalMonitor::Take() {
  constexpr int32_t kZapRefusal = 400;
  Handshake latest = Handshake::kNone;
  zmq::message_t event;
  zmq::message_t endpoint;
  while (zmq_msg_recv(event.handle(), events_.handle(), ZMQ_DONTWAIT) >= 0 &&
         zmq_msg_recv(endpoint.handle(), events_.handle(), ZMQ_DONTWAIT) >= 0) {
    uint16_t kind = 0;
    int32_t status = 0;
    std::memcpy(&kind, event.data(), sizeof(kind));
    std::memcpy(&status, event.data<char>() + sizeof(kind), sizeof(status));
    if (kind == ZMQ_EVENT_HANDSHAKE_SUCCEEDED) {
      latest = Handshake::kAccepted;
    } else if (status == kZapRefusal) {
      latest = Handshake::kRefused;
    }
  }
  return latest;
}

}  // namespace kvfs::transport
