#include "transport/nonblocking.h"

#include <cerrno>

namespace kvfs::transport {

// Not socket_ref::send, which throws on EHOSTUNREACH. That error is routine: a ROUTER reports it
// for every reply to a client that has gone.
SendResult TrySend(zmq::socket_ref socket, zmq::message_t part, bool more) noexcept {
  const int flags = ZMQ_DONTWAIT | (more ? ZMQ_SNDMORE : 0);
  while (zmq_msg_send(part.handle(), socket.handle(), flags) < 0) {
    if (zmq_errno() != EINTR) {
      return zmq_errno() == EAGAIN ? SendResult::kFull : SendResult::kFailed;
    }
  }
  return SendResult::kSent;
}

bool TryReceive(zmq::socket_ref socket, zmq::message_t* part) noexcept {
  while (true) {
    try {
      return socket.recv(*part, zmq::recv_flags::dontwait).has_value();  // EAGAIN does not throw
    } catch (const zmq::error_t& error) {
      if (error.num() != EINTR) {
        return false;
      }
    }
  }
}

bool IsReady(zmq::socket_ref socket, int events) noexcept {
  return (ReadyEvents(socket) & events) != 0;
}

int ReadyEvents(zmq::socket_ref socket) noexcept {
  while (true) {
    try {
      return socket.get(zmq::sockopt::events);
    } catch (const zmq::error_t& error) {
      if (error.num() != EINTR) {
        return 0;
      }
    }
  }
}

}  // namespace kvfs::transport
