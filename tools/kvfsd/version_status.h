// VersionStatus: tells `status` which members run a kvfs of another protocol version. Register it
// after the contributor that lists the nodes. Borrows the bus; thread-safe.
#pragma once

#include <map>
#include <string>

#include "kvcore/base/protocol.h"
#include "kvcore/ops/admin_service.h"
#include "tools/common/cli/version.h"
#include "transport/zmq_message_bus.h"

namespace kvfs::tools {

class VersionStatus final : public ops::StatusContributor {
 public:
  explicit VersionStatus(const transport::ZmqMessageBus* bus) : bus_(bus) {}

  Task<Status> Contribute(admin::StatusResponse* status) override {
    const std::map<env::NodeId, uint16_t> versions = bus_->NodesOfOtherVersions();
    for (const admin::NodeStatus& node : status->nodes()) {
      const auto version = versions.find(node.node_id());
      if (version != versions.end() && !node.is_removed()) {
        *status->mutable_cluster()->add_warnings() = WarningAbout(node, version->second);
      }
    }
    co_return Status::Ok();
  }

 private:
  static admin::Warning WarningAbout(const admin::NodeStatus& node, uint16_t version) {
    const std::string name =
        node.name().empty() ? "node " + std::to_string(node.node_id()) : node.name();
    const bool is_older = version < kProtocolVersion;
    admin::Warning warning;
    warning.set_kind("outdated");
    warning.set_message("This machine cannot sync with " + name + ", which runs " +
                        (is_older ? "an older" : "a newer") + " kvfs.");
    warning.set_advice((is_older ? "Upgrade " + name + " to kvfs " + kVersion
                                 : "Upgrade this machine to the version of " + name) +
                       ". Changes on both sides are kept, and merge afterwards.");
    return warning;
  }

  const transport::ZmqMessageBus* const bus_;
};

}  // namespace kvfs::tools
