#include "fs/vfs/admin/tree_copies.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "fs/meta/model/keys.h"
#include "fs/meta/model/posix.h"
#include "fs/meta/namespace/paths.h"
#include "fs/vfs/tree/quotas.h"
#include "fs/vfs/tree/trash_hour.h"
#include "fs/vfs/tree/tree_sum.h"

namespace kvfs::fs {
namespace {

constexpr uint64_t kNodeCacheBytes = 1u << 20;  // of the trees of large files

// Returns the directories with which kvfs keeps deleted files. Note programs have a .trash of their
// own, whose files belong in a snapshot like any others.
Task<FsResult<std::vector<Ino>>> TrashOfKvfs(Namespace* names, InodeRef trash) {
  constexpr uint32_t kEntriesAtOnce = 1000;
  std::vector<Ino> hours;
  bool has_other_entries = false;
  uint64_t cookie = 0;
  for (bool is_more = trash.ino == trash.home; is_more;) {
    KVFS_CO_ASSIGN_OR_RETURN(const auto page,
                             co_await names->ReadDirectory(trash, cookie, kEntriesAtOnce, false));
    for (const DirEntry& entry : page.entries) {
      if (entry.ref.ino == entry.ref.home && IsTrashHour(entry.name)) {
        hours.push_back(entry.ref.ino);
      } else {
        has_other_entries = true;
      }
    }
    cookie = page.next_cookie;
    is_more = page.more;
  }
  if (!has_other_entries) {
    hours.push_back(trash.ino);
  }
  co_return hours;
}

Geometry GeometryOf(client::Client* client) {
  Geometry geometry;
  geometry.chunk_bytes = client->info().chunk_bytes;
  return geometry;
}

CopyOutcome OutcomeOf(const CloneProgress& progress) {
  return {.directories = progress.directories,
          .files = progress.files,
          .bytes = progress.bytes,
          .part = progress.part};
}

// Fails with EINVAL for ordinary files that the owner has put into .snapshots. The top directory of
// an unfinished snapshot is not frozen yet, but everything in it is.
Task<Errno> CheckIsSnapshot(client::Client* client, Namespace* names, InodeRef top) {
  constexpr uint32_t kPageEntries = 256;
  const auto directory = co_await LoadInode(client, top);
  if (!directory.ok()) {
    co_return directory.error();
  }
  if (top.ino != top.home) {
    co_return Errno(EINVAL);
  }
  uint64_t cookie = 0;
  for (bool is_more = !directory->record.is_frozen(); is_more;) {
    const auto page = co_await names->ReadDirectory(top, cookie, kPageEntries, false);
    if (!page.ok()) {
      co_return page.error();
    }
    for (const DirEntry& entry : page->entries) {
      const auto inode = co_await LoadInode(client, entry.ref);
      if (!inode.ok() && inode.error() != Errno(ENOENT)) {
        co_return inode.error();
      }
      if (inode.ok() && !inode->record.is_frozen()) {
        co_return Errno(EINVAL);
      }
    }
    is_more = page->more;
    cookie = page->next_cookie;
  }
  co_return Errno();
}

}  // namespace

TreeCopies::TreeCopies(client::Client* client, env::Env env, Vfs* vfs, const VfsOptions& options)
    : client_(client),
      env_(env),
      vfs_(vfs),
      policy_(PolicyOf(options.is_shared, client)),
      chunks_(client, env, GeometryOf(client), kNodeCacheBytes),
      contents_(client, &chunks_),
      names_({.orphan_grace_micros = options.orphan_grace_micros,
              .policy = policy_,
              .may_remove_frozen = true},
             client, env, nullptr),
      copying_(env.scheduler) {}

CopyOutcome TreeCopies::Progress() {
  std::lock_guard lock(mutex_);
  return progress_ == nullptr ? CopyOutcome() : OutcomeOf(*progress_);
}

void TreeCopies::Cancel() {
  std::lock_guard lock(mutex_);
  if (progress_ != nullptr) {
    progress_->is_cancelled = true;
  }
}

Task<FsResult<CopyOutcome>> TreeCopies::Copy(InodeRef source, InodeRef directory, Bytes name,
                                             bool is_snapshot) {
  auto guard = co_await copying_.Lock();
  auto snapshots = co_await SnapshotsDirectory(false);
  if (!snapshots.ok() && snapshots.error() != Errno(ENOENT)) {
    co_return snapshots.error();
  }
  CloneOptions options;
  options.is_snapshot = is_snapshot;
  options.policy = policy_;
  if (snapshots.ok()) {
    options.left_out.push_back(snapshots->ino);
  }
  if (auto trash = co_await names_.Lookup(names_.Root(), Bytes(kTrashName)); trash.ok()) {
    KVFS_CO_ASSIGN_OR_RETURN(const std::vector<Ino> kept, co_await TrashOfKvfs(&names_, trash->ref));
    options.left_out.insert(options.left_out.end(), kept.begin(), kept.end());
  }
  const auto progress = std::make_shared<CloneProgress>();
  {
    std::lock_guard lock(mutex_);
    progress_ = progress;
  }
  bool is_torn = false;
  const Errno done = co_await vfs_->WhileStill(
      [&] { return CopyMoment(options, source, directory, &name, progress.get(), &is_torn); });
  {
    std::lock_guard lock(mutex_);
    progress_.reset();
  }
  co_await vfs_->ForgetName(directory.ino, name);
  if (!done.ok()) {
    co_return done;
  }
  CopyOutcome outcome = OutcomeOf(*progress);
  outcome.is_torn = is_torn;
  co_return outcome;
}

// This mount holds still, others need not: then what they have changed is looked for, and the copy
// made again.
Task<Errno> TreeCopies::CopyMoment(CloneOptions options, InodeRef source, InodeRef directory,
                                   const Bytes* name, CloneProgress* progress, bool* is_torn) {
  constexpr int kMaxAttempts = 3;
  for (int attempt = 1;; ++attempt) {
    FsResult<uint64_t> before = uint64_t{0};
    if (policy_.has_other_writers) {
      before = co_await SumTree(client_, source, options.left_out);
      if (!before.ok()) {
        co_return before.error();
      }
    }
    TreeCloner cloner(options, client_, env_, &contents_, progress);
    const Errno done = co_await cloner.Clone(source, directory, *name);
    if (done.ok() && !options.is_snapshot) {
      const uint64_t inodes = progress->files + progress->directories;
      vfs_->quotas()->Note(cloner.project(), cloner.charge(), static_cast<int64_t>(inodes));
    }
    if (!done.ok() || !policy_.has_other_writers) {
      co_return done;
    }
    const auto after = co_await SumTree(client_, source, options.left_out);
    *is_torn = !after.ok() || *after != *before;
    if (!*is_torn || attempt == kMaxAttempts || source.ino != source.home) {
      co_return Errno();
    }
    const Errno removed = co_await RemoveTree(&names_, directory, *name);
    if (!removed.ok()) {
      co_return removed;
    }
    progress->directories = progress->files = progress->bytes = 0;
    progress->part = 0;
  }
}

Task<FsResult<CopyOutcome>> TreeCopies::Clone(Bytes from, Bytes to) {
  auto source = co_await FindPath(&names_, std::move(from));
  if (!source.ok()) {
    co_return source.error();
  }
  const size_t slash = to.rfind('/');
  if (slash == Bytes::npos) {
    co_return Errno(EINVAL);
  }
  auto directory = co_await FindPath(&names_, to.substr(0, slash));
  if (!directory.ok()) {
    co_return directory.error();
  }
  if (directory->ino != directory->home) {
    co_return Errno(ENOTDIR);
  }
  auto copied = co_await Copy(*source, *directory, to.substr(slash + 1), false);
  co_return copied;
}

Task<FsResult<InodeRef>> TreeCopies::SnapshotsDirectory(bool make) {
  auto found = co_await names_.Lookup(names_.Root(), Bytes(kSnapshotsName));
  if (found.ok()) {
    if (!S_ISDIR(found->attr.mode)) {
      co_return Errno(ENOTDIR);
    }
    co_return found->ref;
  }
  if (found.error() != Errno(ENOENT) || !make) {
    co_return found.error();
  }
  auto root = co_await names_.GetAttr(names_.Root());
  if (!root.ok()) {
    co_return root.error();
  }
  // Only for its owner: what lies in a snapshot may have been hidden by a directory above it.
  const Credentials owner{.uid = root->uid, .gid = root->gid};
  auto made = co_await names_.MakeDirectory(names_.Root(), Bytes(kSnapshotsName), S_IRWXU, owner);
  if (!made.ok()) {
    co_return made.error();
  }
  co_await vfs_->ForgetName(names_.Root().ino, Bytes(kSnapshotsName));
  co_return made->ref;
}

Task<FsResult<CopyOutcome>> TreeCopies::TakeSnapshot(Bytes of, Bytes name) {
  auto source = co_await FindPath(&names_, std::move(of));
  if (!source.ok()) {
    co_return source.error();
  }
  if (source->ino != source->home) {
    co_return Errno(ENOTDIR);
  }
  auto directory = co_await SnapshotsDirectory(true);
  if (!directory.ok()) {
    co_return directory.error();
  }
  auto copied = co_await Copy(*source, *directory, std::move(name), true);
  co_return copied;
}

Task<FsResult<std::vector<SnapshotInfo>>> TreeCopies::ListSnapshots() {
  constexpr uint32_t kPageEntries = 256;
  std::vector<SnapshotInfo> found;
  auto directory = co_await SnapshotsDirectory(false);
  if (!directory.ok()) {
    if (directory.error() == Errno(ENOENT)) {
      co_return found;
    }
    co_return directory.error();
  }
  uint64_t cookie = 0;
  bool is_more = true;
  while (is_more) {
    auto page = co_await names_.ReadDirectory(*directory, cookie, kPageEntries, false);
    if (!page.ok()) {
      co_return page.error();
    }
    for (const DirEntry& entry : page->entries) {
      if (entry.ref.ino != entry.ref.home) {
        continue;
      }
      auto top = co_await LoadInode(client_, entry.ref);
      if (!top.ok()) {
        continue;  // removed meanwhile
      }
      SnapshotInfo info;
      info.name = entry.name;
      info.taken = GetTime(top->record.btime());
      info.is_whole = top->record.is_frozen();
      const Ino of = top->record.snapshot_of();
      if (of != 0) {
        auto path = co_await PathOfDirectory(client_, of);
        if (!path.ok()) {
          co_return path.error();
        }
        info.of = path->empty() ? "/" : path->front() == '?' ? "" : *path;
      }
      found.push_back(std::move(info));
    }
    is_more = page->more;
    cookie = page->next_cookie;
  }
  std::sort(found.begin(), found.end(), [](const SnapshotInfo& a, const SnapshotInfo& b) {
    return std::tie(a.taken, a.name) < std::tie(b.taken, b.name);
  });
  co_return found;
}

Task<Errno> TreeCopies::RemoveSnapshot(Bytes name) {
  auto guard = co_await copying_.Lock();  // one that is being made is none to be removed
  auto directory = co_await SnapshotsDirectory(false);
  if (!directory.ok()) {
    co_return directory.error();
  }
  const auto found = co_await names_.Lookup(*directory, name);
  if (!found.ok()) {
    co_return found.error();
  }
  const Errno is_snapshot = co_await CheckIsSnapshot(client_, &names_, found->ref);
  if (!is_snapshot.ok()) {
    co_return is_snapshot;
  }
  const Errno removed = co_await RemoveTree(&names_, *directory, name);
  co_await vfs_->ForgetName(directory->ino, name);
  co_return removed;
}

}  // namespace kvfs::fs
