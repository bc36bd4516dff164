// Errors for a program that gives up waiting for its cluster, with the likely causes.
#pragma once

#include <cstdint>
#include <string>

#include "kvcore/base/status.h"

namespace kvfs::tools {

// Returns the kUnavailable error for a cluster that did not answer at any of `addresses`. A node
// sends no reply to a wrong cluster name or key, so the caller cannot tell these causes apart.
Status NoNodeAnswers(const std::string& cluster, const std::string& addresses, bool has_key);

// Appends advice to an error that means that too few replicas answered. Returns other errors
// unchanged. The code and the original message are kept.
Status WithQuorumAdvice(const Status& error);

// Returns the error for nodes that speak another protocol version.
Status NodeRunsOtherVersion(const std::string& addresses, uint16_t version);

}  // namespace kvfs::tools
