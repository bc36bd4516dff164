// Resolver: looks host names up in the background, each on a thread of its own, so that a slow
// name server delays neither other peers nor the end of the process. Thread-safe.
#pragma once

#include <chrono>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "kvcore/base/status.h"

namespace kvfs::transport {

using LookUpFunction = std::function<Result<std::vector<std::string>>(const std::string& address)>;

class Resolver {
 public:
  // `on_change` is called when a name has new addresses. It must not call the resolver. `look_up`
  // may still be running after the destructor has returned.
  Resolver(LookUpFunction look_up, std::function<void()> on_change);
  Resolver(const Resolver&) = delete;
  Resolver& operator=(const Resolver&) = delete;
  ~Resolver() { Close(); }

  // `on_change` does not run after this returns.
  void Close();

  // Starts a lookup, unless the address is numeric or one is running.
  void Refresh(const std::string& address);
  // Returns the numeric addresses that the latest successful lookup found.
  std::vector<std::string> Cached(const std::string& address) const;
  // Waits for the running lookup and returns its outcome, or kUnavailable after the time-out.
  Status Await(const std::string& address, std::chrono::milliseconds timeout) const;

 private:
  struct State;
  const std::shared_ptr<State> state_;  // shared with the threads
};

}  // namespace kvfs::transport
