// What both the commands and the web page ask a mount, so that they cannot disagree.
#pragma once

#include <functional>
#include <string>

#include "kvcore/base/status.h"
#include "kvcore/proto/admin.pb.h"

namespace kvfs::tools {

// Returns the request for the open conflicts at and below `path`. An empty path means all.
admin::AdminRequest OpenConflictsRequest(const std::string& path);

using AskDaemon = std::function<Result<admin::AdminResponse>(const admin::AdminRequest&)>;

// Adds the history and, for a local-first mount, the cache and the local paths. The requests read
// the store, so they wait while it does not answer. A part that the daemon lacks is left out.
void AddStoredFacts(const AskDaemon& ask, admin::FilesystemStatus* filesystem);

// Adds the paths and sizes of the files in transit, or else drops the transfers.
void NameFilesInTransit(const AskDaemon& ask, admin::JournalStatus* journal);

}  // namespace kvfs::tools
