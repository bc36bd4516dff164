// VfsImpl: keeping the kernel's directory entries in step with what other mounts rename.
//
// The kernel computes getcwd from its cached entries. It detaches a directory when a lookup
// contradicts its entry, and attaches it again only when some process resolves the new path. The
// mount therefore resolves that path itself.

#include <utility>

#include "fs/meta/namespace/paths.h"
#include "fs/vfs/core/vfs_impl.h"
#include "kvcore/env/completion.h"

namespace kvfs::fs {
namespace {

// Beyond this many at once, a moved directory is followed when its old name is next looked up.
constexpr int kMaxEntryChecks = 256;
// How long after a lookup the kernel has certainly detached the directory.
constexpr int64_t kDetachMicros = 100'000;
// A lookup waits no longer than this, since its caller may hold a lock that the new path needs.
constexpr int64_t kMaxFollowMicros = 500'000;

}  // namespace

void VfsImpl::OnEntryChanged(const EntryName& entry) {
  const std::optional<Ino> directory = kernel_names_.DirectoryAt(entry);
  if (!directory || entry_checks_ >= kMaxEntryChecks) {
    ForgetNameSoon(entry.parent, entry.name);
    return;
  }
  ++entry_checks_;
  background_.Post(env::Priority::kForeground,
                   [this, entry, directory] { return CheckDirectoryEntry(entry, *directory); });
}

Task<void> VfsImpl::CheckDirectoryEntry(EntryName entry, Ino directory) {
  const InodeRef parent{.ino = entry.parent, .home = entry.parent};
  const auto node = co_await namespace_.Lookup(parent, entry.name, Freshness::kNow);
  if (!node.ok() || node->ref.ino != directory) {
    co_await FollowMove(directory);  // first, so that the directory is never detached
    ForgetNameSoon(entry.parent, entry.name);
  }
  --entry_checks_;
}

Task<void> VfsImpl::NoteLookup(EntryName entry, Ino found) {
  // The kernel repeats a lookup that contradicted its cache, after detaching the directory.
  if (const std::optional<Ino> detached = kernel_names_.TakeDetached(entry)) {
    const env::Completion<bool> followed(env_.scheduler);
    const auto timer = env_.scheduler->PostAfter(kMaxFollowMicros, env::Priority::kForeground,
                                                 [followed] { followed.Set(false); });
    background_.Post(env::Priority::kForeground, [this, detached, followed] {
      return FollowMove(*detached, [followed] { followed.Set(true); });
    });
    (void)co_await followed.Get();
    env_.scheduler->Cancel(timer);
  }
  const std::optional<Ino> cached = kernel_names_.DirectoryAt(entry);
  if (cached && *cached != found && HasKernel()) {
    kernel_names_.SetDetached(entry, *cached);
    background_.PostAfter(kDetachMicros, env::Priority::kForeground, [this, entry, cached] {
      (void)kernel_names_.TakeDetached(entry);
      return FollowMove(*cached);
    });
  }
  if (found == 0) {
    kernel_names_.Remove(entry);
  }
}

Task<void> VfsImpl::FollowMove(Ino directory, std::function<void()> done) {
  if (inodes_.Find(directory)) {
    // These reads also bring the client's cache of each directory on the path up to date.
    const auto path = co_await PathOfDirectory(client_, directory);
    if (path.ok() && path->starts_with('/')) {
      (void)(co_await LoadInode(client_, namespace_.Root())).ok();
      const env::Completion<bool> resolved(env_.scheduler);
      if (std::lock_guard lock(kernel_mutex_); kernel_ != nullptr) {
        kernel_->ResolvePath(*path, [resolved] { resolved.Set(true); });
      } else {
        resolved.Set(false);
      }
      (void)co_await resolved.Get();
    }
  }
  if (done) {
    done();
  }
}

}  // namespace kvfs::fs
