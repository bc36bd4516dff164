#include "fs/stack/local_node.h"

#include "fs/tree/filesystem_rules.h"

namespace kvfs::fs {

Task<Result<client::Client*>> LocalNode::Open(bool may_create) {
  KVFS_CO_ASSIGN_OR_RETURN(const bool exists, env_.files->Exists(options_.directory));
  if (node_ == nullptr && (exists || may_create)) {
    auto opened = co_await node::Node::Open(options_.node, env_, options_.directory);
    if (!opened.ok()) {
      Status error =
          opened.status().Annotate("cannot open the machine-local files in " + options_.directory);
      if (error.code() == Code::kCorruption) {  // that code would blame the shared store
        error = Status::IoError(error.message() + options_.advice);
      }
      options_.log_error(error.message());
      co_return error;
    }
    node_ = std::move(*opened);
    db_ = node_->db();
    // Build results must not crowd out the history of the shared files.
    constexpr uint64_t kMaxHistoryBytes = uint64_t{2} << 30;
    KVFS_CO_RETURN_IF_ERROR(node_->StartHistory(FilesystemRules(), jobs_, kMaxHistoryBytes));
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
  return Status::Corruption(damage.message() + options_.advice);
}

Task<Status> LocalNode::Close() {
  Status closed;
  if (node_ != nullptr) {
    closed = co_await node_->Close();
  }
  co_return closed;
}

}  // namespace kvfs::fs
