// Lets programs notice that an arriving record has changed a directory's entries.
//
// Mail indexers and git's untracked cache skip a directory whose mtime, in whole seconds, is the
// one that they saw last. The time of an arriving change need not differ from that: it can be older
// than this machine's own, or lie in the same second. The directory then shows the time of the
// arrival, on this machine only, until it changes again.
#pragma once

#include <optional>

#include "fs/tree/workspace.h"

namespace kvfs::fs::derive {

// Corrects the `times` items that a record has rendered. `arrival` is the present time, or nullopt
// for a commit of this machine, which only keeps the times of earlier arrivals.
void ShowArrivalTimes(std::optional<TimeSpec> arrival, Workspace* workspace);

}  // namespace kvfs::fs::derive
