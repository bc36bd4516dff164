// The short status of a mount, for `kvfs status` and the top of its web page. It leaves out
// whatever needs no action, such as a machine that is off.
#pragma once

#include <nlohmann/json.hpp>
#include <optional>
#include <string>
#include <vector>
#include "kvcore/proto/admin.pb.h"
#include "tools/common/log/crash_log.h"

namespace kvfs::tools {

struct Overview {
  struct Machine {
    admin::JournalPeer peer;  // its name is never empty
    bool is_self = false;
    std::string state{};  // for people
    std::string address{};
    std::string version{};  // empty if unknown
  };

  std::string mountpoint;
  std::string kind;  // "standalone", "local-first" or "quorum"
  std::vector<Machine> machines{};
  std::optional<uint32_t> conflicts{};
  bool has_more_conflicts = false;
  std::optional<uint64_t> used_bytes{};  // on this machine, if it stores data
  uint64_t available_bytes = 0;
  std::optional<admin::HistoryStatus> history{};
  std::optional<admin::CacheStatus> cache{};
  uint64_t local_files = 0;
  bool has_more_local_files = false;
  admin::JournalStatus journal{};  // for its vaults
  std::vector<Crash> crashes{};
  std::vector<admin::Warning> problems{};
};

// Pure.
Overview OverviewOf(const admin::StatusResponse& status, int64_t now_millis);
// The same at the present time, with the crashes that the data directory records.
Overview OverviewOf(const admin::StatusResponse& status);
// Whether there is a problem other than a note.
bool HasProblems(const Overview& overview);

std::string ToText(const Overview& overview);
std::string MachinesText(const Overview& overview);
nlohmann::json ToJson(const Overview& overview);

}  // namespace kvfs::tools
