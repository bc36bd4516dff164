// Whether local-first machines that hold the same changes show the same files.
#pragma once

#include <nlohmann/json.hpp>

#include "tools/admin/connect/every_node.h"

namespace kvfs::tools {

struct TreeComparison {
  std::vector<uint64_t> equal;      // nodes that agree with all others that have their records
  std::vector<uint64_t> different;  // those that do not
  std::vector<uint64_t> skipped;    // no other has the same records just now
  std::vector<std::string> errors;  // of the nodes that could not read their tree

  bool is_sound() const { return different.empty() && errors.empty(); }
};

// All lists are empty in a cluster without local-first mounts.
Result<TreeComparison> CompareTrees(Asker* asker);

std::string TreeComparisonText(const TreeComparison& trees);
nlohmann::json TreeComparisonJson(const TreeComparison& trees);

}  // namespace kvfs::tools
