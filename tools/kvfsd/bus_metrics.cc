#include "tools/kvfsd/bus_metrics.h"

#include <utility>

#include "kvcore/ops/metrics.h"

namespace kvfs::tools {

void BusMetrics::AddMetrics(ops::MetricList* list) {
  const transport::BusStats stats = bus_->GetStats();
  const auto add = [&](const char* name, const char* help, const char* label,
                       std::initializer_list<std::pair<const char*, uint64_t>> counts) {
    for (const auto& [what, count] : counts) {
      list->Counter(name, help, static_cast<double>(count), {{label, what}});
    }
  };
  add("kvfs_messages_total", "Messages exchanged with other nodes and with clients.", "direction",
      {{"sent", stats.sent}, {"received", stats.received}});
  add("kvfs_messages_not_sent_total",
      "Messages not sent because the peer was too slow or unreachable.", "reason",
      {{"full", stats.refused_full}, {"late", stats.expired}, {"away", stats.undeliverable}});
  add("kvfs_messages_refused_total",
      "Incoming messages that were dropped, and connections refused for an unknown key.", "reason",
      {{"unknown_key", stats.unauthorized},
       {"key_of_another", stats.impostors},
       {"malformed", stats.malformed},
       {"checksum", stats.bad_checksum},
       {"version", stats.other_version},
       {"cluster", stats.other_cluster + guard_->refused()},
       {"too_large", stats.oversized},
       {"too_many", stats.overload}});
}

}  // namespace kvfs::tools
