// A cluster's feature level, as JSON and as text.
#include "kvcore/ops/feature_status.h"
#include "tools/admin/render/render.h"
#include "tools/common/cli/printable.h"

namespace kvfs::tools {

nlohmann::json ToJson(const admin::FeatureStatus& features) {
  nlohmann::json awaited = nlohmann::json::array();
  for (const admin::AwaitedMember& member : features.waiting_for()) {
    awaited.push_back(
        {{"node_id", member.node_id()}, {"name", member.name()}, {"version", member.version()}});
  }
  return {{"level", features.level()},
          {"target", features.target()},
          {"newest", features.newest()},
          {"waiting_for", awaited}};
}

std::string ToText(const admin::FeatureStatus& features) {
  const std::optional<admin::Warning> note = ops::UpgradeNote(features);
  if (!note.has_value()) {
    return "The cluster is at feature level " + std::to_string(features.level()) + ".\n";
  }
  return Wrapped("note:", Printable(note->message())) + Wrapped("  what to do:", note->advice());
}

}  // namespace kvfs::tools
