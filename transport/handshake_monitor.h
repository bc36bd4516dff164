// Reports a ROUTER's connections, including those that never get as far as ZAP.
#pragma once

#include <functional>
#include <zmq.hpp>

namespace kvfs::transport {

// Returns the socket on which the events arrive. Throws zmq::error_t.
zmq::socket_t StartHandshakeMonitor(zmq::context_t* context, zmq::socket_ref router);
// Call it while the events are still being read, because libzmq blocks if they are not.
void StopHandshakeMonitor(zmq::socket_ref router);

// Takes the waiting events, and ends new connections that have taken one of the last descriptors.
// Passes the other new ones to `accepted`.
// Returns whether a handshake has failed because the keys of the two sides do not fit.
bool TakeHandshakeEvents(zmq::socket_ref events, const std::function<void(int fd)>& accepted);

}  // namespace kvfs::transport
