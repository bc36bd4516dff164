// Save: reads a tree into a repository. What the last backup says of a file is believed where size,
// mtime and ctime are the same; of the rest only those chunks are written that the repository does
// not have.
#pragma once

#include <atomic>
#include <functional>
#include <string>

#include "tools/backup/repository.h"
#include "tools/backup/source.h"

namespace kvfs::tools {

struct SaveCounts {
  uint64_t entries = 0;
  uint64_t bytes = 0;       // of content
  uint64_t read_bytes = 0;  // of these; the rest was known
  uint64_t new_chunks = 0;
  uint64_t new_bytes = 0;  // written to the repository
};

struct SaveRequest {
  Source* source = nullptr;
  std::string shown_as;   // what the backup says it is of
  std::string name;       // of the backup
  int64_t taken_seconds = 0;
  const std::atomic<bool>* is_cancelled = nullptr;
  std::function<void(const SaveCounts&)> progress;  // may be empty
};

// kAlreadyExists: there is a backup of this name. kUnavailable: cancelled; the next run goes on
// from what has been written. Other errors name the file.
Result<SaveCounts> Save(const SaveRequest& request, Repository* repository);

}  // namespace kvfs::tools
