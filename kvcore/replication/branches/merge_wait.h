// How much of a merge its caller waits for.
#pragma once

#include <cstdint>

namespace kvfs::replication {

enum class MergeWait : uint8_t {
  kWhole,
  kSlice,  // of a large branch, only the next slice; the merge goes on
};

}  // namespace kvfs::replication
