// Keeps the present version of a file or directory before it is changed in place.
#pragma once

#include "fs/history/restore/parts.h"

namespace kvfs::fs::history {

// Does nothing if history is off, or thins this version out and it is not forced.
Task<Errno> KeepVersion(const Parts* parts, InodeRef ref, Entry::Cause cause, bool is_forced);

}  // namespace kvfs::fs::history
