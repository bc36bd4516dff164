// The names under which `kvfs import` writes a file before it renames it. Such a name carries the
// final one, so that the file is on the right side from its first byte. Pure.
#pragma once

#include <optional>

#include "kvcore/base/bytes.h"

namespace kvfs::fs {

struct StagedName {
  Bytes final_name;         // empty if it was too long to be carried
  bool stays_home = false;  // whatever the lists say of the name

  bool operator==(const StagedName&) const = default;
};

// `stem` begins with kImportPrefix, and has neither `=` nor `!`.
Bytes FormatStagedName(ByteView stem, const StagedName& staged);
std::optional<StagedName> ParseStagedName(ByteView name);

}  // namespace kvfs::fs
