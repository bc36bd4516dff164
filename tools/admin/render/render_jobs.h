// Shows the states of background jobs.
#pragma once

#include <nlohmann/json.hpp>
#include <string>

#include "kvcore/model/job_messages.h"
#include "kvcore/proto/admin.pb.h"

namespace kvfs::tools {

nlohmann::json JobsJson(const replication::JobMessages& jobs);

// Each returns a section on the jobs that are stuck here or on other nodes, or nothing.
std::string StuckJobsText(const admin::StatusResponse& status);
std::string StuckJobsText(const admin::JournalStatus& journal);

// Formats milliseconds since 1970 in the local time zone.
std::string LocalTimeText(int64_t millis);

}  // namespace kvfs::tools
