// Network addresses as text, "HOST:PORT", with an IPv6 host in brackets. Thread-safe.
#pragma once

#include <string>
#include <vector>

#include "kvcore/base/status.h"

namespace kvfs::transport {

// Returns the host without brackets.
std::string HostOf(const std::string& address);
std::string PortOf(const std::string& address);

bool IsWildcard(const std::string& address);
// Whether the host is an IP address, and so needs no lookup.
bool IsNumeric(const std::string& address);
// Whether only this machine can reach the address. Does not look names up.
bool IsLoopback(const std::string& address);

// Returns the numeric addresses of a name in order of preference. May block for many seconds.
Result<std::vector<std::string>> Resolve(const std::string& address);

std::string HostName();
// Returns this machine's addresses with the given port, without loopback and link-local ones. That
// of the default route comes first.
std::vector<std::string> OwnAddresses(const std::string& port);
// Whether a connection to the numeric `endpoint` arrives at a socket that is bound to `bound`, on
// a machine with the addresses `own`.
bool ArrivesAt(const std::string& endpoint, const std::string& bound,
               const std::vector<std::string>& own);

}  // namespace kvfs::transport
