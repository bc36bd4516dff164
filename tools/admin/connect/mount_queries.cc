#include "tools/admin/connect/mount_queries.h"

namespace kvfs::tools {

admin::AdminRequest OpenConflictsRequest(const std::string& path) {
  admin::AdminRequest request;
  request.mutable_conflicts()->set_path(path);
  request.mutable_conflicts()->set_descends(true);
  request.mutable_conflicts()->set_skips_settled(true);
  return request;
}

void AddStoredFacts(const AskDaemon& ask, admin::FilesystemStatus* filesystem) {
  admin::AdminRequest request;
  request.mutable_history();
  if (const auto answer = ask(request);
      answer.ok() && answer->history().status().keep_micros() > 0) {
    *filesystem->mutable_history() = answer->history().status();
  }
  if (!filesystem->is_local_first()) {
    return;
  }
  request.mutable_cache();
  if (const auto answer = ask(request); answer.ok() && !answer->cache().thin_nodes().empty()) {
    *filesystem->mutable_cache() = answer->cache();
  }
  request.mutable_local();
  if (const auto answer = ask(request); answer.ok()) {
    *filesystem->mutable_local() = answer->local();
  }
}

}  // namespace kvfs::tools
