// Helpers for the few requests that need a majority of the members: locks and strong directories.
#pragma once

#include <functional>

#include "kvcore/journal/state/shared.h"

namespace kvfs::journal {

using Attempt = std::function<Task<Status>()>;

// Repeats `attempt` until the deadline while it fails with kUnavailable, as it does in a layout
// change or a short outage. Gives up after a few seconds without a majority.
Task<Status> WithMajority(const Shared* shared, int64_t deadline, const Attempt& attempt);

// Returns whether a request has failed because the majority is gone.
Task<bool> IsDueToCut(const Shared* shared, Status outcome);

}  // namespace kvfs::journal
