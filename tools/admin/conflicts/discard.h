// Removes a version of a file through its mount's daemon, which keeps concurrent writes.
#pragma once

#include <string>

#include "kvcore/base/status.h"
#include "kvcore/proto/admin.pb.h"

namespace kvfs::tools {

struct StampedFile {
  std::string path;  // canonical
  admin::FileStamp stamp;
};

// Records the file's state. Call it before reading the file to decide that it can go.
Result<StampedFile> StampFile(const std::string& path);

// Removes the file. Fails with kBusy if it has changed since it was stamped.
Status DiscardFile(const StampedFile& file);

}  // namespace kvfs::tools
