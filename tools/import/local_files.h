// Reading, comparing and copying single files for `kvfs import`. No function follows a symbolic
// link in the last component, and none writes to a source.
#pragma once

#include <sys/stat.h>

#include <cerrno>
#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "kvcore/env/posix/unique_fd.h"
#include "tools/backup/posix_sink.h"

namespace kvfs::tools {

// A name in an open directory, with what lstat said of it.
struct DirectoryEntry {
  int directory = -1;
  std::string name;
  struct stat attr{};
};

// Is told the bytes that were processed. Returns false to cancel, which gives EINTR.
using ByteCounter = std::function<bool(uint64_t bytes)>;

// Reported for a source that was modified while it was copied.
inline constexpr int kSourceChanged = EBUSY;

// The functions that return an int return 0 or an errno.

// Opens for reading, without moving the access time where the caller may prevent that.
env::posix::UniqueFd OpenQuietly(int directory, const std::string& name, int flags);
int ListNames(int directory, std::vector<std::string>* names);
int Stat(DirectoryEntry* entry);

// Compares type and content. Any two directories are equal.
int Compare(const DirectoryEntry& a, const DirectoryEntry& b, const ByteCounter& counter,
            bool* is_equal);
// Creates `name` with the type and content of `source`; a directory stays empty. Pages of zeros
// become holes.
int CopyContent(const DirectoryEntry& source, int directory, const std::string& name,
                const ByteCounter& counter);

// Returns the value of the attribute that holds the access ACL, or "" if there is none.
std::string AccessAclOf(const DirectoryEntry& entry);

using posix_sink::Xattrs;
// Gives `target` the extended attributes of `source`. Sets `is_incomplete` if the caller's
// privileges do not allow all.
int CopyXattrs(const DirectoryEntry& source, const DirectoryEntry& target, Xattrs how,
               bool* is_incomplete);
// The same, and also the owner, mode and times where they differ.
int CopyAttributes(const DirectoryEntry& source, DirectoryEntry target, Xattrs how,
                   bool* is_incomplete);

}  // namespace kvfs::tools
