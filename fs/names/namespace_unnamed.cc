// Namespace: files that begin without a name. They are stored as ordinary orphans.

#include "fs/model/keys.h"
#include "fs/model/names.h"
#include "fs/model/posix.h"
#include "fs/names/namespace.h"

namespace kvfs::fs {
namespace {

// Other mounts reclaim an orphan that is due, and a mount that is offline or suspended cannot renew
// it. A file that may still get a name must outlast such an absence.
constexpr int64_t kLinkableGraceMicros = int64_t{7} * 86'400 * 1'000'000;

int64_t WallMillisAfter(env::Clock* clock, int64_t micros) {
  return clock->WallNanos() / 1'000'000 + micros / 1000;
}

}  // namespace

Task<FsResult<Attr>> Namespace::MakeUnnamed(InodeRef ref, uint32_t mode, Credentials who,
                                            bool is_linkable) {
  const int64_t due_millis = WallMillisAfter(
      env_.clock, is_linkable && options_.policy.has_other_writers ? kLinkableGraceMicros
                                                                   : options_.orphan_grace_micros);
  auto made = co_await RetryOnConflict([&] { return TryMakeUnnamed(ref, mode, who, due_millis); });
  co_return made;
}

Task<FsResult<Attr>> Namespace::TryMakeUnnamed(InodeRef ref, uint32_t mode, Credentials who,
                                               int64_t due_millis) {
  const InodeRef dir{.ino = ref.home, .home = ref.home};
  const auto parent = co_await Load(dir, Freshness::kRecent);
  if (!parent.ok()) {
    co_return parent.error();
  }
  if (parent->record.is_frozen()) {
    co_return Errno(EROFS);
  }
  const Moment moment = Now();
  LoadedInode file{.ref = ref, .record = {}, .version = {}};
  FillNewRecord(ref, S_IFREG | (mode & ~uint32_t{S_IFMT}), moment.now, moment.set_at, &file.record);
  file.record.set_nlink(0);
  file.record.set_orphan_due_millis(due_millis);
  file.record.set_project(parent->record.project());
  file.record.set_realm(parent->record.realm());

  ChangeSet changes;
  changes.AssertPresent(dir.ino, keys::Alive(), ENOENT);
  if (options_.policy.has_restricted_subtrees) {
    changes.AssertRealm(dir.ino, file.record.realm());
  }
  const Errno inherited = co_await Inherit(&*parent, who, &file, &changes);
  if (!inherited.ok()) {
    co_return inherited;
  }
  changes.Update(file);
  changes.PutWork(ref.home, OrphanWork(file.record));
  const Errno done = co_await changes.Commit(client_);
  if (!done.ok()) {
    co_return done;
  }
  co_return AttrOf(file.record);
}

Task<Errno> Namespace::AbandonUnnamed(InodeRef ref) {
  if (!options_.policy.has_other_writers) {
    co_return Errno();
  }
  const Errno done = co_await RetryOnConflict([&] { return TryAbandonUnnamed(ref); });
  co_return done == Errno(ENOENT) ? Errno() : done;
}

Task<Errno> Namespace::TryAbandonUnnamed(InodeRef ref) {
  auto file = co_await Load(ref);
  if (!file.ok()) {
    co_return file.error();
  }
  if (file->record.nlink() != 0) {
    co_return Errno();  // a link that timed out has taken effect
  }
  const int64_t due_millis = WallMillisAfter(env_.clock, options_.orphan_grace_micros);
  if (file->record.orphan_due_millis() <= due_millis) {
    co_return Errno();
  }
  ChangeSet changes;
  changes.AllowReserve();
  changes.EraseWork(ref.home, OrphanWork(file->record));
  file->record.set_orphan_due_millis(due_millis);
  changes.PutWork(ref.home, OrphanWork(file->record));
  changes.Update(*file);
  const Errno done = co_await changes.Commit(client_);
  co_return done;
}

}  // namespace kvfs::fs
