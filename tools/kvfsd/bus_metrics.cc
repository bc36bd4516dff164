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
  add("kvfs_messages_total", "Messages between this node and others, clients among them.",
      "direction", {{"sent", stats.sent}, {"received", stats.received}});
  add("kvfs_messages_not_sent_total", "Messages that their peer was too slow for, or away.",
      "reason",
      {{"full", stats.refused_full}, {"late", stats.expired}, {"away", stats.undeliverable}});
  add("kvfs_messages_refused_total",
      "What came and was dropped; of unknown keys the connections too.", "reason",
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
