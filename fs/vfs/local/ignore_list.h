// IgnoreList: the patterns of `.kvfsignore`, which are those of gitignore(5) for single names.
// Pure.
#pragma once

#include <string>
#include <vector>

#include "kvcore/base/bytes.h"

namespace kvfs::fs {

inline constexpr ByteView kIgnoreFileName = ".kvfsignore";  // in the root
inline constexpr size_t kMaxIgnoreFileBytes = 64U << 10;

struct IgnorePattern {
  size_t line = 0;   // from 1
  std::string text;  // as it was written
  std::string glob;
  bool is_for_directories = false;
  bool is_negated = false;
};

struct IgnoreList {
  std::vector<IgnorePattern> patterns;
  std::vector<std::string> errors;  // about the lines that were left out

  // Returns the pattern that makes a new name local, or null. The last one that matches decides.
  const IgnorePattern* Match(const Bytes& name, bool is_directory) const;
};

IgnoreList ParseIgnoreList(ByteView text);

}  // namespace kvfs::fs
