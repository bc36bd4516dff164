// Has a mount's daemon visit its vaults, and waits for that.
#pragma once

#include <cstdint>
#include <set>
#include <string>

#include "kvcore/base/status.h"
#include "kvcore/proto/admin.pb.h"

namespace kvfs::tools {

struct VaultVisits {
  admin::JournalStatus journal;  // afterwards
  // Whether every vault has all that was saved before, which is so if there is none.
  bool are_complete = true;
  std::set<uint64_t> served;  // the machines that use a vault which has
};

// A time-out of 0 means none. With a `place`, it waits only for that vault.
Result<VaultVisits> VisitVaults(const std::string& data_directory, double timeout_seconds,
                                admin::VaultRequest::Action action = admin::VaultRequest::VISIT,
                                const std::string& place = "");

// For commands after which the user may think that content is gone everywhere.
void MentionKeptStates(const std::string& data_directory);

}  // namespace kvfs::tools
