// BusMetrics: what the message bus of a node counts, strangers and hostile bytes among it, as
// metrics. Borrows the bus. Thread-safe.
#pragma once

#include "kvcore/node/access/cluster_guard.h"
#include "kvcore/ops/admin_service.h"
#include "transport/zmq_message_bus.h"

namespace kvfs::tools {

class BusMetrics final : public ops::MetricSource {
 public:
  BusMetrics(const transport::ZmqMessageBus* bus, const node::ClusterGuard* guard)
      : bus_(bus), guard_(guard) {}

  void AddMetrics(ops::MetricList* list) override;

 private:
  const transport::ZmqMessageBus* const bus_;
  const node::ClusterGuard* const guard_;
};

}  // namespace kvfs::tools
