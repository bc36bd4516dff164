// Sends the content of a file, as it is or as it was, so that a browser never runs it.
#pragma once

#include <string>

#include "kvcore/base/status.h"
#include "tools/common/server/http_request.h"
#include "tools/page/folder_path.h"

namespace kvfs::tools {

// An empty `time` means now. Otherwise `program`, the path of kvfs, reads the old version. The
// answer holds one piece of the file in memory at a time.
Result<HttpAnswer> DownloadAnswer(const std::string& program, const FolderPath& file,
                                  const std::string& time);

}  // namespace kvfs::tools
