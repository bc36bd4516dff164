// Overlaps the waits of many similar tasks.
#pragma once

#include <cstddef>
#include <functional>
#include "kvcore/base/status.h"
#include "kvcore/base/task.h"

namespace kvfs::env {

// Runs `work` for each index below `count`, at most `width` at a time. After the first error no
// more work is started; that error is returned.
Task<Status> ForEachConcurrently(size_t count, size_t width,
                                 std::function<Task<Status>(size_t)> work);

}  // namespace kvfs::env
