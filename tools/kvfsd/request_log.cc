#include "tools/kvfsd/request_log.h"

#include <string>

#include "kvcore/journal/replicator.h"
#include "kvcore/node/access/access_list.h"
#include "kvcore/ops/node_metrics.h"
#include "tools/admin/render/key_text.h"

namespace kvfs::tools {
namespace {

using replication::Method;

constexpr int64_t kMicrosPerMilli = 1000;

std::string Millis(int64_t micros) { return std::to_string(micros / kMicrosPerMilli) + " ms"; }

// These take as long as there is nothing to tell, or as what somebody asked for, a scrub say.
bool MayTakeLong(Method method) {
  return method == Method::kWatch || method == Method::kAdmin ||
         journal::Replicator::Serves(method);
}

}  // namespace

void LogIfSlow(const node::ServedRequest& served, env::NodeId self, SlowLog* log) {
  const int64_t micros = served.waited_micros + served.took_micros;
  if (!log->IsSlow(micros) || MayTakeLong(served.method)) {
    return;
  }
  const std::string from = node::IsClient(served.from) ? "a client"
                           : served.from == self       ? "this node"
                                                       : "node " + std::to_string(served.from);
  LogFields fields{{"node", self},
                   {"operation", ops::MethodName(served.method)},
                   {"from", served.from},
                   {"micros", static_cast<uint64_t>(micros)}};
  std::string text = ops::MethodName(served.method);
  if (served.pk.has_value()) {
    fields.emplace_back("key", FormatKey(*served.pk));
    text += " of " + FormatKey(*served.pk);
  }
  text += " for " + from + " took " + Millis(micros);
  if (served.waited_micros >= kMicrosPerMilli) {
    fields.emplace_back("waited_micros", static_cast<uint64_t>(served.waited_micros));
    text += ", including " + Millis(served.waited_micros) + " queued by the per-client limits";
  }
  if (!served.status.ok()) {
    fields.emplace_back("error", served.status.ToString());
    text += ": " + served.status.ToString();
  }
  log->Write(served.request, text, fields);
}

}  // namespace kvfs::tools
