// A sum over everything that makes up a tree: whoever gets the same before and after he has read it
// has read one moment of it. Access times do not count. Functions; no state.
#pragma once

#include <cstdint>
#include <vector>

#include "fs/model/types.h"
#include "kvcore/base/task.h"
#include "kvcore/api/client.h"

namespace kvfs::fs {

// Of a file or a directory with all below it, but the directories `left_out`.
Task<FsResult<uint64_t>> SumTree(client::Client* client, InodeRef top, std::vector<Ino> left_out);

}  // namespace kvfs::fs
