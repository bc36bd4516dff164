#include "transport/address.h"

#include <arpa/inet.h>
#include <ifaddrs.h>
#include <linux/ethtool.h>
#include <linux/sockios.h>
#include <net/if.h>
#include <netdb.h>
#include <strings.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <climits>
#include <memory>

#include "kvcore/env/posix/unique_fd.h"

namespace kvfs::transport {
namespace {

using AddressList = std::unique_ptr<addrinfo, decltype(&freeaddrinfo)>;

AddressList LookUp(const std::string& host, int flags, int* error) {
  addrinfo hints{};
  hints.ai_flags = flags;
  hints.ai_socktype = SOCK_STREAM;
  addrinfo* list = nullptr;
  *error = getaddrinfo(host.c_str(), "9", &hints, &list);
  return {*error == 0 ? list : nullptr, freeaddrinfo};
}

// Returns "" for families other than IPv4 and IPv6.
std::string ToText(const sockaddr* address, const std::string& port) {
  const bool is_v6 = address->sa_family == AF_INET6;
  std::array<char, NI_MAXHOST> host{};
  if ((!is_v6 && address->sa_family != AF_INET) ||
      getnameinfo(address, is_v6 ? sizeof(sockaddr_in6) : sizeof(sockaddr_in), host.data(),
                  host.size(), nullptr, 0, NI_NUMERICHOST) != 0) {
    return "";
  }
  return (is_v6 ? "[" + std::string(host.data()) + "]" : std::string(host.data())) + ":" + port;
}

// Returns the address from which this machine would send to `host`. Sends nothing.
std::string SourceFor(const std::string& host, const std::string& port) {
  int error = 0;
  const AddressList target = LookUp(host, AI_NUMERICHOST, &error);
  const int fd = target == nullptr ? -1 : socket(target->ai_family, SOCK_DGRAM | SOCK_CLOEXEC, 0);
  if (fd < 0) {
    return "";
  }
  sockaddr_storage source{};
  socklen_t length = sizeof(source);
  auto* const address = reinterpret_cast<sockaddr*>(&source);
  const bool has_route = connect(fd, target->ai_addr, target->ai_addrlen) == 0 &&
                         getsockname(fd, address, &length) == 0;
  close(fd);
  return has_route ? ToText(address, port) : "";
}

void AddOnce(std::string address, std::vector<std::string>* addresses) {
  if (!address.empty() && !std::ranges::contains(*addresses, address)) {
    addresses->push_back(std::move(address));
  }
}

// Asks the driver, because /sys may show another network namespace.
bool IsBridge(std::string_view interface) {
  ethtool_drvinfo driver{.cmd = ETHTOOL_GDRVINFO};
  ifreq request{};
  interface.copy(request.ifr_name, IFNAMSIZ - 1);
  request.ifr_data = reinterpret_cast<char*>(&driver);
  const env::posix::UniqueFd asker(socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0));
  return ioctl(asker.get(), SIOCETHTOOL, &request) == 0 &&
         std::string_view(driver.driver) == "bridge";
}

}  // namespace

std::string HostOf(const std::string& address) {
  const std::string host = address.substr(0, address.rfind(':'));
  return host.starts_with('[') && host.ends_with(']') ? host.substr(1, host.size() - 2) : host;
}

std::string PortOf(const std::string& address) { return address.substr(address.rfind(':') + 1); }

bool IsWildcard(const std::string& address) {
  const std::string host = HostOf(address);
  return host == "0.0.0.0" || host == "::" || host == "*";
}

bool IsNumeric(const std::string& address) {
  const std::string host = HostOf(address);
  in6_addr parsed{};
  return inet_pton(AF_INET, host.c_str(), &parsed) == 1 ||
         inet_pton(AF_INET6, host.substr(0, host.find('%')).c_str(), &parsed) == 1;
}

bool IsLoopback(const std::string& address) {
  const std::string host = HostOf(address);
  return strcasecmp(host.c_str(), "localhost") == 0 || host == "::1" ||
         (host.starts_with("127.") && IsNumeric(address));
}

Result<std::vector<std::string>> Resolve(const std::string& address) {
  int error = 0;
  const AddressList list = LookUp(HostOf(address), 0, &error);
  if (list == nullptr) {
    return Status::NotFound("cannot resolve the host name '" + HostOf(address) +
                            "': " + gai_strerror(error));
  }
  std::vector<std::string> addresses;
  for (const addrinfo* entry = list.get(); entry != nullptr; entry = entry->ai_next) {
    AddOnce(ToText(entry->ai_addr, PortOf(address)), &addresses);
  }
  return addresses;
}

std::string HostName() {
  std::array<char, HOST_NAME_MAX + 1> name{};
  return gethostname(name.data(), name.size() - 1) == 0 ? name.data() : "";
}

std::vector<std::string> OwnAddresses(const std::string& port) {
  std::vector<std::string> addresses;
  // These two are reserved for documentation, so only a default route leads to them.
  AddOnce(SourceFor("192.0.2.1", port), &addresses);
  AddOnce(SourceFor("2001:db8::1", port), &addresses);
  ifaddrs* interfaces = nullptr;
  if (getifaddrs(&interfaces) == 0) {
    // Only the first addresses are told to others, who can seldom reach a bridge of containers.
    std::vector<std::string> bridged;
    for (const ifaddrs* entry = interfaces; entry != nullptr; entry = entry->ifa_next) {
      if (entry->ifa_addr != nullptr && (entry->ifa_flags & IFF_UP) != 0) {
        const std::string address = ToText(entry->ifa_addr, port);
        AddOnce(address, !address.empty() && IsBridge(entry->ifa_name) ? &bridged : &addresses);
      }
    }
    for (const std::string& address : bridged) {
      AddOnce(address, &addresses);
    }
    freeifaddrs(interfaces);
  }
  std::erase_if(addresses, [](const std::string& address) {
    return IsLoopback(address) || address.starts_with("[fe80:");
  });
  return addresses;
}

bool ArrivesAt(const std::string& endpoint, const std::string& bound,
               const std::vector<std::string>& own) {
  if (!IsWildcard(bound)) {
    return endpoint == bound;
  }
  const bool accepts_family = bound.starts_with('[') || !endpoint.starts_with('[');
  return accepts_family && PortOf(endpoint) == PortOf(bound) &&
         (IsLoopback(endpoint) || std::ranges::contains(own, endpoint));
}

}  // namespace kvfs::transport
