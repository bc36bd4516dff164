// The permission check of open(2). On a cluster the kernel may have checked against outdated
// attributes, or not at all. Pure.
#pragma once

#include "fs/model/posix_acl.h"
#include "fs/model/types.h"

namespace kvfs::fs {

// Linux adds this flag to the open of execve(2).
inline constexpr int kOpenToExecute = 0x20;

// Checks the mode and the ACL alone. `acl` is empty if the file has none. A caller whose rights are
// not known counts as a member of a group only where that denies access.
bool MayOpenUnprivileged(const Attr& file, const PosixAcl& acl, const Credentials& who,
                         const std::optional<CallerRights>& rights, int flags);

// Also accepts a caller with capabilities. If the rights are not known, root has them all.
bool MayOpen(const Attr& file, const PosixAcl& acl, const Credentials& who,
             const std::optional<CallerRights>& rights, int flags);

}  // namespace kvfs::fs
