#include "fs/subtrees/tree_cloner.h"

#include <algorithm>

#include "fs/model/conflict.h"
#include "fs/model/item_pages.h"
#include "fs/model/keys.h"
#include "fs/model/names.h"
#include "fs/model/posix.h"
#include "fs/subtrees/unfinished_name.h"

namespace kvfs::fs {
namespace {

constexpr uint32_t kEntriesPerCommit = 128;
constexpr uint64_t kCommitBytes = 1u << 20;

}  // namespace

TreeCloner::TreeCloner(const CloneOptions& options, client::Client* client, env::Env env,
                       ContentKeeper* contents, CloneProgress* progress)
    : options_(options),
      client_(client),
      env_(env),
      inodes_({.policy = options.policy}, client, env, contents),
      progress_(progress),
      names_({.policy = options.policy, .may_remove_frozen = true}, client, env, nullptr) {}

bool TreeCloner::IsLeftOut(Ino directory) const {
  return directory == top_ || std::ranges::count(options_.left_out, directory) > 0;
}

void TreeCloner::Adopt(pb::Inode* copy) const {
  copy->set_is_frozen(options_.is_snapshot);
  copy->set_project(options_.is_snapshot ? 0 : project_);
  copy->set_realm(realm_);
  if (options_.is_snapshot) {
    copy->clear_consistency();  // what never changes needs no majority to be read
  }
}

Task<Errno> TreeCloner::Clone(InodeRef source, InodeRef directory, Bytes name) {
  if (const Errno bad = CheckName(name); !bad.ok()) {
    co_return bad;
  }
  auto there = co_await names_.Lookup(directory, name);
  if (there.ok() || there.error() != Errno(ENOENT)) {
    co_return there.ok() ? Errno(EEXIST) : there.error();
  }
  auto into = co_await LoadInode(client_, directory);
  if (!into.ok()) {
    co_return into.error();
  }
  if (into->record.is_frozen()) {
    co_return EROFS;
  }
  project_ = into->record.project();
  realm_ = into->record.realm();
  auto top = co_await LoadInode(client_, source);
  if (!top.ok()) {
    co_return top.error();
  }
  if (source.ino == source.home) {
    const Errno cloned = co_await CloneTree(std::move(*top), directory, std::move(name));
    co_return cloned;
  }
  const HiddenNames hidden(client_, env_.clock, options_.policy);
  const Errno freed = co_await hidden.SetAside(directory, name, /*refusal=*/Errno());
  KVFS_CO_RETURN_IF_ERROR(freed == kRetry ? Errno() : freed);
  const TimeSpec now = WallTime(env_.clock);
  ChangeSet changes;
  changes.AssertPresent(directory.ino, keys::Alive(), ENOENT);
  changes.AssertAbsent(directory.ino, inodes_.EntryKey(name), EEXIST);
  changes.TouchDirectory(directory.ino, now, client_->Now());
  uint64_t bytes = 0;
  const Errno cloned = co_await CloneFile(source, directory.ino, name, &changes, &bytes);
  if (!cloned.ok()) {
    co_return cloned;
  }
  changes.AllowFrozen();
  const Errno done = co_await changes.Commit(client_);
  KVFS_CO_RETURN_IF_ERROR(done);
  const Errno confirmed = co_await inodes_.ConfirmChunks();
  if (!confirmed.ok()) {
    (void)(co_await names_.Unlink(directory, name)).ok();  // the first error is the one to report
  }
  co_return confirmed;
}

Task<Errno> TreeCloner::CloneTree(LoadedInode source, InodeRef directory, Bytes name) {
  for (InodeRef above = directory; above != names_.Root();) {
    if (above == source.ref) {
      co_return EINVAL;
    }
    auto parent = co_await names_.LookupParent(above);
    if (!parent.ok()) {
      co_return parent.error();
    }
    above = parent->ref;
  }
  if (source.ref == names_.Root() && !options_.is_snapshot && !IsLeftOut(directory.ino)) {
    co_return EINVAL;
  }
  is_tree_ = true;
  if (options_.closes_top) {
    source.record.set_mode(source.record.mode() & ~uint32_t{S_IRWXG | S_IRWXO});
  }
  Bytes present_name = options_.is_name_temporary
                           ? name
                           : UnfinishedCopyStem(name) + std::to_string(env_.random->Next());
  auto made = co_await CloneDirectory(source, directory.ino, present_name, /*is_top=*/true);
  if (!made.ok()) {
    co_return made.error();
  }
  top_ = *made;
  to_fill_.push_back(
      {.from = source.ref.ino, .to = *made, .subdirectories = source.record.subdirectories()});
  Errno done = co_await Fill();
  if (done.ok() && present_name != name) {
    auto renamed =
        co_await names_.Rename(directory, present_name, directory, name, RenameMode::kNoReplace);
    done = renamed.ok() ? Errno() : renamed.error();
  }
  if (done.ok()) {
    present_name = name;
    done = co_await RetryOnConflict([&] { return Finish(&source, *made); });
  }
  if (!done.ok()) {
    // What this may leave has a name that says what it is.
    (void)co_await RemoveTree(&names_, directory, present_name);
  }
  co_return done;
}

// Until now the topmost directory had to take names, and has got one.
Task<Errno> TreeCloner::Finish(const LoadedInode* source, Ino copy) {
  auto self = co_await LoadInode(client_, {.ino = copy, .home = copy});
  if (!self.ok()) {
    co_return self.error();
  }
  ChangeSet changes;
  *self->record.mutable_mtime() = source->record.mtime();
  *self->record.mutable_ctime() = source->record.ctime();
  if (options_.is_snapshot) {
    self->record.set_is_frozen(true);
    self->record.set_snapshot_of(source->ref.ino);
    changes.AllowFrozen();
    changes.Erase(copy, keys::Alive());
  }
  changes.Update(*self);
  const Errno done = co_await changes.Commit(client_);
  co_return done;
}

Task<Errno> TreeCloner::Fill() {
  while (!to_fill_.empty()) {
    const Pair directory = to_fill_.back();
    to_fill_.pop_back();
    ++progress_->directories;
    uint64_t subdirectories = 0;
    ItemPages pages(client_, keys::DirectoryPk(directory.from), keys::DentryPrefix(),
                    keys::DentryEnd(), kEntriesPerCommit);
    while (pages.HasMore()) {
      if (progress_->is_cancelled) {
        co_return EINTR;
      }
      const auto entries = co_await pages.Next();
      if (!entries.ok()) {
        co_return entries.error();
      }
      const Errno filled = co_await FillPage(directory, &*entries, &subdirectories);
      if (!filled.ok()) {
        co_return filled;
      }
      const Errno confirmed = co_await inodes_.ConfirmChunks();
      KVFS_CO_RETURN_IF_ERROR(confirmed);
    }
    progress_->part = progress_->part + directory.Share();  // nobody else adds to it
    if (subdirectories == directory.subdirectories) {
      continue;
    }
    auto self = co_await LoadInode(client_, {.ino = directory.to, .home = directory.to});
    if (!self.ok()) {
      co_return self.error();
    }
    self->record.set_subdirectories(subdirectories);
    ChangeSet changes;
    changes.AllowFrozen();
    changes.Update(*self);
    const Errno counted = co_await changes.Commit(client_);
    if (!counted.ok()) {
      co_return counted;
    }
  }
  co_return Errno();
}

Task<Errno> TreeCloner::FillPage(Pair directory, const std::vector<client::Item>* entries,
                                 uint64_t* subdirectories) {
  ChangeSet changes;
  uint64_t change_bytes = 0;
  for (const client::Item& item : *entries) {
    const auto parts = keys::ParseDentry(item.ck);
    auto dentry = DecodeDentry(item.value());
    if (!parts || !dentry.ok()) {
      co_return EIO;
    }
    const InodeRef ref{.ino = dentry->ino(), .home = dentry->home()};
    if (ref.ino == ref.home) {
      if (IsLeftOut(ref.ino)) {
        continue;
      }
      auto source = co_await LoadInode(client_, ref);
      if (!source.ok()) {
        co_return source.error();
      }
      const uint64_t count = source->record.subdirectories();
      auto made =
          co_await CloneDirectory(std::move(*source), directory.to, Bytes(parts->name), false);
      if (!made.ok()) {
        co_return made.error();
      }
      to_fill_.push_back(
          {.from = ref.ino, .to = *made, .subdirectories = count, .part = directory.Share()});
      ++*subdirectories;
      continue;
    }
    const Errno cloned =
        co_await CloneFile(ref, directory.to, Bytes(parts->name), &changes, &change_bytes);
    if (!cloned.ok()) {
      co_return cloned;
    }
    if (change_bytes >= kCommitBytes) {
      changes.AllowFrozen();
      const Errno done = co_await changes.Commit(client_);
      if (!done.ok()) {
        co_return done;
      }
      changes = ChangeSet();
      change_bytes = 0;
    }
  }
  if (changes.empty()) {
    co_return Errno();
  }
  changes.AllowFrozen();
  const Errno done = co_await changes.Commit(client_);
  co_return done;
}

Task<FsResult<Ino>> TreeCloner::CloneDirectory(LoadedInode source, Ino parent, Bytes name,
                                               bool is_top) {
  auto ino = co_await names_.AllocateInode();
  if (!ino.ok()) {
    co_return ino.error();
  }
  const InodeRef ref{.ino = *ino, .home = *ino};
  LoadedInode copy = inodes_.CopyRecord(source.record, ref);
  Adopt(&copy.record);
  const bool takes_names = is_top || !options_.is_snapshot;
  copy.record.set_is_frozen(!takes_names);
  ChangeSet changes;
  changes.AllowFrozen();
  inodes_.PutNamed(&copy, parent, name, &changes);
  if (takes_names) {
    changes.Put(*ino, keys::Alive(), {});
  }
  if (is_top) {
    auto above = co_await LoadInode(client_, {.ino = parent, .home = parent});
    if (!above.ok()) {
      co_return above.error();
    }
    if (above->record.is_frozen()) {
      co_return Errno(EROFS);
    }
    above->record.set_subdirectories(above->record.subdirectories() + 1);
    changes.AssertPresent(parent, keys::Alive(), ENOENT);
    changes.Update(*above);
    changes.TouchDirectory(parent, WallTime(env_.clock), client_->Now());
  }
  pb::DirectoryTimes times;
  *times.mutable_mtime() = source.record.mtime();
  *times.mutable_ctime() = source.record.ctime();
  changes.Put(*ino, keys::Times(), EncodeTimes(times));
  if (IsStrong(copy.record)) {
    changes.SetStrong(*ino, true);
  }
  if (realm_ != 0) {
    changes.PutRealm(*ino, realm_);
  }
  uint64_t bytes = 0;
  const Errno copied = co_await inodes_.CopyXattrs(&source, ref, &changes, &bytes);
  if (!copied.ok()) {
    co_return copied;
  }
  const Errno done = co_await changes.Commit(client_);
  if (!done.ok()) {
    co_return done;
  }
  co_return *ino;
}

Task<Errno> TreeCloner::CloneFile(InodeRef source, Ino parent, Bytes name, ChangeSet* changes,
                                  uint64_t* change_bytes) {
  ++progress_->files;
  if (const auto known = linked_.find(source.ino); known != linked_.end()) {
    const Errno linked = co_await inodes_.AddLink(known->second, parent, std::move(name));
    co_return linked;
  }
  auto items = co_await inodes_.ReadFile(source);
  if (!items.ok()) {
    co_return items.error() == Errno(ENOENT) ? Errno() : items.error();  // it went meanwhile
  }
  // A file with several links has to be there when the next of them comes.
  const bool is_linked = is_tree_ && items->inode.record.nlink() > 1;
  ChangeSet own;
  ChangeSet* const into = is_linked ? &own : changes;
  KVFS_CO_ASSIGN_OR_RETURN(
      LoadedInode copy, co_await inodes_.CopyFile(std::move(*items), parent, into, change_bytes));
  Adopt(&copy.record);
  inodes_.PutNamed(&copy, parent, name, into);
  progress_->bytes += copy.record.size();
  charge_ += ChargeOf(AttrOf(copy.record));
  if (is_linked) {
    own.AllowFrozen();
    const Errno done = co_await own.Commit(client_);
    if (!done.ok()) {
      co_return done;
    }
    linked_[source.ino] = copy.ref;
  }
  co_return Errno();
}

Task<Errno> RemoveTree(Namespace* names, InodeRef parent, Bytes name) {
  constexpr uint32_t kPageEntries = 256;
  struct Level {
    InodeRef parent;
    Bytes name;
    InodeRef directory;
  };
  auto top = co_await names->Lookup(parent, name);
  if (!top.ok()) {
    co_return top.error();
  }
  std::vector<Level> levels;
  levels.push_back({.parent = parent, .name = std::move(name), .directory = top->ref});
  while (!levels.empty()) {
    const InodeRef directory = levels.back().directory;
    auto page = co_await names->ReadDirectory(directory, 0, kPageEntries, false);
    if (!page.ok()) {
      co_return page.error();
    }
    if (page->entries.empty()) {
      auto removed = co_await names->RemoveDirectory(levels.back().parent, levels.back().name);
      if (!removed.ok()) {
        co_return removed.error();
      }
      levels.pop_back();
      continue;
    }
    for (const DirEntry& entry : page->entries) {
      if (entry.ref.ino == entry.ref.home) {
        levels.push_back({.parent = directory, .name = entry.name, .directory = entry.ref});
        continue;
      }
      auto removed = co_await names->Unlink(directory, entry.name);
      if (!removed.ok() && removed.error() != Errno(ENOENT)) {
        co_return removed.error();
      }
    }
  }
  co_return Errno();
}

}  // namespace kvfs::fs
