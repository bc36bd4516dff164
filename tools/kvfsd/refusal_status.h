// RefusalStatus: tells `status` which members refuse this node's key, as they do once it has been
// removed, and whether it has stopped because its disk runs twice. Register it after the
// contributor that lists the nodes. Borrows the bus; thread-safe.
#pragma once

#include <set>
#include <string>

#include "kvcore/ops/admin_service.h"
#include "transport/zmq_message_bus.h"

namespace kvfs::tools {

class RefusalStatus final : public ops::StatusContributor {
 public:
  explicit RefusalStatus(const transport::ZmqMessageBus* bus) : bus_(bus) {}

  Task<Status> Contribute(admin::StatusResponse* status) override {
    if (bus_->TwinWitness() != 0) {
      admin::Warning* const warning = status->mutable_cluster()->add_warnings();
      warning->set_kind("twin");
      warning->set_message(
          "This machine has stopped syncing, because another runs with the same identity: one data "
          "directory is a copy of the other.");
      warning->set_advice(
          "To keep only this one, unmount the other for good and mount this one again. To keep "
          "both, copy your changes out of this mount, unmount it, and run `kvfs join` with a new "
          "token, --name and --data.");
    }
    const std::set<env::NodeId> refusing = bus_->RefusingNodes();
    std::string names;
    bool reaches_any = false;
    for (const admin::NodeStatus& node : status->nodes()) {
      if (node.answers()) {
        reaches_any |= node.node_id() != bus_->self();
      } else if (refusing.contains(node.node_id())) {
        names += (names.empty() ? "" : ", ") +
                 (node.name().empty() ? "node " + std::to_string(node.node_id()) : node.name());
      }
    }
    if (!names.empty()) {
      admin::Warning* const warning = status->mutable_cluster()->add_warnings();
      warning->set_kind("refused");
      warning->set_is_note(reaches_any);  // the removal may have been undone there
      warning->set_message("This machine was removed, and is refused by " + names + ".");
      warning->set_advice(
          "Its unsent changes are only here. To send them, run `kvfs remove --undo " +
          std::to_string(bus_->self()) +
          "` on "
          "another machine; or copy them out of the mount.");
    }
    co_return Status::Ok();
  }

 private:
  const transport::ZmqMessageBus* const bus_;
};

}  // namespace kvfs::tools
