#include "transport/beacon_socket.h"

#include <arpa/inet.h>
#include <ifaddrs.h>
#include <net/if.h>
#include <unistd.h>

#include <utility>

namespace kvfs::transport {
namespace {

sockaddr_in BeaconAddress(uint32_t host) {
  sockaddr_in address{};
  address.sin_family = AF_INET;
  address.sin_port = htons(kBeaconPort);
  address.sin_addr.s_addr = htonl(host);
  return address;
}

uint32_t HostNumber(const sockaddr* address) {
  return ntohl(reinterpret_cast<const sockaddr_in*>(address)->sin_addr.s_addr);
}

}  // namespace

std::vector<Lan> OwnLans() {
  constexpr unsigned kNeeded = IFF_UP | IFF_BROADCAST;
  std::vector<Lan> lans;
  ifaddrs* interfaces = nullptr;
  if (getifaddrs(&interfaces) != 0) {
    return lans;
  }
  for (const ifaddrs* one = interfaces; one != nullptr; one = one->ifa_next) {
    if (one->ifa_addr != nullptr && one->ifa_addr->sa_family == AF_INET &&
        (one->ifa_flags & kNeeded) == kNeeded && ~HostNumber(one->ifa_netmask) > 1) {
      lans.push_back({HostNumber(one->ifa_addr), HostNumber(one->ifa_netmask)});
    }
  }
  freeifaddrs(interfaces);
  return lans;
}

BeaconSocket::BeaconSocket() : fd_(socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0)) {
  const int on = 1;
  const sockaddr_in any = BeaconAddress(INADDR_ANY);
  if (fd_ >= 0 && (setsockopt(fd_, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on)) != 0 ||
                   setsockopt(fd_, SOL_SOCKET, SO_BROADCAST, &on, sizeof(on)) != 0 ||
                   bind(fd_, reinterpret_cast<const sockaddr*>(&any), sizeof(any)) != 0)) {
    close(std::exchange(fd_, -1));
  }
}

BeaconSocket::~BeaconSocket() {
  if (fd_ >= 0) {
    close(fd_);
  }
}

void BeaconSocket::Send(const Lan& lan, ByteView bytes) const {
  const sockaddr_in to = BeaconAddress(lan.own_address | ~lan.mask);
  sendto(fd_, bytes.data(), bytes.size(), 0, reinterpret_cast<const sockaddr*>(&to), sizeof(to));
}

std::optional<BeaconSocket::Datagram> BeaconSocket::Receive() const {
  Bytes bytes(kBeaconBytes + 1, '\0');
  sockaddr_in from{};
  socklen_t length = sizeof(from);
  const ssize_t size =
      recvfrom(fd_, bytes.data(), bytes.size(), 0, reinterpret_cast<sockaddr*>(&from), &length);
  std::array<char, INET_ADDRSTRLEN> host{};
  if (size < 0 || inet_ntop(AF_INET, &from.sin_addr, host.data(), host.size()) == nullptr) {
    return std::nullopt;
  }
  bytes.resize(static_cast<size_t>(size));
  return Datagram{std::move(bytes), ntohl(from.sin_addr.s_addr), host.data()};
}

}  // namespace kvfs::transport
