// What kvfs knows about the files of git (gitformat-index(5)). Pure.
#pragma once

#include <optional>
#include "kvcore/base/bytes.h"

namespace kvfs::fs::git {

inline constexpr ByteView kHeadName = "HEAD";
inline constexpr ByteView kIndexName = "index";
inline constexpr ByteView kIndexLockName = "index.lock";

// Returns a digest of what an index has staged. It leaves out the cached file attributes and trees,
// which `git status` rewrites. Returns nullopt for anything but an index of version 2 to 4.
std::optional<Bytes> DigestOfIndex(ByteView index);

// Whether the text begins with an entry of a reflog.
bool IsReflog(ByteView text);

}  // namespace kvfs::fs::git
