// RefusalMonitor: tells whether the peer of a DEALER refuses this side's key. A refusal is not
// authenticated, so it may only be shown. Not thread-safe.
#pragma once

#include <cstdint>
#include <zmq.hpp>

namespace kvfs::transport {

enum class Handshake : uint8_t { kNone, kAccepted, kRefused };

class RefusalMonitor {
 public:
  // The dealer must outlive this object. Throws zmq::error_t.
  RefusalMonitor(zmq::context_t* context, zmq::socket_ref dealer);
  RefusalMonitor(const RefusalMonitor&) = delete;
  RefusalMonitor& operator=(const RefusalMonitor&) = delete;
  ~RefusalMonitor();

  // Returns the outcome of the latest handshake since the last call.
  Handshake Take();

 private:
  zmq::socket_ref dealer_;
  zmq::socket_t events_;
};

}  // namespace kvfs::transport
