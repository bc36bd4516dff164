// The answers of `kvfs-admin kv`, for people and as JSON. Pure.
#pragma once

#include <nlohmann/json.hpp>
#include <string>

#include "kvcore/proto/kv_admin.pb.h"

namespace kvfs::tools {

nlohmann::json KvItemJson(const admin::KvItem& item);
// Returns a line for each sibling, with its dot, vector clock and value, and one for the context.
std::string KvVersionsText(const admin::KvItem& item);

nlohmann::json KvPageJson(const admin::KvScanResponse& page);
std::string KvPageText(const admin::KvScanResponse& page);

}  // namespace kvfs::tools
