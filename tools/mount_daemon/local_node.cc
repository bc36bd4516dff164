#include "tools/mount_daemon/local_node.h"

#include <spdlog/spdlog.h>

#include "fs/tree/filesystem_rules.h"
#include "tools/common/os/process.h"

namespace kvfs::tools {

Task<Result<client::Client*>> LocalNode::Open(bool may_create) {
  KVFS_CO_ASSIGN_OR_RETURN(const bool exists, env_.files->Exists(directory_));
  if (node_ == nullptr && (exists || may_create)) {
    auto opened = co_await node::Node::Open(options_, env_, directory_);
    if (!opened.ok()) {
      Status error =
          opened.status().Annotate("cannot open the machine-local files in " + directory_);
      if (error.code() == Code::kCorruption) {  // that code would blame the shared store
        error = Status::IoError(error.message() + Advice());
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
    client_.emplace(node_->client(), node_->store(),
                    [this](const replication::ChunkId& /*id*/, const Status& damage) {
                      env::Job(shown_jobs_, node::kLocalDamageJob).Report(damage, 0);
                    });
  }
  co_return client_.has_value() ? &*client_ : nullptr;
}

Status LocalNode::ReportDamage(const Status& damage) const {
  env::Job(shown_jobs_, node::kLocalDamageJob).Report(damage, 0);
  return Status::Corruption(damage.message() + Advice());
}

std::string LocalNode::Advice() const {
  return "; check the disk, and run `kvfs rebuild --local " + ShellWord(mountpoint_) +
         "`, which keeps the readable ones";
}

Task<Status> LocalNode::Close() {
  Status closed;
  if (node_ != nullptr) {
    closed = co_await node_->Close();
  }
  co_return closed;
}

}  // namespace kvfs::tools
