#include "fs/mount/super_journals.h"

#include <algorithm>
#include "fs/files/content_reader.h"
#include "fs/model/inode_store.h"
#include "fs/model/lineage.h"
#include "fs/model/sqlite_format.h"
#include "fs/names/paths.h"

namespace kvfs::fs {

Task<FsResult<Bytes>> SuperJournals::ReadPath(const LoadedInode* journal) {
  KVFS_CO_ASSIGN_OR_RETURN(const auto head,
                           co_await files_->Read(journal->ref, 0, sqlite::kMagicBytes));
  if (!sqlite::IsWalOrJournal(JoinPieces(head))) {
    co_return Bytes();
  }
  const uint64_t size = journal->record.size();
  const uint64_t tail_bytes = std::min(size, sqlite::kJournalTailBytes);
  KVFS_CO_ASSIGN_OR_RETURN(const auto tail,
                           co_await files_->Read(journal->ref, size - tail_bytes, tail_bytes));
  co_return sqlite::SuperJournalOf(JoinPieces(tail));
}

Task<FsResult<bool>> SuperJournals::Exists(Bytes path) {
  const auto found = co_await FindPath(names_, std::move(path));
  if (!found.ok() && found.error() != Errno(ENOENT) && found.error() != Errno(ENOTDIR)) {
    co_return found.error();
  }
  co_return found.ok();
}

Task<FsResult<bool>> SuperJournals::IsInThisMount(Bytes path) {
  const Bytes database = DatabaseOf(path, FileRole::kSuperJournal).value_or(Bytes());
  if (!database.starts_with(options_->mountpoint + "/")) {
    co_return false;
  }
  co_return co_await Exists(database.substr(options_->mountpoint.size()));
}

Task<FsResult<std::optional<Bytes>>> SuperJournals::FindMountPoint(Bytes path) {
  for (size_t slash = path.find('/', 1); slash != Bytes::npos; slash = path.find('/', slash + 1)) {
    KVFS_CO_ASSIGN_OR_RETURN(const bool exists, co_await Exists(path.substr(slash)));
    if (exists) {
      co_return std::optional(path.substr(0, slash));
    }
  }
  co_return std::optional<Bytes>();
}

Task<Errno> SuperJournals::CheckWritable(const LoadedInode* file) {
  const pb::Inode& record = file->record;
  const Bytes database =
      DatabaseOf(record.sole_link().name(), FileRole::kJournal).value_or(Bytes());
  // A program that used this mount may have reached it by another path, as from a container.
  const bool is_own = static_cast<uint32_t>(RevisionOf(record)) ==
                      static_cast<uint32_t>(client_->info().storage_epoch);
  if (database.empty() || is_own || record.size() == 0) {
    co_return Errno();
  }
  KVFS_CO_ASSIGN_OR_RETURN(const Bytes path, co_await ReadPath(file));
  if (path.empty()) {
    co_return Errno();
  }
  KVFS_CO_ASSIGN_OR_RETURN(const bool is_here, co_await IsInThisMount(path));
  if (is_here) {
    co_return Errno();
  }
  KVFS_CO_ASSIGN_OR_RETURN(const auto mountpoint, co_await FindMountPoint(path));
  // A path outside the filesystem makes sense only on the writer's machine.
  if (!mountpoint.has_value() &&
      record.writer() == options_->files.machine.substr(0, kMaxWriterBytes)) {
    co_return Errno();
  }
  if (options_->locks.warn && last_refused_.exchange(file->ref.ino) != file->ref.ino) {
    options_->locks.warn(
        "refused to open the SQLite database " + database +
        ": its unfinished transaction depends on " + path +
        ", which is not in this mount; query the database once on the machine " + record.writer() +
        (mountpoint.has_value() ? ", or wherever the filesystem is mounted at " + *mountpoint
                                : ""));
  }
  co_return Errno(EBUSY);
}

}  // namespace kvfs::fs
