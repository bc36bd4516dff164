// What a mount asks of tcmalloc. With another allocator, it does nothing.
#pragma once

#include "kvcore/env/scheduler.h"

namespace kvfs::tools {

// Empties the allocator's shared cache, and those of the caller and the scheduler's threads. Then
// returns the free pages to the system.
void ReleaseFreePages(env::Scheduler* scheduler, int threads);

}  // namespace kvfs::tools
