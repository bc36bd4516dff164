// SshForwarder: keeps one ssh process with port forwardings running (doc/design/members.md).
// Thread-safe.
#pragma once

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <functional>
#include <mutex>
#include <string>
#include <thread>
#include <vector>

#include "kvcore/base/status.h"
#include "kvcore/env/posix/unique_fd.h"
#include "transport/paths.h"

namespace kvfs::tools {

// Returns `text` if it is a destination of ssh or [USER@]HOST:PORT, or "" for "off".
Result<std::string> ParseTunnel(std::string_view text);
// Returns the last words of an ssh command for such a destination.
std::vector<std::string> SshDestination(const std::string& destination);

// Returns the near ends of the tunnels to the node with this key. Each machine derives them, so
// machines meet without having exchanged anything.
std::vector<std::string> TunnelEndpoints(const transport::PublicKey& key);
// Returns their far ends, on the server.
std::vector<std::string> ServerEndpoints(const transport::PublicKey& key);
// Return ssh's options with which a node reaches another, and with which it is reachable.
std::vector<std::string> DialOptions(const transport::PublicKey& key);
std::vector<std::string> ListenOptions(const transport::PublicKey& key, size_t attempt,
                                       const std::string& local_address);

class SshForwarder {
 public:
  // `options` gets the number of failures so far. `on_up` is called after each login.
  SshForwarder(std::string destination, std::function<std::vector<std::string>(size_t)> options,
               std::function<void()> on_up);
  SshForwarder(const SshForwarder&) = delete;
  SshForwarder& operator=(const SshForwarder&) = delete;
  ~SshForwarder();

  // Waits until ssh forwards, or has failed several times. Returns its complaint then.
  Status AwaitUp();
  // Returns that complaint without waiting, or that the server forwards in one direction only.
  Status failure() const;

 private:
  void Run();
  // Returns why ssh has ended.
  std::string RunSsh(size_t attempt);
  // Has the ssh behind the socket `control` open the ports. Returns its complaint, or "".
  std::string Forward(const std::string& control, const std::vector<std::string>& options);
  bool IsStopped(std::chrono::milliseconds wait) const;

  const std::string destination_;
  const std::function<std::vector<std::string>(size_t)> options_;
  const std::function<void()> on_up_;
  const env::posix::UniqueFd stop_;

  mutable std::mutex mutex_;  // guards the next three
  bool is_up_ = false;
  size_t failures_ = 0;  // since it was last up
  Status failure_;
  std::condition_variable changed_;
  std::thread thread_{[this] { Run(); }};
};

}  // namespace kvfs::tools
