// ConnectionGuard: watches a ROUTER's connections from outside libzmq, and closes those that
// ConnectionTable condemns. libzmq limits each frame, but neither a message nor the number of
// connections, and shows nothing of a message before its last frame. The kernel's byte counts do.
//
// It has a thread of its own, because a flood can occupy those that receive. Thread-safe.
#pragma once

#include <atomic>
#include <functional>
#include <mutex>
#include <string>
#include <thread>
#include <zmq.hpp>

#include "kvcore/env/clock.h"
#include "transport/connection_table.h"

namespace kvfs::transport {

class ConnectionGuard {
 public:
  // The callbacks run on the guard's thread.
  struct Parts {
    env::Clock* clock = nullptr;
    // Empty on a bus without keys, where every peer has all rights.
    std::function<bool(const PublicKey&)> has_rights;
    // A handshake has failed because the keys of the two sides do not fit.
    std::function<void()> on_mismatch;
    std::function<void(const ConnectionTable::Verdict&)> on_close;
  };

  // Construct it before the router listens, and call StopHandshakeMonitor() before destroying it.
  // Throws zmq::error_t.
  ConnectionGuard(Parts parts, zmq::context_t* context, zmq::socket_ref router);
  ConnectionGuard(const ConnectionGuard&) = delete;
  ConnectionGuard& operator=(const ConnectionGuard&) = delete;
  ~ConnectionGuard();

  // Call it before ZAP admits the key.
  void NoteKey(const std::string& address, const PublicKey& key);
  // Call it after the allowed keys have changed.
  void ReviewKeys();

 private:
  void Run();
  void Wake() const;
  void TakeEvents();  // requires mutex_

  const Parts parts_;
  int wake_fd_ = -1;
  int events_fd_ = -1;
  std::atomic<bool> stopping_{false};
  std::mutex mutex_;  // guards the next three
  zmq::socket_t events_;
  ConnectionTable table_;
  bool has_mismatch_ = false;  // that is not reported yet
  std::thread thread_;
};

}  // namespace kvfs::transport
