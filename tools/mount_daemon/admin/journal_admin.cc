#include "tools/mount_daemon/admin/journal_admin.h"

#include "fs/model/inode_store.h"
#include "fs/names/paths.h"
#include "kvcore/ops/journal_status.h"
#include "tools/mount_daemon/admin/filesystem_admin.h"

namespace kvfs::tools {

Task<ops::AdminResponse> JournalAdmin::Handle(ops::AdminRequest request) {
  if (request.journal().flush()) {
    const std::function<Task<fs::Errno>()> nothing = []() -> Task<fs::Errno> {
      co_return fs::Errno();
    };
    fs::Errno committed = co_await vfs_->WhileStill(nothing);
    if (committed.ok() && request.journal().ends_holds()) {
      committed = co_await vfs_->EndHolds();
    }
    if (!committed.ok()) {
      co_return ops::ErrorResponse(FromErrno(committed).Annotate("cannot write buffered data"));
    }
    const Status synced = co_await node_->journal()->Flush();
    if (!synced.ok()) {
      co_return ops::ErrorResponse(synced);
    }
    node_->journal()->AskForNews();
  }
  ops::AdminResponse response;
  *response.mutable_journal() = ops::DescribeJournal(node_);
  for (admin::JournalPeer& peer : *response.mutable_journal()->mutable_peers()) {
    if (request.journal().names_files() && peer.has_transfer()) {
      const fs::Errno named = co_await NameFile(peer.mutable_transfer());
      if (!named.ok() && named != fs::Errno(ENOENT)) {
        co_return ops::ErrorResponse(FromErrno(named).Annotate("cannot find the file in transit"));
      }
    }
  }
  co_return response;
}

Task<fs::Errno> JournalAdmin::NameFile(admin::FileTransfer* transfer) const {
  const uint64_t chunk_bytes = client_->info().chunk_bytes;
  transfer->set_done_bytes(transfer->done_chunks() * chunk_bytes);
  transfer->set_bytes_per_second(
      static_cast<uint64_t>(transfer->chunks_per_second() * static_cast<double>(chunk_bytes)));
  const fs::InodeRef ref{.ino = transfer->ino(), .home = transfer->home()};
  KVFS_CO_ASSIGN_OR_RETURN(const fs::LoadedInode file, co_await fs::LoadInode(client_, ref));
  KVFS_CO_ASSIGN_OR_RETURN(*transfer->mutable_path(), co_await fs::PathOfFile(client_, &file));
  // The new size arrives after the content.
  if (!transfer->is_receiving()) {
    transfer->set_size(file.record.size());
  }
  co_return fs::Errno();
}

}  // namespace kvfs::tools
