// VfsImpl: what other mounts have changed.

#include <utility>

#include "fs/meta/namespace/paths.h"
#include "fs/vfs/core/foreign_changes.h"
#include "fs/vfs/core/vfs_impl.h"
#include "kvcore/env/completion.h"

namespace kvfs::fs {

void VfsImpl::SetKernelCache(KernelCache* kernel) {
  std::lock_guard lock(kernel_mutex_);
  kernel_ = kernel;
}

bool VfsImpl::HasKernel() {
  std::lock_guard lock(kernel_mutex_);
  return kernel_ != nullptr;
}

void VfsImpl::ForgetPages(Ino ino, std::function<void()> done) {
  {
    std::lock_guard lock(kernel_mutex_);
    if (kernel_ != nullptr) {
      kernel_->ForgetPages(inodes_.ToKernel(ino), std::move(done));
      return;
    }
  }
  if (done) {
    done();
  }
}

void VfsImpl::ForgetAttributes(Ino ino) {
  std::lock_guard lock(kernel_mutex_);
  if (kernel_ != nullptr && inodes_.Find(ino)) {
    kernel_->ForgetAttributes(inodes_.ToKernel(ino));
  }
}

bool VfsImpl::ForgetNameSoon(Ino directory, const Bytes& name) {
  std::lock_guard lock(kernel_mutex_);
  if (kernel_ == nullptr || !inodes_.Find(directory)) {
    return false;
  }
  kernel_->ForgetName(inodes_.ToKernel(directory), name);
  return true;
}

Task<void> VfsImpl::DropPages(Ino ino) {
  env::Completion<bool> dropped(env_.scheduler);
  ForgetPages(ino, [dropped] { dropped.Set(true); });
  (void)co_await dropped.Get();
}

Task<void> VfsImpl::ForgetName(Ino directory, Bytes name) {
  if (ForgetNameSoon(directory, name)) {
    co_await DropPages(directory);  // notifications about one inode are sent in order
  }
}

FileEvents::Parts VfsImpl::EventParts() {
  return {.client = client_,
          .env = env_,
          .tasks = &background_,
          .inodes = &inodes_,
          .kernel_names = &kernel_names_,
          .open_files = &open_set_,
          .get_attr = [this](Ino ino) { return GetAttr(ino); },
          .revalidate = [this](InodeRef ref) { return Revalidate(ref); },
          .on_entry_changed = [this](const EntryName& entry) { OnEntryChanged(entry); }};
}

void VfsImpl::OnChanges(const std::vector<client::Change>& changes) {
  const ForeignChanges meaning = Understand(changes);
  if (client_->local_replica() != nullptr) {
    hidden_.Note(meaning.records);
    on_demand_->OnChanges(changes);
  }
  if (options_.on_changes) {
    options_.on_changes(meaning);
  }
  const std::set<EntryName> echoed = events_.Note(changes);
  for (const auto& [directory, name] : meaning.names) {
    if (const EntryName entry{directory, name}; !echoed.contains(entry)) {
      OnEntryChanged(entry);
    }
  }
  if (meaning.history_setting) {
    background_.Post(env::Priority::kForeground, [this] { return history_.Reload(); });
  }
  for (const Ino ino : meaning.attributes) {
    ForgetAttributes(ino);
  }
  if (locks_ != nullptr) {
    for (const Ino ino : meaning.offline_locks) {
      locks_->BreakLease(ino);
    }
    for (const Ino ino : meaning.locks) {
      locks_->Changed(ino);
    }
    if (!meaning.homes.empty() || meaning.everything) {
      locks_->ChangedAny();
    }
  }
  for (const Ino ino : meaning.contents) {
    if (const auto ref = inodes_.Find(ino)) {
      FollowSoon(*ref);
    }
  }
  for (const Ino home : meaning.homes) {
    ForgetAttributes(home);  // of what is not open the kernel's time-outs must do
  }
  if (!meaning.homes.empty() || meaning.everything) {
    CheckSubdirectoriesSoon(meaning.everything
                                ? kernel_names_.Parents()
                                : std::vector(meaning.homes.begin(), meaning.homes.end()));
    for (const InodeRef& ref : files_->Remembered()) {
      if (meaning.everything || meaning.homes.contains(ref.home)) {
        FollowSoon(ref);
      }
    }
  }
}

void VfsImpl::FollowSoon(InodeRef ref) {
  std::lock_guard lock(follow_mutex_);
  if (following_.insert_or_assign(ref.ino, true).second) {
    background_.Post(env::Priority::kForeground, [this, ref] { return Follow(ref); });
  }
}

Task<void> VfsImpl::Follow(InodeRef ref) {
  while (true) {
    {
      std::lock_guard lock(follow_mutex_);
      if (!std::exchange(following_[ref.ino], false)) {
        following_.erase(ref.ino);
        co_return;
      }
    }
    // What is remembered here comes first, so that the kernel does not get it once more.
    const auto is_remembered = co_await files_->Refresh(ref);
    if (!is_remembered.ok() || !*is_remembered) {
      ForgetAttributes(ref.ino);
    }
    co_await UpdateKernel(ref);
  }
}

// The kernel discards attributes, and the end of file found by a read, if an invalidation overlaps
// the request. So a change is announced exactly once, by whoever sees it first: an open, a lock or
// the change notice.
Task<void> VfsImpl::UpdateKernel(InodeRef ref) {
  const FileManager::KernelUpdate update = [this, ref](Attr current, bool has_old_pages) {
    return Announce(ref, current, has_old_pages);
  };
  co_await files_->UpdateKernel(ref.ino, &update);
}

Task<void> VfsImpl::Announce(InodeRef ref, Attr current, bool has_old_pages) {
  const KernelAttributes::Staleness staleness = kernel_attributes_.TakeStaleness(current);
  if (has_old_pages) {
    co_await DropPages(ref.ino);  // first: a larger size would expose the zeros that end a page
  } else if (staleness.may_differ) {
    ForgetAttributes(ref.ino);
  }
  if ((!has_old_pages && !staleness.may_be_shorter) || current.size == 0 || !HasKernel()) {
    co_return;
  }
  const env::Completion<bool> grown(env_.scheduler);
  if (std::lock_guard lock(kernel_mutex_); kernel_ != nullptr) {
    kernel_->GrowFile(ref.ino, current.size, [grown](bool is_grown) { grown.Set(is_grown); });
  } else {
    grown.Set(false);
  }
  const bool is_grown = co_await grown.Get();
  if (!is_grown && HasKernel()) {
    co_await StatThroughKernel(ref);
  }
  if (files_->SizeOf(ref.ino) < current.size) {
    co_await DropPages(ref.ino);  // a truncation has overtaken the new size
  }
}

Task<void> VfsImpl::StatThroughKernel(InodeRef ref) {
  std::vector<EntryName> names = kernel_names_.NamesOf(ref.ino);
  // Another mount may have renamed the file. Its record does not list hard links.
  const auto file = co_await LoadInode(client_, ref, Freshness::kRecent);
  if (file.ok() && file->record.has_sole_link()) {
    names.assign(1, {file->record.sole_link().parent(), file->record.sole_link().name()});
  }
  for (const EntryName& entry : names) {
    const auto directory = co_await PathOfDirectory(client_, entry.parent);
    if (!directory.ok() || directory->starts_with('?')) {
      continue;  // the attributes are invalid, so read and fstat still find the size
    }
    if (kernel_names_.InodeAt(entry) != ref.ino) {
      co_await ForgetName(entry.parent, entry.name);
    }
    const env::Completion<bool> asked(env_.scheduler);
    if (std::lock_guard lock(kernel_mutex_); kernel_ != nullptr) {
      kernel_->StatFile(*directory + "/" + entry.name, [asked] { asked.Set(true); });
    } else {
      asked.Set(false);
    }
    (void)co_await asked.Get();
  }
}

Task<Errno> VfsImpl::Revalidate(InodeRef ref) {
  const auto refreshed = co_await files_->Refresh(ref);
  if (!refreshed.ok()) {
    co_return refreshed.error();
  }
  if (!*refreshed) {  // the kernel has a size even of a file that was only created here
    const Errno loaded = co_await files_->Load(ref, Freshness::kNow);
    if (!loaded.ok() && loaded != Errno(ESTALE)) {
      co_return loaded;
    }
  }
  co_await UpdateKernel(ref);
  co_return Errno();
}

}  // namespace kvfs::fs
