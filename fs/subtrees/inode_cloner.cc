#include "fs/subtrees/inode_cloner.h"

#include <algorithm>
#include "fs/model/conflict.h"
#include "fs/model/item_pages.h"
#include "fs/model/names.h"
#include "fs/model/posix.h"

namespace kvfs::fs {
namespace {

constexpr uint32_t kXattrsPerPage = 128;
constexpr uint32_t kBlocksPerCommit = 256;
constexpr int kMaxAttempts = 100;  // of reading a file that others go on changing
constexpr int64_t kFoldMillis = 600'000;

}  // namespace

Bytes InodeCloner::EntryKey(ByteView name) const {
  return keys::Dentry(keys::NameHash(client_->info().name_hash_key, name), name);
}

uint64_t InodeCloner::NewLinkId() const { return std::max<uint64_t>(1, env_.random->Next()); }

LoadedInode InodeCloner::CopyRecord(const pb::Inode& source, InodeRef copy) const {
  LoadedInode made{.ref = copy, .record = source, .version = {}};
  pb::Inode& record = made.record;
  record.set_ino(copy.ino);
  record.set_home(copy.home);
  record.clear_nlink();
  record.clear_sole_link();
  record.clear_is_frozen();
  record.clear_snapshot_of();
  record.clear_gc_gen();
  record.clear_lineage();
  record.clear_ancestry();
  record.clear_earlier();
  record.clear_has_lines_to_join();
  record.clear_family();
  record.clear_appends();
  record.clear_last_link();
  record.clear_former_link();
  record.clear_moved_at();
  record.clear_former_parents();
  record.clear_orphan_due_millis();
  record.clear_conflict();
  record.clear_content_conflicts();
  record.clear_copies();
  record.clear_unit();
  SetTime(record.mutable_btime(), WallTime(env_.clock), client_->Now());
  return made;
}

void InodeCloner::PutNamed(LoadedInode* copy, Ino parent, ByteView name, ChangeSet* changes) const {
  copy->record.set_nlink(1);
  pb::Link* link = copy->record.mutable_sole_link();
  link->set_parent(parent);
  link->set_name(Bytes(name));
  link->set_link_id(NewLinkId());
  PutEntry(*copy, parent, name, link->link_id(), changes);
  changes->Update(*copy);
}

void InodeCloner::PutEntry(const LoadedInode& copy, Ino parent, ByteView name, uint64_t link_id,
                           ChangeSet* changes) const {
  pb::Dentry dentry;
  dentry.set_ino(copy.ref.ino);
  dentry.set_home(copy.ref.home);
  dentry.set_type(DirentType(copy.record.mode()));
  dentry.set_link_id(link_id);
  changes->Put(parent, EntryKey(name), EncodeDentry(dentry));
}

Task<FsResult<LoadedInode>> InodeCloner::CopyFile(FileItems items, Ino home, ChangeSet* changes,
                                                  uint64_t* change_bytes) {
  const Result<uint64_t> ino = co_await client_->AllocateInode();
  KVFS_CO_RETURN_IF_ERROR(ToErrno(ino.status()));
  const InodeRef source = items.inode.ref;
  const InodeRef ref{.ino = *ino, .home = home};
  if (HasChunks(items.inode.record)) {
    const Errno shared = co_await ShareChunks(source, ref, &items);
    KVFS_CO_RETURN_IF_ERROR(shared);
    unconfirmed_.emplace_back(ref, items.inode);
  }
  LoadedInode copy = CopyRecord(items.inode.record, ref);
  if (items.inline_content) {
    *change_bytes += items.inline_content->size();
    changes->Put(home, keys::Inline(*ino), ContentMark(copy.record) + *items.inline_content);
  } else if (policy_.prepares_merges && S_ISREG(copy.record.mode())) {
    changes->Put(home, keys::Inline(*ino), ContentMark(copy.record));
  }
  const Errno with_xattrs = co_await CopyXattrs(&items.inode, ref, changes, change_bytes);
  KVFS_CO_RETURN_IF_ERROR(with_xattrs);
  if (copy.record.content().overlay() != 0) {
    const Errno copied = co_await CopyBlocks(source, ref, &copy.record, changes);
    KVFS_CO_RETURN_IF_ERROR(copied);
  }
  co_return copy;
}

// Until a copy has its record, only the source's references keep a sweep away from its own.
Task<Errno> InodeCloner::ConfirmChunks() {
  const auto copies = std::exchange(unconfirmed_, {});
  if (copies.empty() || !policy_.has_other_writers) {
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

Task<FsResult<InodeCloner::FileItems>> InodeCloner::ReadFile(InodeRef ref) {
  for (int attempt = 0; attempt < kMaxAttempts; ++attempt) {
    FileItems items;
    auto inode = co_await LoadInode(source_, ref);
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
    auto found = co_await source_->GetMany(std::move(wanted));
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
Task<Errno> InodeCloner::ShareChunks(InodeRef source, InodeRef copy, FileItems* items) {
  const auto referred = co_await contents_->AddReferences(copy, items->inode.record);
  if (!referred.ok()) {
    co_return referred.error();
  }
  if (!*referred && requires_chunks_) {
    co_return ENODATA;
  }
  for (int attempt = 0; attempt < kMaxAttempts; ++attempt) {
    auto now = co_await LoadInode(source_, source);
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

Task<Errno> InodeCloner::CopyBlocks(InodeRef source, InodeRef copy, const pb::Inode* record,
                                    ChangeSet* changes) {
  const uint64_t overlay = record->content().overlay();
  const Bytes prefix = keys::BlockPrefix(source.ino, overlay);
  ItemPages pages(source_, keys::DirectoryPk(source.home), prefix, keys::PrefixEnd(prefix),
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

Task<Errno> InodeCloner::CopyXattrs(const LoadedInode* source, InodeRef copy, ChangeSet* changes,
                                    uint64_t* change_bytes) {
  if (source->record.xattr_bits() == 0) {
    co_return Errno();
  }
  const Bytes prefix = keys::XattrPrefix(source->ref.ino);
  ItemPages pages(source_, keys::DirectoryPk(source->ref.home), prefix, keys::PrefixEnd(prefix),
                  kXattrsPerPage);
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
Task<Errno> InodeCloner::AddLink(InodeRef copy, Ino parent, Bytes name) {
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

}  // namespace kvfs::fs
