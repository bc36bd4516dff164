#include "fs/history/restore/versions.h"

#include "fs/subtrees/inode_cloner.h"

namespace kvfs::fs::history {

Task<Errno> KeepVersion(const Parts* parts, InodeRef ref, Entry::Cause cause, bool is_forced) {
  if (cause == Entry::ATTRIBUTES && parts->files->DirtyBytes(ref.ino) > 0) {
    co_return Errno();  // a program such as tar completes the file that it has just written
  }
  KVFS_CO_ASSIGN_OR_RETURN(const LoadedInode inode,
                           co_await LoadInode(parts->client, ref, Freshness::kRecent));
  const bool is_directory = ref.ino == ref.home;
  const bool is_named = is_directory || inode.record.nlink() > 0;
  auto entry = is_named ? parts->recorder->Draft({cause, &inode, is_forced}) : std::nullopt;
  if (!entry.has_value()) {
    co_return Errno();
  }
  ChangeSet changes;
  if (is_directory) {
    co_await parts->recorder->RecordDirectory(std::move(*entry), &inode, &changes);
    co_return co_await changes.Commit(parts->client);
  }
  const Errno published = co_await parts->files->Publish(ref);
  KVFS_CO_RETURN_IF_ERROR(published);
  InodeCloner cloner({.policy = parts->policy}, parts->client, parts->env,
                     parts->files->contents());
  KVFS_CO_ASSIGN_OR_RETURN(auto items, co_await cloner.ReadFile(ref));
  entry->set_since(ChangedAt(items.inode.record));
  uint64_t bytes = 0;
  KVFS_CO_ASSIGN_OR_RETURN(LoadedInode copy,
                           co_await cloner.CopyFile(std::move(items), ref.home, &changes, &bytes));
  co_await parts->recorder->RecordCopy(std::move(*entry), ref, std::move(copy), &changes);
  const Errno committed = co_await changes.Commit(parts->client);
  KVFS_CO_RETURN_IF_ERROR(committed);
  co_return co_await cloner.ConfirmChunks();
}

}  // namespace kvfs::fs::history
