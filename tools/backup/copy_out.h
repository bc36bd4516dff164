// Copies a Source to any filesystem. It replaces nothing there, and goes on after an error in one
// file.
#pragma once

#include <functional>
#include <string>

#include "tools/backup/source.h"

namespace kvfs::tools {

struct CopyOutRequest {
  std::string target;  // absolute; a directory may exist already
  // A machine-local name is made under this one and then renamed, so that a mount keeps it at home.
  std::string local_staging_name;
  bool is_dry_run = false;
  // Gets each file with its new path, and why it is missing or incomplete.
  std::function<void(const Source::File& file, const std::string& path, const Status& outcome)>
      report;
};

// Returns when the copy is on the disk.
Status CopyOut(const CopyOutRequest& request, Source* source);

}  // namespace kvfs::tools
