// Copies a directory tree into a kvfs mount, and merges it with what is there.
#pragma once

#include <sys/stat.h>

#include <cstdint>
#include <functional>
#include <set>
#include <string>
#include <vector>

#include "kvcore/base/status.h"

namespace kvfs::tools {

struct ImportTotals {
  uint64_t copied = 0;     // entries other than directories, conflict copies included
  uint64_t unchanged = 0;  // those that were there already
  uint64_t bytes = 0;      // of the copied files
  uint64_t failed = 0;
  uint64_t incomplete = 0;             // entries that lack their owner or an attribute
  std::vector<std::string> conflicts;  // paths below the destination
};

// What happens where the destination has an entry already.
enum class Meeting : uint8_t {
  kPresentHasName,  // a merge, in which the imported file becomes the conflict copy
  kLaterHasName,    // a merge, in which the file with the older mtime does
  kMirror,          // the entry is from an earlier run, and gets the source's attributes
};

struct ImportJob {
  std::string source;  // both resolved; the destination's parent exists
  std::string destination;
  std::set<std::string> excluded;  // paths below the source, such as "/a/b"
  std::set<std::string> home{};    // those that become machine-local, unless their name is taken
  Meeting meeting = Meeting::kPresentHasName;
  bool takes_top_attributes = true;
  bool is_dry_run = false;
  // Tells this machine's temporary files from those of others.
  std::string machine_id;

  // Records a conflict between `path` and the entry `rival` beside it. Returns the name for
  // `rival`.
  std::function<Result<std::string>(const std::string& path, const std::string& rival)>
      record_conflict;
  // If set, it is called before an entry appears at `placed`, below the destination.
  std::function<void(const std::string& path, const std::string& placed, const struct stat& attr)>
      on_create{};
  // Is called often, with the bytes read so far. Returns false to stop the import.
  std::function<bool(const ImportTotals& totals, uint64_t bytes_read)> progress;
  // `path` is below the source.
  std::function<void(const std::string& path, const std::string& cause)> report_failure;
};

// An entry that fails is reported and left out. Returns an error only if the import cannot go on;
// `totals` then tells how far it came. Entries appear whole or not at all.
Status ImportTree(const ImportJob& job, ImportTotals* totals);

}  // namespace kvfs::tools
