// Makes the files that entries describe, by ordinary system calls, on any filesystem. `shown` is
// the path that an error names.
#pragma once

#include <string>

#include "kvcore/base/bytes.h"
#include "kvcore/base/status.h"
#include "kvcore/env/posix/unique_fd.h"
#include "tools/backup/backup.pb.h"

namespace kvfs::tools {

// Creates the file, which must not exist or be a directory, for its owner alone. Returns a
// descriptor for writing if it is a regular file.
Result<env::posix::UniqueFd> CreateEntry(int directory, const backup::Entry& entry,
                                         const std::string& shown);

Status WriteFully(int fd, uint64_t offset, ByteView bytes, const std::string& shown);

// Sets owner, extended attributes, permissions and, last, the times of `name` in `directory`.
// Stops at the first error. For a user other than root, keeping the owner is no error.
Status SetEntryAttributes(int directory, const std::string& name, const backup::Entry& entry,
                          const std::string& shown);

}  // namespace kvfs::tools
