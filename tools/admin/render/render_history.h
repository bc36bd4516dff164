// The answers of `kvfs history` and `kvfs rewind`, for people and for programs.
#pragma once

#include <nlohmann/json.hpp>
#include <string>
#include "kvcore/proto/admin.pb.h"

namespace kvfs::tools {

// Returns a `type` as doc/reference/json.md has it.
const char* TypeOfMode(uint32_t mode);

// "1.5 MiB, back to 2026-03-01 14:00:05; kept for 7 days".
std::string HistoryText(const admin::HistoryStatus& status);
nlohmann::json HistoryJson(const admin::HistoryStatus& status);

// Paths are printed below `mountpoint`.
std::string VersionsText(const admin::HistoryResponse& listing, const std::string& mountpoint);
nlohmann::json VersionsJson(const admin::HistoryResponse& listing, const std::string& mountpoint);
std::string RewindStepsText(const admin::HistoryResponse& rewind, const std::string& mountpoint);
// Says which tree a rewind has restored.
std::string ShownText(const admin::HistoryResponse& rewind, const admin::HistoryRequest& request);
std::string RewindCountsText(const admin::HistoryResponse& rewind);
nlohmann::json RewindJson(const admin::HistoryResponse& rewind, const std::string& mountpoint);

}  // namespace kvfs::tools
