// What kvfs knows about the files of git (gitformat-index(5)). Pure.
#pragma once

#include <optional>
#include "fs/model/program_names.h"
#include "kvcore/base/bytes.h"

namespace kvfs::fs::git {

// Returns the name of the file beside a split index that holds its other entries. Returns nullopt
// for an index that is whole.
std::optional<Bytes> SharedIndexName(ByteView index);

// Returns a digest of what an index has staged. It leaves out the cached file attributes and trees,
// and how the entries are divided between `index` and its `shared` index; `git status` rewrites all
// of these. Returns nullopt for anything but a complete index of version 2 to 4.
std::optional<Bytes> DigestOfIndex(ByteView index, ByteView shared = {});

// Whether the text begins with an entry of a reflog.
bool IsReflog(ByteView text);

}  // namespace kvfs::fs::git
