// When one version of a file makes another needless. The same rules hold between the contents of
// one inode and between the files that claim one name. Pure.
#pragma once

#include <functional>
#include <vector>

#include "fs/tree/subject.h"

namespace kvfs::fs::derive {

// Whether the two have the same bytes, and for SQLite the same other files.
bool AreEqual(const Subject& a, const Subject& b);

// Whether `version` holds no work that `heir` lacks: it is equal, empty or saved unchanged, a git
// index that was only refreshed, or a log whose lines have all been joined.
bool Absorbs(const Subject& heir, const Subject& version);

struct Reduction {
  std::vector<size_t> kept;  // the best first
  std::vector<size_t> heir;  // for each version, the kept one that stands for it
};
// Leaves out the versions that others absorb. They are numbered from the best one down. A version
// that absorbs a better one takes its rank.
Reduction Reduce(size_t count, const std::function<bool(size_t heir, size_t version)>& absorbs);

}  // namespace kvfs::fs::derive
