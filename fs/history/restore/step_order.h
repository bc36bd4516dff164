// Puts the steps of the shared and the machine-local store into one list. Pure.
#pragma once

#include <span>
#include <vector>

#include "fs/history/moments/moments.pb.h"

namespace kvfs::fs::history {

// Adds what a step has changed in another store to what it has changed in the first.
void AddToStep(const pb::StepSummary& part, pb::StepSummary* step);

// In all three lists, the step that began last comes first. Sets `is_undone`.
std::vector<pb::StepSummary> MergeSteps(std::vector<pb::StepSummary> shared,
                                        std::span<const pb::StepSummary> local);

}  // namespace kvfs::fs::history
