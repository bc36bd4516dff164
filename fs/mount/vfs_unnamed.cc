// VfsImpl: files that begin without a name (O_TMPFILE).

#include <algorithm>
#include <utility>

#include "fs/model/posix.h"
#include "fs/mount/vfs_impl.h"

namespace kvfs::fs {
namespace {

constexpr env::JobKind kUnnamedJob{"unnamed-files", "release closed files that have no name"};

}  // namespace

Task<FsResult<CreateReply>> VfsImpl::CreateUnnamed(Ino parent, uint32_t mode, int flags,
                                                   Credentials who) {
  const auto dir = Ref(parent);
  if (!dir.ok()) {
    co_return dir.error();
  }
  const auto ino = co_await namespace_.AllocateInode();
  if (!ino.ok()) {
    co_return ino.error();
  }
  // The inode is held before it exists, because its record may be due for reclaiming at once.
  const InodeRef ref{.ino = *ino, .home = dir->ino};
  if (!inodes_.Remember(ref)) {
    co_return Errno(EIO);
  }
  open_set_.AddOrphan(ref.ino);
  const bool is_linkable = (flags & O_EXCL) == 0;
  if (is_linkable) {
    linkable_.Add(ref);
  }
  const ReadMark mark = BeginRead();
  auto attr = co_await namespace_.MakeUnnamed(ref, mode, who, is_linkable);
  if (!attr.ok()) {
    Forget(ref.ino, 1);
    co_return attr.error();
  }
  const OpenIntent intent{.flags = flags & ~O_TRUNC, .freshness = Freshness::kRecent};
  const auto open = co_await OpenRef(ref, intent);
  if (!open.ok()) {
    Forget(ref.ino, 1);
    co_return open.error();
  }
  OverlayBuffered(&*attr, mark);
  co_return CreateReply{.attr = *attr, .open = *open};
}

Task<FsResult<NodeReply>> VfsImpl::LinkUnnamed(InodeRef ref, InodeRef dir, Bytes name) {
  // Neither another mount nor a crash may show the name without the bytes written so far.
  const Errno committed = co_await files_->Publish(ref);
  if (!committed.ok()) {
    co_return committed;
  }
  const ReadMark mark = BeginRead();
  const auto node = co_await namespace_.Link(ref, dir, name, /*may_be_unnamed=*/true);
  if (!node.ok()) {
    co_return node.error();
  }
  linkable_.Remove(ref.ino);
  open_set_.RemoveOrphan(ref.ino);
  co_return TellMade({dir.ino, std::move(name)}, *node, mark);
}

Task<void> VfsImpl::AbandonUnnamed(bool is_stopping) {
  constexpr size_t kAtOnce = 32;  // concurrent updates in one directory share a transaction
  std::vector<InodeRef> files = linkable_.All();
  std::erase_if(files, [&](InodeRef ref) { return !is_stopping && open_set_.IsKnown(ref.ino); });
  Errno failure;
  for (size_t first = 0; first < files.size() && failure != ETIMEDOUT; first += kAtOnce) {
    std::vector<Task<Errno>> updates;
    for (size_t i = first; i < std::min(first + kAtOnce, files.size()); ++i) {
      updates.push_back(namespace_.AbandonUnnamed(files[i]));
    }
    for (size_t i = 0; i < updates.size(); ++i) {
      Task<Errno>& update = updates[i];
      const Errno done = co_await update;
      if (done.ok()) {
        linkable_.Remove(files[first + i].ino);
      } else {
        failure = done;
      }
    }
  }
  if (!files.empty()) {
    env::Job(options_.jobs, kUnnamedJob)
        .Report(ToJobStatus(failure), options_.work_interval_micros);
  }
}

}  // namespace kvfs::fs
