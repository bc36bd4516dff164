#include "tools/cluster/start_errors.h"

#include "kvcore/base/protocol.h"

namespace kvfs::tools {

Status NoNodeAnswers(const std::string& cluster, const std::string& addresses, bool has_key) {
  return Status::Unavailable(
      "no node of the cluster " + cluster + " answers at " + addresses +
      "; check that the nodes are running, that the address and --cluster are correct, and " +
      (has_key ? "that the nodes allow this key and have the keys that --allow lists for them"
               : "whether the cluster requires --key and --allow"));
}

Status NodeRunsOtherVersion(const std::string& addresses, uint16_t version) {
  return Status::InvalidArgument(
      "the machine at " + addresses +
      (version < kProtocolVersion
           ? " runs an older kvfs; upgrade it, and try again"
           : " runs a newer kvfs; install that version here, and try again"));
}

Status WithQuorumAdvice(const Status& error) {
  if (error.code() != Code::kUnavailable && error.code() != Code::kOutcomeUnknown) {
    return error;
  }
  return {error.code(), error.message() + "; check that the other nodes are running and reachable"};
}

}  // namespace kvfs::tools
