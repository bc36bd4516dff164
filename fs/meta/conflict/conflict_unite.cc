// ConflictResolver: two directories of one name become one.

#include "fs/meta/conflict/conflict_resolver.h"
#include "fs/meta/model/item_pages.h"
#include "fs/meta/model/keys.h"
#include "fs/meta/model/look_again.h"

namespace kvfs::fs {
namespace {

// Returns true if a directory without a record was removed, and false if its key may yet be merged.
Task<bool> IsRemoved(client::Client* client, Ino directory) {
  const Bytes pk = keys::DirectoryPk(directory);
  const auto grave = co_await client->Get({pk, keys::Grave()});
  if (grave.ok() && grave->has_value()) {
    co_return true;
  }
  const auto is_whole = co_await client->IsWhole(pk);
  if (!is_whole.ok() || !*is_whole) {
    co_return false;
  }
  const auto self = co_await client->Get({pk, keys::Self()});
  co_return self.ok() && !self->has_value();
}

}  // namespace

// By ordinary renames, then rmdir: after a crash the one is emptier and the other fuller, both have
// names, and the line of the work index has it go on.
Task<Errno> ConflictResolver::Unite(Ino from, Ino to, int depth) {
  constexpr uint32_t kPageItems = 256;
  constexpr int kDeepest = 200;
  const Bytes pk = keys::DirectoryPk(from);
  if (depth > kDeepest || from == to) {
    co_return 0;
  }
  const auto go_on_later = [&]() -> Task<Errno> {
    ChangeSet changes;
    PutUniteWork(from, to, kLookAgainMillis[0], &changes);
    co_return co_await changes.Commit(client_);
  };
  const InodeRef to_ref{.ino = to, .home = to};
  auto target = co_await LoadInode(client_, to_ref);
  auto source = co_await LoadInode(client_, {.ino = from, .home = from});
  for (const auto* side : {&target, &source}) {
    if (side->ok()) {
      continue;
    }
    if (side->error() != Errno(ENOENT)) {
      co_return side->error();
    }
    const bool is_removed = co_await IsRemoved(client_, side == &target ? to : from);
    if (is_removed) {
      co_return 0;
    }
    co_return co_await go_on_later();
  }
  ItemPages pages(client_, pk, keys::DentryPrefix(), keys::DentryEnd(), kPageItems);
  while (pages.HasMore()) {
    auto entries = co_await pages.Next();
    if (!entries.ok()) {
      co_return entries.error();
    }
    for (const client::Item& entry : *entries) {
      auto moved = co_await UniteEntry(from, to, &entry, depth);
      if (!moved.ok()) {
        co_return moved.error();
      }
    }
  }
  const pb::Link place = source->record.sole_link();
  const InodeRef parent{.ino = place.parent(), .home = place.parent()};
  auto named = co_await names_.Lookup(parent, place.name());
  if (!named.ok() || named->ref.ino != from) {  // the record's new name has yet to be merged
    co_return co_await go_on_later();
  }
  auto removed = co_await names_.RemoveDirectory(parent, place.name());
  if (!removed.ok() && (removed.error() == Errno(ENOTEMPTY) || removed.error() == Errno(ENOENT))) {
    co_return co_await go_on_later();  // somebody still writes into it, or has moved it
  }
  co_return removed.ok() ? Errno() : removed.error();
}

void ConflictResolver::PutUniteWork(Ino from, Ino to, int64_t after_millis, ChangeSet* changes) {
  const client::WorkKey line{.due_millis = NowMillis() + after_millis,
                             .kind = static_cast<uint8_t>(keys::WorkKind::kUnite),
                             .id = keys::UniteId(from, to)};
  changes->PutWork(to, line);
}

Task<Errno> ConflictResolver::TryMarkLoser(Ino from, Ino to) {
  auto self = co_await LoadResolved(client_, this, {.ino = from, .home = from}, Freshness::kNow);
  if (!self.ok()) {
    co_return self.error() == Errno(ENOENT) ? Errno() : self.error();
  }
  self->record.mutable_conflict()->set_ino(to);
  ChangeSet changes;
  changes.Update(*self);
  co_return co_await changes.Commit(client_);
}

// False: it went by itself.
Task<FsResult<bool>> ConflictResolver::UniteEntry(Ino from, Ino to, const client::Item* entry,
                                                  int depth) {
  if (entry->siblings.size() > 1) {
    const Errno resolved = co_await ResolveEntry(from, entry->ck);
    if (!resolved.ok()) {
      co_return resolved;
    }
  }
  const auto parts = keys::ParseDentry(entry->ck);
  auto dentry = DecodeDentry(entry->value());
  if (!parts || !dentry.ok()) {
    co_return Errno(EIO);
  }
  const Bytes name(parts->name);
  const InodeRef from_ref{.ino = from, .home = from};
  const InodeRef to_ref{.ino = to, .home = to};
  auto there = co_await Get(to, entry->ck);
  if (!there.ok()) {
    co_return there.error();
  }
  Bytes new_name = name;
  Ino unite_with = 0;
  const VersionStamp stamp{.time = entry->siblings.front().time,
                           .dot = entry->siblings.front().dot};
  if (there->has_value()) {
    auto other = DecodeDentry((*there)->value());
    if (!other.ok()) {
      co_return ToErrno(other.error());
    }
    const bool is_directory = dentry->ino() == dentry->home();
    const bool other_is_directory = other->ino() == other->home();
    for (const pb::Dentry* rival : {&*dentry, &*other}) {  // records with siblings are never equal
      const InodeRef ref{.ino = rival->ino(), .home = rival->home()};
      const auto inode = co_await LoadResolved(client_, this, ref, Freshness::kNow);
      if (!inode.ok() && inode.error() != Errno(ENOENT)) {
        co_return inode.error();
      }
    }
    const auto is_dropped = co_await RetryOnConflict([&] { return TryDropEntry(from, to, name); });
    if (!is_dropped.ok() || *is_dropped) {
      co_return is_dropped;
    }
    FsResult<Bytes> free = Bytes();
    if (is_directory) {
      free = co_await FreeName(to, name, stamp, dentry->ino());
    } else {
      free = co_await RecordRival(to, name, from, name);
    }
    if (!free.ok()) {
      co_return free.error() == Errno(ENOENT) ? FsResult<bool>(false) : free.error();
    }
    if (is_directory && !other_is_directory) {
      // The directory keeps the name.
      auto moved = co_await names_.Rename(to_ref, name, to_ref, *free, RenameMode::kNoReplace);
      if (!moved.ok()) {
        co_return moved.error();
      }
    } else {
      new_name = *free;
      unite_with = is_directory ? other->ino() : 0;
    }
  }
  if (unite_with != 0) {
    // Once the directory has moved, the job of `from` no longer finds it if a later step fails.
    ChangeSet changes;
    PutUniteWork(dentry->ino(), unite_with, kLookAgainMillis[0], &changes);
    const Errno queued = co_await changes.Commit(client_);
    if (!queued.ok()) {
      co_return queued;
    }
  }
  auto moved = co_await names_.Rename(from_ref, name, to_ref, new_name, RenameMode::kNoReplace);
  if (!moved.ok()) {
    if (moved.error() == Errno(ENOENT)) {
      co_return false;
    }
    co_return moved.error();
  }
  if (unite_with != 0) {
    const Errno marked =
        co_await RetryOnConflict([&] { return TryMarkLoser(dentry->ino(), unite_with); });
    if (!marked.ok()) {
      co_return marked;
    }
    const Errno united = co_await Unite(dentry->ino(), unite_with, depth + 1);
    if (!united.ok()) {
      co_return united;
    }
  }
  co_return true;
}

}  // namespace kvfs::fs
