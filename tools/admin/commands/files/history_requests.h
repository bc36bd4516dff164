// What `kvfs history`, `rewind` and `undo` have in common when they ask the daemon.
#pragma once

#include "kvcore/ops/admin_service.h"
#include "tools/admin/commands/files/history_commands.h"
#include "tools/admin/connect/locate.h"

namespace kvfs::tools {

// Its time is that of --at, or else just before the step --id, unless the action is UNDO.
Result<ops::AdminRequest> HistoryRequestFor(admin::HistoryRequest::Action action,
                                            const HistoryFlags& flags, const MountedPath& place);
// Turns the answers that say why nothing was done into errors.
Result<admin::HistoryResponse> HistoryOf(Result<ops::AdminResponse> response,
                                         const MountedPath& place);
// Returns the directory, from the filesystem's root, to which the paths of steps are relative.
std::string BaseOfSteps(const MountedPath& place);

}  // namespace kvfs::tools
