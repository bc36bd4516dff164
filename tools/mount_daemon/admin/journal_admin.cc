#include "tools/mount_daemon/admin/journal_admin.h"

#include "kvcore/ops/journal_status.h"
#include "tools/mount_daemon/admin/filesystem_admin.h"

namespace kvfs::tools {

Task<ops::AdminResponse> JournalAdmin::Handle(ops::AdminRequest request) {
  if (request.journal().flush()) {
    const std::function<Task<fs::Errno>()> nothing = []() -> Task<fs::Errno> {
      co_return fs::Errno();
    };
    fs::Errno committed = co_await vfs_->WhileStill(nothing);
    if (committed.ok()) {
      committed = co_await vfs_->FinishDrafts();
    }
    if (!committed.ok()) {
      co_return ops::ErrorResponse(FromErrno(committed).Annotate("cannot write buffered data"));
    }
    const Status synced = co_await node_->journal()->Sync();
    if (!synced.ok()) {
      co_return ops::ErrorResponse(synced);
    }
    node_->journal()->AskForNews();
  }
  ops::AdminResponse response;
  *response.mutable_journal() = ops::DescribeJournal(node_);
  co_return response;
}

}  // namespace kvfs::tools
