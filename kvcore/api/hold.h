// Hold: a file whose changes stay on a local-first machine while a program is writing it
// (doc/design/content.md).
#pragma once

#include <optional>
#include <vector>

#include "kvcore/api/types.h"

namespace kvfs::client {

// Each key stands for all items whose ck begins with it.
struct Hold {
  ChunkRef file{};               // only its inode and home
  std::vector<ItemKey> items{};  // the file's own
  // The items that the file relies on, such as the existence of its directory.
  std::vector<ItemKey> guards{};
  std::optional<ItemKey> entry{};  // the name of a new file
};

}  // namespace kvfs::client
