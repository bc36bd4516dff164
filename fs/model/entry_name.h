// A name in a directory.
#pragma once

#include "fs/model/types.h"

namespace kvfs::fs {

struct EntryName {
  Ino parent = 0;
  Bytes name;

  auto operator<=>(const EntryName&) const = default;
};

}  // namespace kvfs::fs
