#include "tools/mount/daemon/local_node.h"

#include <spdlog/spdlog.h>

#include "fs/meta/derive/filesystem_rules.h"

namespace kvfs::tools {

Task<Result<client::Client*>> LocalNode::Open(bool may_create) {
  KVFS_CO_ASSIGN_OR_RETURN(const bool exists, env_.files->Exists(directory_));
  if (node_ == nullptr && (exists || may_create)) {
    auto opened = co_await node::Node::Open(options_, env_, directory_);
    if (!opened.ok()) {
      Status error =
          opened.status().Annotate("cannot open the machine-local files in " + directory_);
      if (error.code() == Code::kCorruption) {  // that code would blame the shared store
        error = Status::IoError(error.message() +
                                "; check the disk, and run `kvfs rebuild --local FOLDER`, which "
                                "keeps the readable ones");
      }
      spdlog::error("{}", error.message());
      co_return error;
    }
    node_ = std::move(*opened);
    db_ = node_->db();
    // Build results must not crowd out the history of the shared files.
    constexpr uint64_t kMaxHistoryBytes = uint64_t{2} << 30;
    KVFS_CO_RETURN_IF_ERROR(node_->StartHistory(fs::FilesystemRules(), jobs_, kMaxHistoryBytes));
    node_->ReportDamageTo(shown_jobs_, node::kLocalDamageJob);
  }
  co_return node_ == nullptr ? nullptr : node_->client();
}

Task<Status> LocalNode::Close() {
  Status closed;
  if (node_ != nullptr) {
    closed = co_await node_->Close();
  }
  co_return closed;
}

}  // namespace kvfs::tools
