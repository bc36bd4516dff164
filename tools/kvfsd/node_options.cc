#include "tools/kvfsd/node_options.h"

#include <algorithm>
#include <utility>

#include "kvcore/node/access/access_list.h"
#include "tools/cluster/connection.h"
#include "tools/common/cli/members.h"
#include "tools/common/cli/size.h"
#include "tools/common/os/paths.h"
#include "tools/common/server/http_server.h"
#include "tools/kvfsd/start_plan.h"
#include "transport/address.h"
#include "transport/zmq_message_bus.h"

namespace kvfs::tools {
namespace {

constexpr uint64_t kMinMemory = 64u << 20;
constexpr uint64_t kMaxMemory = uint64_t{1} << 40;
constexpr uint64_t kMinCapacity = 256u << 20;
constexpr uint32_t kMaxReplicas = 16;
constexpr uint64_t kMinRate = 64u << 10;
constexpr uint32_t kMaxClientRequests = 65'536;
constexpr uint64_t kMinClientBytes = 1u << 20;

const NodeAddress* Find(const NodeServiceOptions& options) {
  for (const NodeAddress& member : options.members) {
    if (member.node == options.node) {
      return &member;
    }
  }
  return nullptr;
}

Status CheckPlace(const NodeServiceOptions& options) {
  for (const std::string& name : {options.zone, options.datacentre}) {
    if (!name.empty()) {
      KVFS_RETURN_IF_ERROR(CheckPlaceName(name));
    }
  }
  if (!options.join.empty() && !options.members.empty()) {
    return Status::InvalidArgument(
        "--members and --join cannot be combined; use --members to create a cluster, or --join to "
        "join an existing one");
  }
  if (options.members.empty()) {
    if (options.weight.has_value() && !options.takes_part) {
      return Status::InvalidArgument(
          "--weight and --staged cannot be combined; set the weight later with `kvfs-admin join "
          "NODE/weight=N`");
    }
    if (options.listen.empty()) {
      return Status::InvalidArgument("without --members, pass --listen HOST:PORT");
    }
    return Status::Ok();
  }
  if (!options.advertise.empty()) {
    return Status::InvalidArgument(
        "--advertise and --members cannot be combined; put the address into --members");
  }
  const NodeAddress* const own = Find(options);
  if (own == nullptr) {
    return Status::InvalidArgument(
        "node " + std::to_string(options.node) +
        " is not listed in --members; correct --node-id, or add the node to the list");
  }
  const auto differs = [&](const char* option, const std::string& here, const std::string& there) {
    return Status::InvalidArgument(std::string(option) + " " + here + ": --members specifies " +
                                   (there.empty() ? "none" : there) + " for node " +
                                   std::to_string(options.node) + "; remove " + option +
                                   ", or make the two agree and use the same list on every node");
  };
  if (!options.zone.empty() && options.zone != own->zone) {
    return differs("--zone", options.zone, own->zone);
  }
  if (!options.datacentre.empty() && options.datacentre != own->datacentre) {
    return differs("--datacentre", options.datacentre, own->datacentre);
  }
  if (options.weight.has_value() && *options.weight != own->weight) {
    return differs("--weight", std::to_string(*options.weight), std::to_string(own->weight));
  }
  return Status::Ok();
}

Status CheckClientLimits(const NodeServiceOptions& options) {
  if (options.client_requests < 1 || options.client_requests > kMaxClientRequests) {
    return Status::InvalidArgument("client-requests must be between 1 and 65536");
  }
  if (options.client_bytes < kMinClientBytes || options.client_bytes > kMaxMemory) {
    return Status::InvalidArgument("client-bytes must be between 1 MiB and 1 TiB");
  }
  if (options.client_bytes_per_second != 0 && (options.client_bytes_per_second < kMinRate ||
                                               options.client_bytes_per_second > kMaxMemory)) {
    return Status::InvalidArgument("client-rate must be between 64 KiB and 1 TiB per second");
  }
  return Status::Ok();
}

}  // namespace

Status CheckNodeServiceOptions(const NodeServiceOptions& options) {
  if ((options.node == 0 && !options.members.empty()) || options.node >> 63 != 0) {
    return Status::InvalidArgument("the node id must be between 1 and 9223372036854775807");
  }
  KVFS_RETURN_IF_ERROR(CheckPlace(options));
  if (options.replicas < 1 || options.replicas > kMaxReplicas) {
    return Status::InvalidArgument("replicas must be between 1 and 16");
  }
  if (options.memory_bytes < kMinMemory || options.memory_bytes > kMaxMemory) {
    return Status::InvalidArgument("memory must be between 64 MiB and 1 TiB");
  }
  if (options.capacity_bytes != 0 && options.capacity_bytes < kMinCapacity) {
    return Status::InvalidArgument("capacity must be at least 256 MiB");
  }
  if (options.max_hints < 1 || options.max_hints >> 32 != 0) {
    return Status::InvalidArgument("max-hints must be between 1 and 4294967295");
  }
  if (options.bandwidth_limit != 0 &&
      (options.bandwidth_limit < kMinRate || options.bandwidth_limit > kMaxMemory)) {
    return Status::InvalidArgument(
        "bwlimit must be between 64 KiB and 1 TiB per second, such as 500K or 2M");
  }
  if (options.move_bytes_per_second < kMinRate || options.move_bytes_per_second > kMaxMemory) {
    return Status::InvalidArgument("move-rate must be between 64 KiB and 1 TiB per second");
  }
  if (options.scrub_bytes_per_second < kMinRate || options.scrub_bytes_per_second > kMaxMemory) {
    return Status::InvalidArgument("scrub-rate must be between 64 KiB and 1 TiB per second");
  }
  KVFS_RETURN_IF_ERROR(CheckClientLimits(options));
  if (!options.listen.empty()) {
    KVFS_RETURN_IF_ERROR(CheckAddress(options.listen));
  }
  if (!options.advertise.empty()) {
    KVFS_RETURN_IF_ERROR(CheckAdvertisedAddress(options.advertise));
  }
  if (!options.http.empty()) {
    KVFS_RETURN_IF_ERROR(CheckHttpAddress(options.http, options.insecure));
  }
  return ClusterIdOf(options.cluster).status();
}

Status CheckNodeFiles(const NodeServiceOptions& options) {
  KVFS_ASSIGN_OR_RETURN(const auto encryption_key, LoadEncryptionKey(options.encryption));
  KVFS_ASSIGN_OR_RETURN(const Security security,
                        LoadSecurity(options.key_file, options.allow_file, encryption_key.get()));
  KVFS_ASSIGN_OR_RETURN(const env::NodeId node, NodeIdOf(options, security));
  KVFS_RETURN_IF_ERROR(CheckKey(options, security, node));
  KVFS_RETURN_IF_ERROR(CheckPeerKeys(options.join, security));
  KVFS_RETURN_IF_ERROR(transport::CheckExposure(ListenAddressOf(options), security.keys != nullptr,
                                                options.insecure));
  return CheckCanMakeDirectory(options.data);
}

Status CheckKey(const NodeServiceOptions& options, const Security& security, uint64_t node) {
  const auto own = security.nodes.find(node);
  if (security.keys != nullptr &&
      (own == security.nodes.end() || own->second != security.keys->public_key)) {
    return Status::InvalidArgument(
        options.allow_file + " does not list the key in " + options.key_file + " for node " +
        std::to_string(node) +
        "; add its public key under that node id, or correct --key or --node-id");
  }
  return Status::Ok();
}

std::string ListenAddressOf(const NodeServiceOptions& options) {
  return options.listen.empty() ? Find(options)->address : options.listen;
}

// The host name outlasts a change of address where the network resolves it.
std::vector<std::string> AddressesForInvitation(const NodeServiceOptions& options) {
  constexpr size_t kMaxAddresses = 4;
  if (!options.members.empty()) {
    return {Find(options)->address};
  }
  std::vector<std::string> addresses{AdvertisedAddress(options)};
  if (transport::IsWildcard(options.listen)) {
    const std::string port = transport::PortOf(options.listen);
    std::vector<std::string> more = transport::OwnAddresses(port);
    more.resize(std::min(more.size(), kMaxAddresses));
    if (node::IsMachineName(transport::HostName())) {
      more.push_back(transport::HostName() + ":" + port);
    }
    std::erase(more, addresses[0]);
    addresses.insert(addresses.end(), more.begin(), more.end());
  }
  return addresses;
}

ProcessAdmin::Options ShownOptions(const NodeServiceOptions& options) {
  ProcessAdmin::Options shown{
      {"data", options.data},
      {"node-id", options.node == 0 ? "assigned" : std::to_string(options.node)},
      {"cluster", options.cluster},
      {"replicas", std::to_string(options.replicas)},
      {"listen", options.listen},
      {"advertise", options.advertise},
      {"zone", options.zone},
      {"datacentre", options.datacentre},
      {"memory", FormatSize(options.memory_bytes)},
      {"capacity",
       options.capacity_bytes == 0 ? "size of the disk" : FormatSize(options.capacity_bytes)},
      {"max-hints", std::to_string(options.max_hints)},
      {"move-rate", FormatSize(options.move_bytes_per_second)},
      {"rebuild-after", std::to_string(options.rebuild_after_seconds)},
      {"scrub-interval", std::to_string(options.scrub_interval_seconds)},
      {"scrub-rate", FormatSize(options.scrub_bytes_per_second)},
      {"client-requests", std::to_string(options.client_requests)},
      {"client-bytes", FormatSize(options.client_bytes)},
      {"client-rate", options.client_bytes_per_second == 0
                          ? "unlimited"
                          : FormatSize(options.client_bytes_per_second)},
      {"bwlimit", options.bandwidth_limit == 0 ? "unlimited" : FormatSize(options.bandwidth_limit)},
      {"key", options.key_file},
      {"allow", options.allow_file},
      {"encryption-key", options.encryption.file},
      {"encryption-key-command", options.encryption.command},
      {"insecure", options.insecure ? "true" : "false"},
      {"http", options.http},
      {"log-format", LogFormatName(options.log_format)},
      {"staged", options.takes_part ? "false" : "true"}};
  for (const auto& [name, nodes] :
       {std::pair{"members", &options.members}, std::pair{"join", &options.join}}) {
    std::string list;
    for (const NodeAddress& node : *nodes) {
      list += (list.empty() ? "" : ",") + std::to_string(node.node) + "=" + node.address;
    }
    shown.emplace_back(name, list);
  }
  return shown;
}

}  // namespace kvfs::tools
