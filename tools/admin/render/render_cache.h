// Shows the cache of a thin machine, and how many machines hold all content.
#pragma once

#include <nlohmann/json.hpp>
#include <string>

#include "kvcore/proto/admin.pb.h"

namespace kvfs::tools {

// Such as "1 full copy of the content; keep a backup, ...".
std::string FullCopiesText(const admin::CacheStatus& cache);
// Whole lines, for `status`.
std::string CacheText(const admin::CacheStatus& cache);
nlohmann::json CacheJson(const admin::CacheStatus& cache);

// Such as "3 MiB of 8 MiB, pinned".
std::string PresenceText(const admin::Presence& presence);
nlohmann::json PresenceJson(const admin::Presence& presence);

}  // namespace kvfs::tools
