// Vaults, as `status`, `sync` and the page show them.
#pragma once

#include <nlohmann/json.hpp>
#include <string>

#include "kvcore/proto/admin.pb.h"

namespace kvfs::tools {

// Returns one sentence that says what the vault has, without its place.
std::string VaultSummary(const admin::VaultStatus& vault, bool is_paused);
// Returns a line for each vault, and below it one for each other machine; or nothing.
std::string VaultsText(const admin::JournalStatus& journal);
nlohmann::json VaultsJson(const admin::JournalStatus& journal);

}  // namespace kvfs::tools
