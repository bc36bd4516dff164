#include "tools/kvfsd/cluster_log.h"

#include <spdlog/spdlog.h>
#include <string>

#include "tools/common/log/log.h"

namespace kvfs::tools {

void LogEvent(const membership::Membership::Event& event) {
  using Kind = membership::Membership::Event::Kind;
  namespace level = spdlog::level;
  const auto log = [&](level::level_enum as, const std::string& before, const std::string& after) {
    LogWith(as,
            before + "node " + std::to_string(event.node) + (before.empty() ? " at " : ", at ") +
                event.address + after,
            {{"node", event.node}, {"address", event.address}});
  };
  switch (event.kind) {
    case Kind::kJoined:
      return log(level::info, "", " joined");
    case Kind::kAlive:
      return log(level::info, "", " is reachable again");
    case Kind::kSuspect:
      return log(level::warn, "", " is not responding");
    case Kind::kDead:
      return log(level::warn, "", " is down: other nodes cannot reach it either");
    case Kind::kLeft:
      return log(level::info, "", " has stopped");
    case Kind::kImpostor:
      return log(level::err, "another process is running as ",
                 "; stop one of the two, because node ids must be unique");
  }
}

void LogLayout(const ring::LayoutStage& stage) {
  if (stage.in_transition) {
    spdlog::info("layout {} was agreed; moving partitions", stage.id.number);
  } else {
    spdlog::info("layout {} is complete", stage.id.number);
  }
}

void LogRollback(env::NodeId witness) {
  spdlog::warn(
      "the data directory is older than node {} has known it, so the disk was rolled back or has "
      "lost data; this node counts again when it has caught up with the other replicas",
      witness);
}

}  // namespace kvfs::tools
