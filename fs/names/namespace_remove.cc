// Namespace: operations that take a name away.

#include <utility>

#include "fs/model/keys.h"
#include "fs/model/names.h"
#include "fs/model/posix.h"
#include "fs/names/database_family.h"
#include "fs/names/namespace.h"

namespace kvfs::fs {
namespace {

int64_t DueMillis(TimeSpec now, int64_t after_micros) {
  constexpr int64_t kMicrosPerMilli = 1000;
  constexpr int64_t kMillisPerSecond = 1000;
  constexpr int64_t kNanosPerMilli = 1'000'000;
  return now.seconds * kMillisPerSecond + now.nanos / kNanosPerMilli +
         after_micros / kMicrosPerMilli;
}

}  // namespace

Task<FsResult<Removed>> Namespace::Unlink(InodeRef dir, Bytes name, ExpectedInode expected) {
  if (const Errno bad = CheckName(name); !bad.ok()) {
    co_return bad;
  }
  auto removed = co_await RecentThenNow(
      [&](Freshness freshness) { return TryUnlink(dir, name, expected, freshness); },
      Freshness::kAnyAge);
  co_return removed;
}

Task<FsResult<Namespace::Removal>> Namespace::BeginRemoval(InodeRef dir, Bytes name,
                                                           ExpectedInode expected,
                                                           bool is_directory, Freshness freshness,
                                                           ChangeSet earlier) {
  auto entry = co_await FindEntry(dir, name, freshness);
  if (!entry.ok()) {
    co_return entry.error();
  }
  if (expected && *expected != entry->ref().ino) {
    co_return Errno(ESTALE);
  }
  if (entry->is_directory() != is_directory) {
    co_return Errno(is_directory ? ENOTDIR : EISDIR);
  }
  if (entry->in_conflict) {
    co_return co_await hidden_.SetAside(dir, name, kUnresolved);
  }
  auto inode = co_await LoadNamed(dir, entry->ref(), freshness);
  if (!inode.ok()) {
    co_return inode.error() == Errno(ENOENT) ? kRetry : inode.error();
  }
  Removal removal;
  removal.entry = std::move(*entry);
  removal.inode = std::move(*inode);
  removal.moment = Now();
  removal.changes = std::move(earlier);
  removal.changes.AllowReserve();
  if (options_.may_remove_frozen) {
    removal.changes.AllowFrozen();
  }
  removal.changes.AssertVersion(dir.ino, removal.entry.ck, removal.entry.version);
  removal.changes.Erase(dir.ino, removal.entry.ck);
  removal.changes.TouchDirectory(dir.ino, removal.moment.now, removal.moment.set_at);
  co_return removal;
}

Task<FsResult<Removed>> Namespace::TryUnlink(InodeRef dir, Bytes name, ExpectedInode expected,
                                             Freshness freshness) {
  auto removal = co_await BeginRemoval(dir, name, expected, false, freshness);
  if (!removal.ok()) {
    co_return removal.error();
  }
  env::AsyncMutex::Guard guard;
  if (removal->inode.record.family().has_database()) {  // deleting a journal commits a transaction
    const Errno stamped =
        co_await StampFamily(&removal->inode.record, /*is_leaving=*/true, &removal->changes);
    KVFS_CO_RETURN_IF_ERROR(stamped);
  }
  const pb::Link link = removal->entry.LinkIn(dir, name);
  auto removed =
      co_await DropLink(&removal->inode, link, false, removal->moment, &guard, &removal->changes);
  if (!removed.ok()) {
    co_return removed.error();
  }
  const Errno done = co_await removal->changes.Commit(client_);
  if (!done.ok()) {
    co_return done;
  }
  NoteVacated(dir, name, removal->inode.record);
  co_return removed;
}

pb::Link Namespace::FoundEntry::LinkIn(InodeRef dir, ByteView name) const {
  pb::Link link;
  link.set_parent(dir.ino);
  link.set_name(Bytes(name));
  link.set_link_id(dentry.link_id());
  return link;
}

Task<Errno> Namespace::StampFamily(pb::Inode* file, bool is_leaving, ChangeSet* changes) {
  DatabaseFamily family(
      {.client = client_, .conflicts = conflicts_, .freshness = Freshness::kRecent});
  const Errno loaded = co_await family.Load(file, Bytes());
  if (loaded.ok() && family.database().has_value()) {
    pb::Inode unlinked = *file;
    unlinked.set_nlink(0);
    family.Stamp(is_leaving ? &unlinked : file, changes);
  }
  co_return loaded;
}

void Namespace::NoteVacated(InodeRef dir, ByteView name, const pb::Inode& file) {
  if (options_.policy.prepares_merges && S_ISREG(file.mode())) {
    vacated_.Add(dir.ino, name, file, WallTime(env_.clock).seconds);
  }
}

std::optional<pb::Inode> Namespace::Succeed(InodeRef dir, ByteView name, const pb::Inode* replaced,
                                            pb::Inode* file) {
  if (!options_.policy.prepares_merges || !S_ISREG(file->mode())) {
    return std::nullopt;
  }
  std::optional<pb::Inode> predecessor =
      replaced != nullptr ? *replaced : vacated_.Find(dir.ino, name, WallTime(env_.clock).seconds);
  if (!predecessor || !S_ISREG(predecessor->mode()) || predecessor->ino() == file->ino()) {
    return std::nullopt;
  }
  if (file->edition().is_refresh()) {
    file->mutable_edition()->clear_is_refresh();
    StandInFor(*predecessor, file);
    return std::nullopt;
  }
  fs::Succeed(static_cast<uint32_t>(client_->info().storage_epoch), *predecessor, file);
  // The file may be much older than this save, as in `mv report.bak report`. One that is being
  // created has no content yet, and git's index comes with its time.
  if (client_->derives_tree() && file->size() > 0 && file->edition().digest().empty()) {
    file->mutable_edition()->set_time(client_->Now());
  }
  return predecessor;
}

Task<int64_t> Namespace::Record(history::Entry::Cause cause, Ino dir, ByteView name,
                                const LoadedInode* inode, ChangeSet* changes) const {
  if (options_.history == nullptr || !options_.history->is_on()) {
    co_return 0;
  }
  const bool is_forced = options_.keeps_every_removal &&
                         (cause == history::Entry::DELETED || cause == history::Entry::REPLACED);
  const history::Recorder::Change change{cause, inode, is_forced, dir, name};
  co_return co_await options_.history->RecordName(change, changes);
}

Task<FsResult<Removed>> Namespace::DropLink(LoadedInode* file, pb::Link link, bool is_replaced,
                                            Moment moment, env::AsyncMutex::Guard* guard,
                                            ChangeSet* changes) {
  pb::Inode& record = file->record;
  if (record.nlink() == 0) {
    // An entry to an inode without links. Another mount may have removed it since it was read.
    co_return options_.policy.has_other_writers ? kRetry : Errno(EIO);
  }
  const auto cause = is_replaced ? history::Entry::REPLACED : history::Entry::DELETED;
  const int64_t retained_due = co_await Record(cause, link.parent(), link.name(), file, changes);
  record.set_nlink(record.nlink() - 1);
  if (record.nlink() > 0) {  // else it tells which change the deletion has seen (MergeInode)
    SetTime(record.mutable_ctime(), moment.now, moment.set_at);
  }
  if (record.has_sole_link()) {
    link.set_named_at(record.sole_link().named_at());
    record.clear_sole_link();
  } else {
    changes->Erase(file->ref.home, keys::Link(file->ref.ino, link.link_id()));
  }
  if (options_.policy.prepares_merges) {
    *record.mutable_last_link() = std::move(link);
  }

  Removed removed{.ref = file->ref, .attr = AttrOf(record)};
  if (record.nlink() > 0 || retained_due != 0) {
    record.set_orphan_due_millis(retained_due);
    changes->Update(*file);
    co_return removed;
  }
  bool is_wanted = options_.policy.has_other_writers;
  if (open_files_ != nullptr) {
    *guard = co_await open_files_->HoldOpens(file->ref.ino);
    if (options_.policy.commits_to_journal) {
      removed.removal = open_files_->BeginRemoval(file->ref.ino);
    }
    is_wanted = is_wanted || open_files_->IsOpen(file->ref.ino) ||
                (is_replaced && open_files_->IsKnown(file->ref.ino));
  }
  if (const auto references = ReferencesOf(*file); !is_wanted && references) {
    for (const client::ChunkDrop& reference : *references) {
      changes->Drop(reference);
    }
    changes->EraseRecord(*file);
    changes->Erase(file->ref.home, keys::Inline(file->ref.ino));
    const Errno erased = co_await EraseXattrs(file, changes);
    if (!erased.ok()) {
      co_return erased;
    }
    removed.is_gone = true;
    co_return removed;
  }
  record.set_orphan_due_millis(DueMillis(moment.now, options_.orphan_grace_micros));
  changes->Update(*file);
  changes->PutWork(file->ref.home, OrphanWork(record));
  co_return removed;
}

Task<FsResult<Removed>> Namespace::RemoveDirectory(InodeRef dir, Bytes name,
                                                   ExpectedInode expected) {
  if (name == ".") {
    co_return Errno(EINVAL);
  }
  if (name == "..") {
    co_return Errno(ENOTEMPTY);
  }
  if (const Errno bad = CheckName(name); !bad.ok()) {
    co_return bad;
  }
  auto removed = co_await RecentThenNow(
      [&](Freshness freshness) { return TryRemoveDirectory(dir, name, expected, freshness); });
  co_return removed;
}

Task<FsResult<Removed>> Namespace::TryRemoveDirectory(InodeRef dir, Bytes name,
                                                      ExpectedInode expected, Freshness freshness) {
  auto removal = co_await BeginRemoval(dir, std::move(name), expected, true, freshness);
  if (!removal.ok()) {
    co_return removal.error();
  }
  auto removed = co_await DropDirectory(&removal->inode, removal->moment, &removal->changes);
  if (!removed.ok()) {
    co_return removed.error();
  }
  const Errno counted = co_await CountSubdirectories(dir, -1, &removal->changes, freshness);
  if (!counted.ok()) {
    co_return counted;
  }
  const Errno done = co_await removal->changes.Commit(client_);
  if (!done.ok()) {
    co_return done;
  }
  co_return removed;
}

Task<Errno> Namespace::RemoveDirectories(InodeRef dir, std::set<Bytes> names) {
  ChangeSet changes;
  for (const Bytes& name : names) {
    auto begun = BeginRemoval(dir, name, {}, true, Freshness::kRecent, std::move(changes));
    KVFS_CO_ASSIGN_OR_RETURN(Removal removal, co_await begun);
    changes = std::move(removal.changes);
    KVFS_CO_ASSIGN_OR_RETURN(std::ignore,
                             co_await DropDirectory(&removal.inode, removal.moment, &changes));
  }
  const Errno counted = co_await CountSubdirectories(dir, -std::ssize(names), &changes);
  KVFS_CO_RETURN_IF_ERROR(counted);
  co_return co_await changes.Commit(client_);
}

Task<FsResult<Removed>> Namespace::DropDirectory(LoadedInode* directory, Moment moment,
                                                 ChangeSet* changes) {
  const Ino ino = directory->ref.ino;
  const pb::Link& place = directory->record.sole_link();
  (void)co_await Record(history::Entry::DELETED, place.parent(), place.name(), directory, changes);
  changes->AssertNoneWithPrefix(ino, keys::DentryPrefix(), ENOTEMPTY);
  if (!directory->record.is_frozen()) {
    changes->AssertPresent(ino, keys::Alive());
  }
  changes->EraseRecord(*directory);
  changes->Erase(ino, keys::Alive());
  changes->Erase(ino, keys::Times());
  if (directory->record.project() == ino) {
    changes->Erase(ino, keys::Quota());
  }
  if (options_.policy.prepares_merges) {  // its xattrs stay with the grave
    pb::Inode tombstone = directory->record;
    tombstone.set_orphan_due_millis(DueMillis(moment.now, options_.orphan_grace_micros));
    changes->Put(ino, keys::Grave(), EncodeInode(tombstone));
    changes->PutWork(
        ino, keys::Work(keys::WorkKind::kGrave, directory->ref, tombstone.orphan_due_millis()));
  } else {
    const Errno erased = co_await EraseXattrs(directory, changes);
    if (!erased.ok()) {
      co_return erased;
    }
  }
  SetTime(directory->record.mutable_ctime(), moment.now, moment.set_at);
  Removed removed{.ref = directory->ref, .attr = AttrOf(directory->record), .is_gone = true};
  removed.attr.nlink = 0;
  co_return removed;
}

Task<Errno> Namespace::EraseXattrs(const LoadedInode* inode, ChangeSet* changes) {
  if (inode->record.xattr_bits() == 0) {
    co_return 0;
  }
  auto names = co_await xattrs_.XattrNames(inode->ref.home, inode->ref.ino, {}, SIZE_MAX);
  if (!names.ok()) {
    co_return names.error();
  }
  for (const Bytes& name : *names) {
    changes->Erase(inode->ref.home, keys::Xattr(inode->ref.ino, name));
  }
  co_return 0;
}

Task<Errno> Namespace::CountSubdirectories(InodeRef dir, int64_t delta, ChangeSet* changes,
                                           Freshness freshness) {
  if (delta == 0) {
    co_return 0;
  }
  auto parent = co_await Load(dir, freshness);
  if (!parent.ok()) {
    co_return parent.error();
  }
  const int64_t count = static_cast<int64_t>(parent->record.subdirectories()) + delta;
  if (count < 0) {
    // Another mount may have removed the subdirectory since its entry was read.
    co_return freshness == Freshness::kRecent || options_.policy.has_other_writers ? kRetry
                                                                                   : Errno(EIO);
  }
  if (count + 2 > int64_t{kMaxLinks}) {
    co_return EMLINK;
  }
  parent->record.set_subdirectories(static_cast<uint64_t>(count));
  changes->Update(*parent);
  co_return 0;
}

}  // namespace kvfs::fs
