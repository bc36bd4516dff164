#include "tools/admin/commands/monitoring/metrics_command.h"

#include <vector>

#include "kvcore/ops/metrics.h"
#include "tools/admin/connect/ask.h"
#include "tools/admin/render/print.h"

namespace kvfs::tools {
namespace {

using nlohmann::json;

}  // namespace

Result<int> MetricsCommand(const AdminFlags& flags) {
  ops::AdminRequest request;
  request.mutable_metrics();
  KVFS_ASSIGN_OR_RETURN(const auto response, AskOnce(flags, request));
  if (!flags.json) {
    PrintRaw(ops::PrometheusText(response.metrics()));
    return kExitOk;
  }
  json metrics = json::array();
  for (const auto& metric : response.metrics().metrics()) {
    json samples = json::array();
    for (const auto& sample : metric.samples()) {
      json labels = json::object();
      for (const auto& label : sample.labels()) {
        labels[label.name()] = label.value();
      }
      json one = {{"labels", labels}};
      if (metric.kind() == admin::Metric::HISTOGRAM) {
        one["counts"] = std::vector<uint64_t>(sample.counts().begin(), sample.counts().end());
        one["sum_seconds"] = sample.sum_seconds();
      } else {
        one["value"] = sample.value();
      }
      samples.push_back(std::move(one));
    }
    metrics.push_back({{"name", metric.name()}, {"help", metric.help()}, {"samples", samples}});
  }
  PrintJson({{"metrics", metrics}});
  return kExitOk;
}

}  // namespace kvfs::tools
