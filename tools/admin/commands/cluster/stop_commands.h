// The commands that prepare for stopping nodes: ok-to-stop and maintenance. Each prints its answer
// and returns an exit code, or the error to be printed.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "kvcore/base/status.h"
#include "tools/admin/connect/admin_flags.h"

namespace kvfs::tools {

struct NodeChoiceFlags {
  std::vector<uint64_t> nodes;
  std::vector<std::string> datacentres;
};

// Asks again for up to `timeout_seconds` while the answer is no.
Result<int> OkToStopCommand(const AdminFlags& flags, const NodeChoiceFlags& choice,
                            double timeout_seconds);
Result<int> MaintenanceCommand(const AdminFlags& flags, const NodeChoiceFlags& choice, bool is_set);

}  // namespace kvfs::tools
