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
// Returns the total, the rate and the time left. Of the bytes that are `done`, those that were
// `moved` have taken the time. A whole of 0 is not known.
std::string TransferText(uint64_t done, uint64_t whole, uint64_t moved, double seconds);
nlohmann::json VaultsJson(const admin::JournalStatus& journal);

}  // namespace kvfs::tools
