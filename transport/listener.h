// Listener: binds a ROUTER to the addresses that BusOptions::listen stands for, including those
// that the machine only gets later. The caller serialises all use of it and of the socket.
#pragma once

#include <map>
#include <string>
#include <zmq.hpp>

#include "transport/resolver.h"
#include "transport/zmq_message_bus.h"

namespace kvfs::transport {

class Listener {
 public:
  // Borrows both arguments.
  Listener(const BusOptions* options, Resolver* resolver)
      : options_(options), resolver_(resolver) {}

  // Fails with kBusy if the address is in use, and with kInvalidArgument if it is not one of this
  // machine and the options do not allow that.
  Status Start(zmq::socket_ref router);
  // Binds the addresses that have become available. Call it once a second.
  void Retry(zmq::socket_ref router);
  // Gives up the addresses that other machines can reach, with their connections, or takes them
  // again.
  void SetLocalOnly(zmq::socket_ref router, bool is_local_only);

  // Whether a connection to the numeric `endpoint` would arrive here.
  bool Accepts(const std::string& endpoint) const;

  // These two are constant after Start(); see ZmqMessageBus.
  const std::string& address() const { return address_; }
  const std::string& local_address() const { return local_address_; }

 private:
  std::vector<std::string> Endpoints() const;
  // Binds those that are not bound yet, and returns the most serious error.
  Status BindAll(zmq::socket_ref router);

  const BusOptions* const options_;
  Resolver* const resolver_;
  bool is_name_ = false;
  bool is_local_only_ = false;
  std::map<std::string, std::string> bound_;  // as asked for, and as libzmq names it
  unsigned retries_ = 0;
  std::string address_;
  std::string local_address_;
};

}  // namespace kvfs::transport
