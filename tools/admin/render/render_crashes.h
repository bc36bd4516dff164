// The crashes of a daemon, as `kvfs status` reports them.
#pragma once

#include <cstdint>
#include <nlohmann/json.hpp>
#include <string>
#include <vector>

#include "kvcore/proto/admin.pb.h"
#include "tools/common/log/crash_log.h"

namespace kvfs::tools {

// Returns a warning while the daemon keeps crashing, and otherwise a note: it has recovered.
admin::Warning CrashProblem(const std::vector<Crash>& crashes, const std::string& data_directory,
                            int64_t now_millis);

nlohmann::json CrashesJson(const std::vector<Crash>& crashes);

}  // namespace kvfs::tools
