#include "fs/admin/tree_copies.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "fs/model/keys.h"
#include "fs/model/posix.h"
#include "fs/names/paths.h"
#include "fs/history/restore/history.h"
#include "fs/subtrees/quotas.h"
#include "fs/subtrees/trash_hour.h"
#include "fs/subtrees/tree_sum.h"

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

CopyOutcome OutcomeOf(const CloneProgress& progress) {
  return {.directories = progress.directories,
          .files = progress.files,
          .bytes = progress.bytes,
          .part = progress.part};
}

// Fails with EINVAL for ordinary files that the owner has put into .snapshots. The top directory of
// an unfinished snapshot is not frozen yet, but everything in it is.
Task<Errno> CheckIsSnapshot(client::Client* client, Namespace* names, InodeRef top, Bytes name) {
  constexpr uint32_t kPageEntries = 256;
  const auto directory = co_await LoadInode(client, top);
  if (!directory.ok()) {
    co_return directory.error();
  }
  if (top.ino != top.home) {
    co_return Errno(EINVAL);
  }
  bool has_sign = directory->record.is_frozen() || name.starts_with(kUnfinishedCopyPrefix);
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
      has_sign = true;
    }
    is_more = page->more;
    cookie = page->next_cookie;
  }
  co_return has_sign ? Errno() : Errno(EINVAL);
}

struct SnapshotEntries {
  std::vector<DirEntry> snapshots;
  std::vector<InodeRef> others;  // other programs use the name .snapshots too
};

Task<FsResult<SnapshotEntries>> ReadSnapshotEntries(client::Client* client, Namespace* names,
                                                    InodeRef directory) {
  constexpr uint32_t kPageEntries = 256;
  SnapshotEntries entries;
  uint64_t cookie = 0;
  for (bool is_more = true; is_more;) {
    KVFS_CO_ASSIGN_OR_RETURN(const auto page,
                             co_await names->ReadDirectory(directory, cookie, kPageEntries, false));
    for (const DirEntry& entry : page.entries) {
      const Errno checked = co_await CheckIsSnapshot(client, names, entry.ref, entry.name);
      if (checked.ok()) {
        entries.snapshots.push_back(entry);
      } else if (checked == Errno(EINVAL)) {
        entries.others.push_back(entry.ref);
      } else if (checked != Errno(ENOENT)) {  // which means that it was removed meanwhile
        co_return checked;
      }
    }
    is_more = page.more;
    cookie = page.next_cookie;
  }
  co_return entries;
}

// Returns whether a snapshot would show `source` to users that a directory above it keeps out.
Task<FsResult<bool>> WouldExpose(Namespace* names, InodeRef source, InodeRef snapshots) {
  KVFS_CO_ASSIGN_OR_RETURN(const auto place, co_await names->GetAttr(snapshots));
  const uint32_t admitted = place.mode & (S_IXGRP | S_IXOTH);
  while (admitted != 0 && source != names->Root()) {
    KVFS_CO_ASSIGN_OR_RETURN(const auto parent, co_await names->LookupParent(source));
    source = parent.ref;
    const bool is_other_group = (admitted & S_IXGRP) != 0 && parent.attr.gid != place.gid;
    const uint32_t needed = admitted | (is_other_group ? S_IXOTH : 0);
    if (source != names->Root() && (parent.attr.mode & needed) != needed) {
      co_return true;
    }
  }
  co_return false;
}

Task<FsResult<uint64_t>> SumTrees(client::Client* client, std::vector<InodeRef> tops,
                                  std::vector<Ino> left_out) {
  uint64_t total = 0;
  for (const InodeRef& top : tops) {
    const FsResult<uint64_t> sum = co_await SumTree(client, top, left_out);
    if (!sum.ok() && sum.error() != Errno(ENOENT)) {
      co_return sum.error();
    }
    total += sum.ok() ? *sum : 0;
  }
  co_return total;
}

}  // namespace

TreeCopies::TreeCopies(client::Client* client, env::Env env, Vfs* vfs, const VfsOptions& options)
    : client_(client),
      env_(env),
      vfs_(vfs),
      policy_(PolicyOf(options.is_shared, client)),
      chunks_(client, env, GeometryOf(client->info()), kNodeCacheBytes),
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

