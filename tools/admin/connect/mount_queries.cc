#include "tools/admin/connect/mount_queries.h"

#include <algorithm>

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

void NameFilesInTransit(const AskDaemon& ask, admin::JournalStatus* journal) {
  if (std::ranges::none_of(journal->peers(), &admin::JournalPeer::has_transfer)) {
    return;
  }
  admin::AdminRequest request;
  request.mutable_journal()->set_names_files(true);
  const Result<admin::AdminResponse> answer = ask(request);
  const admin::JournalStatus named = answer.ok() ? answer->journal() : admin::JournalStatus();
  for (admin::JournalPeer& peer : *journal->mutable_peers()) {
    peer.clear_transfer();
    const auto found =
        std::ranges::find(named.peers(), peer.node_id(), &admin::JournalPeer::node_id);
    if (found != named.peers().end() && found->has_transfer()) {
      *peer.mutable_transfer() = found->transfer();
    }
  }
}

}  // namespace kvfs::tools
