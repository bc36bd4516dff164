// The socket calls of the per-message path. They never block or throw, and they retry after EINTR:
// a socket's descriptor is edge-triggered, so an interrupted call would get no second wake-up.
#pragma once

#include <cstdint>
#include <zmq.hpp>

namespace kvfs::transport {

enum class SendResult : uint8_t {
  kSent,
  kFull,    // no room now, or a DEALER that is not connected yet
  kFailed,  // for example, a ROUTER whose peer has disconnected
};

// Sends one part of a message. `more`: further parts follow.
SendResult TrySend(zmq::socket_ref socket, zmq::message_t part, bool more) noexcept;

// Receives one part. Returns false if there is none.
bool TryReceive(zmq::socket_ref socket, zmq::message_t* part) noexcept;

// Returns whether the socket is ready for any of `events` (ZMQ_POLLIN, ZMQ_POLLOUT).
bool IsReady(zmq::socket_ref socket, int events) noexcept;
// Returns both in one look.
int ReadyEvents(zmq::socket_ref socket) noexcept;

}  // namespace kvfs::transport
