// BeaconSocket: broadcasts and receives datagrams on this machine's LANs. One thread uses it.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "transport/paths.h"

namespace kvfs::transport {

std::vector<Lan> OwnLans();

class BeaconSocket {
 public:
  struct Datagram {
    Bytes bytes;
    uint32_t source = 0;  // in host byte order
    std::string host;     // the same as text
  };

  // Several processes can have one. If the port is taken otherwise, fd() is negative.
  BeaconSocket();
  BeaconSocket(const BeaconSocket&) = delete;
  BeaconSocket& operator=(const BeaconSocket&) = delete;
  ~BeaconSocket();

  int fd() const { return fd_; }
  // Broadcasts are lost easily anyway, so a failure is not reported.
  void Send(const Lan& lan, ByteView bytes) const;
  // Does not wait.
  std::optional<Datagram> Receive() const;

 private:
  int fd_;
};

}  // namespace kvfs::transport
