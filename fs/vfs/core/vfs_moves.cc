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

// Beyond this many at once, entries wait for the check of their whole parent.
constexpr int kMaxEntryChecks = 256;
// How long after a lookup the kernel has certainly detached the directory.
constexpr int64_t kDetachMicros = 100'000;
// A lookup waits no longer than this, since its caller may hold a lock that the new path needs.
constexpr int64_t kMaxFollowMicros = 500'000;

}  // namespace

void VfsImpl::OnEntryChanged(const EntryName& entry) {
  const std::optional<Ino> directory = kernel_names_.DirectoryAt(entry);
  if (!directory) {
    ForgetNameSoon(entry.parent, entry.name);
    return;
  }
  if (entry_checks_ >= kMaxEntryChecks) {
    CheckSubdirectoriesSoon({entry.parent});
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

void VfsImpl::CheckSubdirectoriesSoon(const std::vector<Ino>& parents) {
  const std::lock_guard lock(follow_mutex_);
  unchecked_parents_.insert(parents.begin(), parents.end());
  if (!parents.empty() && !std::exchange(is_checking_parents_, true)) {
    background_.Post(env::Priority::kForeground, [this] { return CheckQueuedParents(); });
  }
}

Task<void> VfsImpl::CheckQueuedParents() {
  while (true) {
    Ino parent = 0;
    {
      const std::lock_guard lock(follow_mutex_);
      if (unchecked_parents_.empty()) {
        is_checking_parents_ = false;
        co_return;
      }
      parent = unchecked_parents_.extract(unchecked_parents_.begin()).value();
    }
    co_await CheckSubdirectories(parent);
  }
}

// Reads only the entries: a lookup would also read, and so subscribe to, each subdirectory.
Task<void> VfsImpl::CheckSubdirectories(Ino parent) {
  const std::map<Bytes, Ino> cached = kernel_names_.SubdirectoriesOf(parent);
  for (auto next = cached.begin(); next != cached.end() && HasKernel(); ++next) {
    const auto& [name, directory] = *next;
    std::vector<client::ItemKey> wanted;
    wanted.emplace_back(keys::DirectoryPk(parent),
                        keys::Dentry(keys::NameHash(client_->info().name_hash_key, name), name));
    const auto items = co_await client_->GetRecent(std::move(wanted));
    if (!items.ok()) {
      co_return;  // everything counts as changed when the nodes answer again
    }
    const std::optional<client::Item>& item = items->front();
    const auto entry = DecodeDentry(item.has_value() ? item->value() : Bytes());
    if (!entry.ok() || entry->ino() != directory) {
      co_await FollowMove(directory);
      ForgetNameSoon(parent, name);
    }
  }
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
