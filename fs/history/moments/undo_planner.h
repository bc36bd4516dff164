// Plans how to take one step back (doc/design/history.md).
#pragma once

#include "fs/history/moments/moment_log.h"

namespace kvfs::fs::moments {

// Protects the moments that the plan reads. Leaves the reply without a plan if the step has no
// change that passes the filter. No moment may go meanwhile.
Status PlanUndo(const Rows* rows, MomentLog* log, const pb::MomentRequest::Undo& request,
                pb::MomentReply* reply);

}  // namespace kvfs::fs::moments