Task<Errno> TreeCopies::LeaveOut(InodeRef source, std::vector<Ino>* left_out, Watched* watched) {
  auto snapshots = co_await SnapshotsDirectory(false);
  if (!snapshots.ok() && snapshots.error() != Errno(ENOENT) &&
      snapshots.error() != Errno(ENOTDIR)) {
    co_return snapshots.error();
  }
  if (snapshots.ok() && source == names_.Root()) {
    KVFS_CO_ASSIGN_OR_RETURN(const SnapshotEntries entries,
                             co_await ReadSnapshotEntries(client_, &names_, *snapshots));
    if (entries.others.empty()) {
      left_out->push_back(snapshots->ino);
    }
    for (const DirEntry& entry : entries.snapshots) {
      left_out->push_back(entry.ref.ino);
    }
    // The new snapshot changes the directory itself.
    watched->left_out.push_back(snapshots->ino);
    watched->tops.insert(watched->tops.end(), entries.others.begin(), entries.others.end());
  }
  if (auto trash = co_await names_.Lookup(names_.Root(), Bytes(kTrashName)); trash.ok()) {
    KVFS_CO_ASSIGN_OR_RETURN(const std::vector<Ino> kept,
                             co_await TrashOfKvfs(&names_, trash->ref));
    left_out->insert(left_out->end(), kept.begin(), kept.end());
    watched->left_out.insert(watched->left_out.end(), kept.begin(), kept.end());
  }
  co_return Errno();
}

Task<FsResult<TreeCopies::Moment>> TreeCopies::TakeMoment(Bytes of) {
  auto guard = co_await copying_.Lock();
  KVFS_CO_ASSIGN_OR_RETURN(const InodeRef source, co_await FindPath(&names_, std::move(of)));
  if (source.ino != source.home) {
    co_return Errno(ENOTDIR);
  }
  Moment moment;
  const std::function<Task<Errno>()> hold = [&]() -> Task<Errno> {
    KVFS_CO_ASSIGN_OR_RETURN(moment.tag, co_await vfs_->history()->HoldPresent());
    co_return Errno();
  };
  if (!policy_.uses_remote_store) {
    const auto while_still = [&] { return vfs_->WhileStill(hold); };
    KVFS_CO_ASSIGN_OR_RETURN(moment.stand_ins, co_await WithStandIns(client_, vfs_, while_still));
  }
  Watched watched;
  const Errno found = co_await LeaveOut(source, &moment.left_out, &watched);
  KVFS_CO_RETURN_IF_ERROR(found);
  co_return moment;
}

Task<FsResult<CopyOutcome>> TreeCopies::Copy(InodeRef source, InodeRef directory, Bytes name,
                                             bool is_snapshot) {
  auto guard = co_await copying_.Lock();
  CloneOptions options;
  options.is_snapshot = is_snapshot;
  options.policy = policy_;
  Watched watched{.tops = {source}, .left_out = {}};
  const Errno found = co_await LeaveOut(source, &options.left_out, &watched);
  KVFS_CO_RETURN_IF_ERROR(found);
  if (is_snapshot) {
    KVFS_CO_ASSIGN_OR_RETURN(options.closes_top, co_await WouldExpose(&names_, source, directory));
  }
  const auto progress = std::make_shared<CloneProgress>();
  {
    std::lock_guard lock(mutex_);
    progress_ = progress;
  }
  bool is_torn = false;
  const Errno done = co_await vfs_->WhileStill(
      [&] { return CopyMoment(options, &watched, directory, &name, progress.get(), &is_torn); });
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
Task<Errno> TreeCopies::CopyMoment(CloneOptions options, const Watched* watched, InodeRef directory,
                                   const Bytes* name, CloneProgress* progress, bool* is_torn) {
  constexpr int kMaxAttempts = 3;
  const InodeRef source = watched->tops.front();
  for (int attempt = 1;; ++attempt) {
    FsResult<uint64_t> before = uint64_t{0};
    if (policy_.has_other_writers) {
      before = co_await SumTrees(client_, watched->tops, watched->left_out);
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
    const auto after = co_await SumTrees(client_, watched->tops, watched->left_out);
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
  std::vector<SnapshotInfo> found;
  auto directory = co_await SnapshotsDirectory(false);
  if (!directory.ok()) {
    if (directory.error() == Errno(ENOENT) || directory.error() == Errno(ENOTDIR)) {
      co_return found;
    }
    co_return directory.error();
  }
  KVFS_CO_ASSIGN_OR_RETURN(const SnapshotEntries entries,
                           co_await ReadSnapshotEntries(client_, &names_, *directory));
  for (const DirEntry& entry : entries.snapshots) {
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
  const Errno is_snapshot = co_await CheckIsSnapshot(client_, &names_, found->ref, name);
  if (!is_snapshot.ok()) {
    co_return is_snapshot;
  }
  const Errno removed = co_await RemoveTree(&names_, *directory, name);
  co_await vfs_->ForgetName(directory->ino, name);
  co_return removed;
}

}  // namespace kvfs::fs
