#include "fs/tree/cleanup_jobs.h"

#include <map>
#include <set>

#include "fs/model/change_set.h"
#include "fs/model/item_pages.h"
#include "fs/model/keys.h"
#include "fs/tree/ancestors.h"

namespace kvfs::fs::derive {
namespace {

constexpr size_t kCleanupsPerCommit = 128;
constexpr uint32_t kCleanupPageItems = 256;

// The conflicts that are open, by the inode from which their versions have come.
using NotesByOrigin = std::multimap<Ino, pb::ConflictNote>;

Task<FsResult<NotesByOrigin>> ReadOpenNotes(client::Client* client) {
  NotesByOrigin notes;
  const Bytes prefix = keys::ConflictNotePrefix();
  ItemPages pages(client, keys::ConflictsPk({}), prefix, keys::PrefixEnd(prefix),
                  kCleanupPageItems);
  while (pages.HasMore()) {
    KVFS_CO_ASSIGN_OR_RETURN(const std::vector<client::Item> items, co_await pages.Next());
    for (const client::Item& item : items) {
      if (pb::ConflictNote note; note.ParseFromString(item.value()) && note.versions_size() > 1) {
        notes.emplace(note.versions(0).ancestry().origin(), note);
      }
    }
  }
  co_return notes;
}

// Returns how many items it has erased.
Task<FsResult<size_t>> EraseAncestors(client::Client* client, InodeRef file,
                                      const NotesByOrigin* notes, ChangeSet* changes) {
  std::set<Bytes> needed;
  for (auto [note, end] = notes->equal_range(file.ino); note != end; ++note) {
    KVFS_CO_ASSIGN_OR_RETURN(const auto ancestor, co_await FindKeptAncestor(client, &note->second));
    needed.insert(ancestor.has_value() ? ancestor->key.ck : Bytes());
  }
  size_t erased = 0;
  const Bytes prefix = keys::AncestorPrefix(file.ino);
  ItemPages pages(client, keys::DirectoryPk(file.home), prefix, keys::PrefixEnd(prefix),
                  kCleanupPageItems);
  while (pages.HasMore() && erased < kCleanupPageItems) {
    KVFS_CO_ASSIGN_OR_RETURN(const std::vector<client::Item> items, co_await pages.Next());
    for (const client::Item& item : items) {
      if (!needed.contains(item.ck)) {
        changes->Erase(file.home, item.ck);
        ++erased;
      }
    }
  }
  co_return erased;
}

Task<Errno> EraseTombstone(client::Client* client, Ino directory, int64_t due_millis,
                           ChangeSet* changes) {
  client::ItemKey key(keys::DirectoryPk(directory), keys::Grave());
  const Result<std::optional<client::Item>> item = co_await client->Get(std::move(key));
  if (!item.ok() || !item->has_value()) {
    co_return ToErrno(item.status());
  }
  // A later removal has a job of its own.
  const Result<pb::Inode> tombstone = DecodeInode((*item)->value());
  if (!tombstone.ok() || tombstone->orphan_due_millis() <= due_millis) {
    changes->AssertVersion(directory, keys::Grave(), (*item)->version);
    changes->Erase(directory, keys::Grave());
  }
  co_return Errno();
}

// The mount reclaims a deleted file by opening it, which it cannot do without its bytes. Returns
// whether the file is of that kind. Each machine frees the chunks of a file that is forgotten.
Task<FsResult<bool>> EraseIfWithheld(client::Client* client, InodeRef file,
                                     const client::WorkKey* job, ChangeSet* changes) {
  client::ItemKey key(keys::DirectoryPk(file.home), keys::Inline(file.ino));
  const Result<std::optional<client::Item>> bytes = co_await client->Get(std::move(key));
  KVFS_CO_RETURN_IF_ERROR(ToErrno(bytes.status()));
  if (bytes->has_value()) {
    co_return false;
  }
  const FsResult<LoadedInode> orphan = co_await LoadInode(client, file);
  if (!orphan.ok() && orphan.error() != Errno(ENOENT)) {
    co_return orphan.error();
  }
  if (!orphan.ok() || orphan->record.nlink() > 0 || !HasInlineBytes(orphan->record) ||
      OrphanWork(orphan->record) != *job) {
    co_return false;
  }
  changes->EraseRecord(*orphan);
  co_return true;
}

}  // namespace

Task<FsResult<bool>> RunCleanupJobs(client::Client* client,
                                    const std::vector<client::WorkItem>* jobs) {
  std::optional<NotesByOrigin> notes;
  bool has_worked = false;
  for (auto job = jobs->begin(); job != jobs->end();) {
    ChangeSet changes;
    changes.AllowReserve();
    for (size_t count = 0; job != jobs->end() && count < kCleanupsPerCommit; ++job) {
      const auto kind = static_cast<keys::WorkKind>(job->key.kind);
      const std::optional<InodeRef> ref = keys::ParseWorkId(job->key.id);
      // Until the job's record is settled, a concurrent change may arrive that needs what it erases
      // (rule 8 of doc/design/local-first.md).
      if (job->visits != replication::Visits::kComplete || !ref.has_value()) {
        continue;
      }
      size_t erased = 1;
      if (kind == keys::WorkKind::kOrphan) {
        KVFS_CO_ASSIGN_OR_RETURN(const bool is_withheld,
                                 co_await EraseIfWithheld(client, *ref, &job->key, &changes));
        if (!is_withheld) {
          continue;
        }
      } else if (kind == keys::WorkKind::kGrave) {
        const Errno planned =
            co_await EraseTombstone(client, ref->home, job->key.due_millis, &changes);
        KVFS_CO_RETURN_IF_ERROR(planned);
      } else if (kind == keys::WorkKind::kAncestors) {
        if (!notes.has_value()) {
          KVFS_CO_ASSIGN_OR_RETURN(notes, co_await ReadOpenNotes(client));
        }
        KVFS_CO_ASSIGN_OR_RETURN(erased, co_await EraseAncestors(client, *ref, &*notes, &changes));
      } else {
        continue;
      }
      // After a full page there may be more, so the job stays.
      if (erased < kCleanupPageItems) {
        changes.EraseWork(ref->home, job->key);
      }
      count += std::max<size_t>(erased, 1);
    }
    if (!changes.empty()) {
      const Errno committed = co_await changes.Commit(client);
      if (!committed.ok() && committed != kRetry) {
        co_return committed;
      }
      has_worked = true;
    }
  }
  co_return has_worked;
}

}  // namespace kvfs::fs::derive
