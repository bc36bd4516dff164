// What a mount asks of tcmalloc. With another allocator, it does nothing.
#pragma once

#include "kvcore/env/scheduler.h"

namespace kvfs::tools {

// Small caches for the threads slow a busy mount down. Large ones cost memory at rest,
// since the threads of libraries never empty theirs.
void AllowLargeThreadCaches(bool is_allowed);

// Empties the allocator's shared cache, and those of the caller and the scheduler's threads. Then
// returns the free pages to the system.
void ReleaseFreePages(env::Scheduler* scheduler, int threads);

// The kernel gathers scattered pages into huge ones in the background, which fills the gaps that
// ReleaseFreePages() has left. So a mount at rest does without them, whatever its allocator.
void AllowHugePages(bool is_allowed);

}  // namespace kvfs::tools
