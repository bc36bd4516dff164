// Makes the files that entries describe, by ordinary system calls, on any filesystem. Restore,
// export, recovery and import all write through it, so they treat holes, rights and syncing alike.
//
// The functions that return an int return 0 or an errno. None follows a symbolic link in `name`,
// which is "." for the directory itself.
#pragma once

#include <string>

#include "kvcore/base/bytes.h"
#include "kvcore/base/status.h"
#include "kvcore/env/posix/unique_fd.h"
#include "tools/backup/backup.pb.h"

namespace kvfs::tools::posix_sink {

// Creates the file for its owner alone. It must not exist. A regular one is left open for writing
// in `file`.
int Create(int directory, const std::string& name, const backup::Entry& entry,
           env::posix::UniqueFd* file);
// Pages of zeros become holes.
int Write(int file, uint64_t offset, ByteView bytes);
// Gives the file its size, and closes it. That is where a mount reports a failed write.
int Close(env::posix::UniqueFd file, uint64_t size);

// What the caller's privileges or the filesystem have not allowed. All the rest has been set.
struct Refusals {
  bool has_owner = false;  // the file then has no setuid or setgid bit
  Status other;            // the first, as "cannot set the ..."

  bool any() const { return has_owner || !other.ok(); }
  // Returns the one to report about the file `shown`. Only root is expected to give files away.
  Status ToStatus(const std::string& shown) const;
};

enum class Xattrs : uint8_t {
  kExact,  // also takes away others, such as an inherited ACL
  kAdded,  // to an entry that others have made: those that it lacks, except the access ACL
};
// Leaves out those that kvfs computes.
int ReadXattrs(int directory, const std::string& name, backup::Entry* entry, Refusals* refusals);
int SetXattrs(int directory, const std::string& name, const backup::Entry& entry, Xattrs how,
              Refusals* refusals);
// Sets the owner, the extended attributes and the mode, where they differ.
int SetRights(int directory, const std::string& name, const backup::Entry& entry, Xattrs how,
              Refusals* refusals);
// Comes last, so that the mtime shows a file to be complete.
int SetTimes(int directory, const std::string& name, const backup::Entry& entry,
             Refusals* refusals);

// Makes all that was written at and below the directory durable.
int Sync(int directory);

}  // namespace kvfs::tools::posix_sink
