// Load: puts a backup back, by ordinary system calls, onto any filesystem. Every chunk is checked
// against its name on the way.
#pragma once

#include <atomic>
#include <functional>
#include <string>
#include <vector>

#include "tools/backup/repository.h"

namespace kvfs::tools {

struct LoadCounts {
  uint64_t entries = 0;
  uint64_t bytes = 0;            // of content
  uint64_t was_there = 0;        // files that an interrupted run had put back
  uint64_t was_there_bytes = 0;  // of these
  uint64_t whole_bytes = 0;      // of the backup; 0: not known
  // Files of which not all content could be had, by interrupted runs too; at most 1,000.
  std::vector<std::string> damaged;
  // Files that were changed since an interrupted run and are left as they are; at most 1,000.
  std::vector<std::string> in_the_way;
};

struct LoadRequest {
  std::string name;       // of the backup
  std::string directory;  // empty, not there, or what an interrupted Load of this backup has left
  // A machine-local name is made under this one and then renamed, so that a mount keeps it at home.
  std::string local_staging_name;
  const std::atomic<bool>* is_cancelled = nullptr;
  std::function<void(const LoadCounts&)> progress;  // may be empty
};

// Owners and devices can be put back by root alone: others get the files as their own, which is an
// error only for devices. Other errors name the file.
Result<LoadCounts> Load(const LoadRequest& request, const Repository& repository);

}  // namespace kvfs::tools
