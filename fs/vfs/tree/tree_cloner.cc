#include "fs/vfs/tree/tree_cloner.h"

#include <algorithm>

#include "fs/meta/model/conflict.h"
#include "fs/meta/model/item_pages.h"
#include "fs/meta/model/keys.h"
#include "fs/meta/model/names.h"
#include "fs/meta/model/posix.h"

namespace kvfs::fs {
namespace {

constexpr uint32_t kEntriesPerCommit = 128;
constexpr uint64_t kCommitBytes = 1u << 20;
constexpr uint32_t kBlocksPerCommit = 256;
constexpr int kMaxAttempts = 100;  // of reading a file that others go on changing
constexpr int64_t kFoldMillis = 600'000;

}  // namespace

TreeCloner::TreeCloner(const CloneOptions& options, client::Client* client, env::Env env,
                       ContentKeeper* contents, CloneProgress* progress)
    : options_(options),
      client_(client),
      env_(env),
      contents_(contents),
      progress_(progress),
      names_({.is_shared = options.is_shared, .may_remove_frozen = true}, client, env, nullptr) {}

Bytes TreeCloner::EntryKey(ByteView name) const {
  return keys::Dentry(keys::NameHash(client_->info().name_hash_key, name), name);
}

bool TreeCloner::IsLeftOut(Ino directory) const {
  return std::find(options_.left_out.begin(), options_.left_out.end(), directory) !=
         options_.left_out.end();
}

uint64_t TreeCloner::NewLinkId() const { return std::max<uint64_t>(1, env_.random->Next()); }

LoadedInode TreeCloner::CopyRecord(const pb::Inode& source, InodeRef copy, Ino parent,
                                   ByteView name) {
  LoadedInode made{.ref = copy, .record = source, .version = {}};
  pb::Inode& record = made.record;
  record.set_ino(copy.ino);
  record.set_home(copy.home);
  record.set_nlink(1);
  record.set_is_frozen(options_.is_snapshot);
  record.set_project(options_.is_snapshot ? 0 : project_);
  record.set_realm(realm_);
  record.clear_snapshot_of();
  record.clear_gc_gen();
  record.clear_lineage();
  record.clear_ancestry();
  record.clear_family();
  record.clear_appends();
  record.clear_last_link();
  record.clear_moved_at();
  record.clear_former_parents();
  record.clear_orphan_due_millis();
  record.clear_conflict();
  record.clear_content_conflicts();
  if (options_.is_snapshot) {
    record.clear_consistency();  // what never changes needs no majority to be read
  }
  SetTime(record.mutable_btime(), WallTime(env_.clock), client_->Now());
  pb::Link* link = record.mutable_sole_link();
  link->set_parent(parent);
  link->set_name(Bytes(name));
  link->set_link_id(NewLinkId());
  return made;
}

void TreeCloner::PutEntry(const LoadedInode& copy, Ino parent, ByteView name, uint64_t link_id,
                          ChangeSet* changes) const {
  pb::Dentry dentry;
  dentry.set_ino(copy.ref.ino);
  dentry.set_home(copy.ref.home);
  dentry.set_type(DirentType(copy.record.mode()));
  dentry.set_link_id(link_id);
  changes->Put(parent, EntryKey(name), EncodeDentry(dentry));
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
  const TimeSpec now = WallTime(env_.clock);
  ChangeSet changes;
  changes.AssertPresent(directory.ino, keys::Alive(), ENOENT);
  changes.AssertAbsent(directory.ino, EntryKey(name), EEXIST);
  changes.TouchDirectory(directory.ino, now, client_->Now());
  uint64_t bytes = 0;
  const Errno cloned = co_await CloneFile(source, directory.ino, name, &changes, &bytes);
  if (!cloned.ok()) {
    co_return cloned;
  }
  changes.AllowFrozen();
  const Errno done = co_await changes.Commit(client_);
  KVFS_CO_RETURN_IF_ERROR(done);
  const Errno confirmed = co_await ConfirmChunks();
  if (!confirmed.ok()) {
    (void)(co_await names_.Unlink(directory, name)).ok();  // the first error is the one to report
  }
  co_return confirmed;
}

// Until a copy has its record, only the source's references keep a sweep away from its own.
Task<Errno> TreeCloner::ConfirmChunks() {
  const auto copies = std::exchange(unconfirmed_, {});
  if (copies.empty() || !options_.is_shared) {
    co_return Errno();
  }
  std::vector<InodeRef> refs;
  for (const auto& [copy, source] : copies) {
    refs.push_back(source.ref);
  }
  KVFS_CO_ASSIGN_OR_RETURN(const auto sources, co_await LoadInodes(client_, std::move(refs)));
  for (size_t i = 0; i < copies.size(); ++i) {
    const LoadedInode& read = copies[i].second;
    if (!sources[i].has_value() || sources[i]->version != read.version) {
      KVFS_CO_ASSIGN_OR_RETURN(const bool is_whole,
                               co_await contents_->RenewReferences(copies[i].first, read.record));
      if (!is_whole) {
        co_return EBUSY;
      }
    }
  }
  co_return Errno();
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
  if (source.ref == names_.Root() && !IsLeftOut(directory.ino)) {
    co_return EINVAL;
  }
  is_tree_ = true;
  Bytes present_name = ".kvfs-copy-" + std::to_string(env_.random->Next());
  auto made = co_await CloneDirectory(source, directory.ino, present_name, /*is_top=*/true);
  if (!made.ok()) {
    co_return made.error();
  }
  to_fill_.push_back(
      {.from = source.ref.ino, .to = *made, .subdirectories = source.record.subdirectories()});
  Errno done = co_await Fill();
  if (done.ok()) {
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
      const Errno confirmed = co_await ConfirmChunks();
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
  LoadedInode copy = CopyRecord(source.record, ref, parent, name);
  const bool takes_names = is_top || !options_.is_snapshot;
  copy.record.set_is_frozen(!takes_names);
  ChangeSet changes;
  changes.AllowFrozen();
  PutEntry(copy, parent, name, copy.record.sole_link().link_id(), &changes);
  changes.Update(copy);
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
  const Errno copied = co_await CopyXattrs(&source, ref, &changes, &bytes);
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
    const Errno linked = co_await AddLink(known->second, parent, std::move(name));
    co_return linked;
  }
  auto items = co_await ReadFile(source);
  if (!items.ok()) {
    co_return items.error() == Errno(ENOENT) ? Errno() : items.error();  // it went meanwhile
  }
  auto ino = co_await names_.AllocateInode();
  if (!ino.ok()) {
    co_return ino.error();
  }
  const InodeRef ref{.ino = *ino, .home = parent};
  if (HasChunks(items->inode.record)) {
    const Errno shared = co_await ShareChunks(source, ref, &*items);
    if (!shared.ok()) {
      co_return shared;
    }
    unconfirmed_.emplace_back(ref, items->inode);
  }
  const LoadedInode copy = CopyRecord(items->inode.record, ref, parent, name);
  // A file with several links has to be there when the next of them comes.
  const bool is_linked = is_tree_ && items->inode.record.nlink() > 1;
  ChangeSet own;
  ChangeSet* const into = is_linked ? &own : changes;
  PutEntry(copy, parent, name, copy.record.sole_link().link_id(), into);
  into->Update(copy);
  if (items->inline_content) {
    *change_bytes += items->inline_content->size();
    into->Put(parent, keys::Inline(*ino), ContentMark(copy.record) + *items->inline_content);
  } else if (options_.is_shared && S_ISREG(copy.record.mode())) {
    into->Put(parent, keys::Inline(*ino), ContentMark(copy.record));
  }
  const Errno with_xattrs = co_await CopyXattrs(&items->inode, ref, into, change_bytes);
  if (!with_xattrs.ok()) {
    co_return with_xattrs;
  }
  if (copy.record.content().overlay() != 0) {
    const Errno copied = co_await CopyBlocks(source, ref, &copy.record, into);
    if (!copied.ok()) {
      co_return copied;
    }
  }
  progress_->bytes += copy.record.size();
  charge_ += ChargeOf(AttrOf(copy.record));
  if (is_linked) {
    own.AllowFrozen();
    const Errno done = co_await own.Commit(client_);
    if (!done.ok()) {
      co_return done;
    }
    linked_[source.ino] = ref;
  }
  co_return Errno();
}

Task<FsResult<TreeCloner::FileItems>> TreeCloner::ReadFile(InodeRef ref) {
  for (int attempt = 0; attempt < kMaxAttempts; ++attempt) {
    FileItems items;
    auto inode = co_await LoadInode(client_, ref);
    if (!inode.ok()) {
      co_return inode.error();
    }
    items.inode = std::move(*inode);
    const pb::Inode& record = items.inode.record;
    if (!HasInlineBytes(record)) {
      co_return items;
    }
    std::vector<client::ItemKey> wanted;
    wanted.push_back(keys::RecordItem(ref));
    wanted.emplace_back(keys::DirectoryPk(ref.home), keys::Inline(ref.ino));
    auto found = co_await client_->GetMany(std::move(wanted));
    if (!found.ok()) {
      co_return ToErrno(found.error());
    }
    if (!(*found)[0] || (*found)[0]->version != items.inode.version) {
      continue;
    }
    items.inline_content = (*found)[1] ? InlineBytesOf(record, *(*found)[1]) : std::nullopt;
    if (!items.inline_content) {
      co_return Errno(EIO);
    }
    co_return items;
  }
  co_return Errno(EBUSY);
}

// References first, then a look whether the file is still what they are of: then every chunk was
// there when its reference came, and stays.
Task<Errno> TreeCloner::ShareChunks(InodeRef source, InodeRef copy, FileItems* items) {
  const auto referred = co_await contents_->AddReferences(copy, items->inode.record);
  if (!referred.ok()) {
    co_return referred.error();
  }
  for (int attempt = 0; attempt < kMaxAttempts; ++attempt) {
    auto now = co_await LoadInode(client_, source);
    if (!now.ok() || now->version == items->inode.version) {
      co_return now.ok() ? Errno() : now.error();
    }
    auto old = co_await contents_->Surplus(copy, items->inode.record, now->record);
    if (!old.ok()) {
      co_return old.error();
    }
    client::Commit commit;
    commit.drops = std::move(*old);
    if (!commit.drops.empty()) {
      const auto dropped = co_await client_->Submit(std::move(commit));
      if (!dropped.status.ok()) {
        co_return ToErrno(dropped.status);
      }
    }
    auto again = co_await ReadFile(source);
    if (!again.ok()) {
      co_return again.error();
    }
    *items = std::move(*again);
    const auto added = co_await contents_->AddReferences(copy, items->inode.record);
    if (!added.ok()) {
      co_return added.error();
    }
  }
  co_return EBUSY;
}

Task<Errno> TreeCloner::CopyBlocks(InodeRef source, InodeRef copy, const pb::Inode* record,
                                   ChangeSet* changes) {
  const uint64_t overlay = record->content().overlay();
  const Bytes prefix = keys::BlockPrefix(source.ino, overlay);
  ItemPages pages(client_, keys::DirectoryPk(source.home), prefix, keys::PrefixEnd(prefix),
                  kBlocksPerCommit);
  while (pages.HasMore()) {
    const auto items = co_await pages.Next();
    if (!items.ok()) {
      co_return items.error();
    }
    ChangeSet blocks;
    for (const client::Item& item : *items) {
      const auto block = keys::ParseBlock(item.ck);
      if (!block) {
        co_return EIO;
      }
      blocks.Put(copy.home, keys::Block(copy.ino, overlay, *block), item.value());
    }
    if (!blocks.empty()) {
      const Errno done = co_await blocks.Commit(client_);
      if (!done.ok()) {
        co_return done;
      }
    }
  }
  const int64_t now_millis = env_.clock->WallNanos() / 1'000'000;
  changes->PutWork(copy.home, keys::Work(keys::WorkKind::kFold, copy, now_millis + kFoldMillis));
  co_return Errno();
}

Task<Errno> TreeCloner::CopyXattrs(const LoadedInode* source, InodeRef copy, ChangeSet* changes,
                                   uint64_t* change_bytes) {
  if (source->record.xattr_bits() == 0) {
    co_return Errno();
  }
  const Bytes prefix = keys::XattrPrefix(source->ref.ino);
  ItemPages pages(client_, keys::DirectoryPk(source->ref.home), prefix, keys::PrefixEnd(prefix),
                  kEntriesPerCommit);
  while (pages.HasMore()) {
    const auto items = co_await pages.Next();
    if (!items.ok()) {
      co_return items.error();
    }
    for (const client::Item& item : *items) {
      const auto name = keys::ParseXattrName(item.ck);
      if (!name) {
        co_return EIO;
      }
      *change_bytes += item.value().size();
      changes->Put(copy.home, keys::Xattr(copy.ino, *name), item.value());
    }
  }
  co_return Errno();
}

// As link(2), but it touches no times.
Task<Errno> TreeCloner::AddLink(InodeRef copy, Ino parent, Bytes name) {
  auto file = co_await LoadInode(client_, copy);
  if (!file.ok()) {
    co_return file.error();
  }
  ChangeSet changes;
  changes.AllowFrozen();
  if (file->record.has_sole_link()) {
    const pb::Link& first = file->record.sole_link();
    changes.Put(copy.home, keys::Link(copy.ino, first.link_id()), EncodeLink(first));
    file->record.clear_sole_link();
  }
  pb::Link link;
  link.set_parent(parent);
  link.set_name(name);
  link.set_link_id(NewLinkId());
  changes.Put(copy.home, keys::Link(copy.ino, link.link_id()), EncodeLink(link));
  file->record.set_nlink(file->record.nlink() + 1);
  changes.Update(*file);
  PutEntry(*file, parent, name, link.link_id(), &changes);
  const Errno done = co_await changes.Commit(client_);
  co_return done;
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
