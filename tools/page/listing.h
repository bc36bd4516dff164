// Lists a directory for the page, as it is or as it was.
#pragma once

#include <nlohmann/json.hpp>

#include "kvcore/base/status.h"
#include "tools/page/folder_path.h"
#include "tools/page/query.h"

namespace kvfs::tools {

// Goes by the parameters `at` (a time; empty: now), `after` (a name) and `contains`. Returns
// `has_more` and the next `entries` in the order of their names. Each has `name`, `type`, `size`
// and `mtime_seconds`, and in the present also `cached`, as the attribute user.kvfs.cached says.
Result<nlohmann::json> ListForPage(const FolderPath& directory, const Query& query);

}  // namespace kvfs::tools
