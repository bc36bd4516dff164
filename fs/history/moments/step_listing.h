// Describes the steps of a StepIndex, for `kvfs history` and for the choice of `kvfs undo`.
#pragma once

#include <span>

#include "fs/history/moments/step_index.h"

namespace kvfs::fs::moments {

// `net` are those of the step's changes that pass the filter, and must not be empty.
Status DescribeStep(StepIndex* index, const IndexedStep& step, std::span<const NetChange> net,
                    pb::StepSummary* summary);

Status ListSteps(StepIndex* index, const pb::MomentRequest::Changes& request,
                 std::span<const pb::RecentStep> recent, pb::MomentReply* reply);
Status ListCreated(StepIndex* index, uint32_t limit, pb::MomentReply* reply);

}  // namespace kvfs::fs::moments
