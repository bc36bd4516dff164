// What `kvfs adopt` does with a folder's ignore lists (doc/design/local-paths.md).
#pragma once

#include <string>
#include <vector>

#include "tools/import/home_survey.h"
#include "tools/import/tree_import.h"

namespace kvfs::tools {

// Gives the mount's .kvfsignore the lines of `list` that it lacks, and returns their number. They
// come first, where an exception among them cannot share what the other lines keep at home.
Result<size_t> MergeSharedList(const std::string& list, const std::string& mountpoint);

struct KeptBack {
  std::vector<std::string> groups;    // sentences on those that stay at home as a whole
  std::vector<std::string> left_out;  // "PATH: REASON", for what only the original will have
};

// Makes the job keep at home what the survey has found, and leave out what cannot be kept there.
Result<KeptBack> KeepAtHome(const HomeSurvey& survey, ImportJob* job);

}  // namespace kvfs::tools
