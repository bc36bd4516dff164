// IgnoreList: the patterns of `.kvfsignore`, which are those of gitignore(5). Pure.
#pragma once

#include <string>
#include <vector>

#include "kvcore/base/bytes.h"

namespace kvfs::fs {

inline constexpr ByteView kIgnoreFileName = ".kvfsignore";
inline constexpr size_t kMaxIgnoreFileBytes = 64U << 10;

struct IgnorePattern {
  size_t line = 0;   // from 1
  std::string text;  // as it was written
  // One for each name of a path from the list's directory, or "**" for any number of names, which
  // is never last.
  std::vector<std::string> globs;
  bool is_for_directories = false;
  bool is_negated = false;

  bool operator==(const IgnorePattern&) const = default;
};

struct IgnoreList {
  std::vector<IgnorePattern> patterns;
  std::vector<std::string> errors;  // about lines that cannot do what their author meant

  // Returns the pattern that makes a new name at `path` local, or null. The last one that matches
  // decides. The directories above the name do not count, since each has its side already.
  const IgnorePattern* Match(ByteView path, bool is_directory) const;
  // Returns false if Match() is null for this name in every directory.
  bool MayMatch(const Bytes& name, bool is_directory) const;
};

// The lines that can be obeyed hold, whatever is wrong with the others.
IgnoreList ParseIgnoreList(ByteView file);

// What can be read of a list of either kind.
struct ListText {
  Bytes text;
  std::string error;  // about the file as a whole, or empty
};
ListText ReadableTextOf(ByteView file);

// Splits a list of either kind, and leaves out a byte order mark and the line ends.
std::vector<ByteView> LinesOfList(ByteView text);
// Returns "line 3 (TEXT)".
std::string QuoteIgnoreLine(size_t number, ByteView line);

}  // namespace kvfs::fs
