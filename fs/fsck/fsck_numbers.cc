#include "fs/fsck/fsck_numbers.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "fs/model/item_pages.h"
#include "fs/model/keys.h"
#include "fs/model/names.h"
#include "fs/model/posix.h"
#include "fs/resolver/conflict_resolver.h"

namespace kvfs::fs {
namespace {

constexpr uint32_t kRenumberPageItems = 256;

// The keys of an inode's items begin with a tag and its number, like the key of its record.
Bytes WithOwner(Bytes key, Ino owner) {
  const Bytes record = keys::Inode(owner);
  key.replace(1, record.size() - 1, record, 1);
  return key;
}

}  // namespace

Bytes NumberRepairer::EntryKey(ByteView name) const {
  return keys::Dentry(keys::NameHash(client_->info().name_hash_key, name), name);
}

Task<Errno> NumberRepairer::RequireWhole(Ino home) {
  const auto is_whole = co_await client_->IsWhole(keys::DirectoryPk(home));
  co_return is_whole.ok() && *is_whole ? Errno() : Errno(EBUSY);
}

Task<FsResult<NumberRepairer::Entry>> NumberRepairer::ReadEntry(Ino parent, Bytes key) {
  const Errno whole = co_await RequireWhole(parent);
  if (!whole.ok()) {
    co_return whole;
  }
  client::ItemKey item_key(keys::DirectoryPk(parent), key);
  const auto item = co_await client_->Get(std::move(item_key));
  if (!item.ok()) {
    co_return ToErrno(item.error());
  }
  if (!item->has_value() || (*item)->siblings.size() != 1) {
    co_return kRetry;
  }
  auto dentry = DecodeDentry((*item)->value());
  if (!dentry.ok()) {
    co_return Errno(EIO);
  }
  Entry entry{std::move(key), (*item)->version, std::move(*dentry)};
  co_return entry;
}

Task<FsResult<std::vector<client::Item>>> NumberRepairer::ReadAll(Ino home, Bytes prefix) {
  std::vector<client::Item> all;
  ItemPages pages(client_, keys::DirectoryPk(home), prefix, keys::PrefixEnd(prefix),
                  kRenumberPageItems);
  while (pages.HasMore()) {
    auto items = co_await pages.Next();
    if (!items.ok()) {
      co_return items.error();
    }
    std::ranges::move(*items, std::back_inserter(all));
  }
  co_return all;
}

Task<FsResult<std::vector<pb::Link>>> NumberRepairer::LinksOf(const LoadedInode* inode) {
  std::vector<pb::Link> links;
  if (inode->record.has_sole_link()) {
    links.push_back(inode->record.sole_link());
    co_return links;
  }
  const auto items = co_await ReadAll(inode->ref.home, keys::LinkPrefix(inode->ref.ino));
  if (!items.ok()) {
    co_return items.error();
  }
  for (const client::Item& item : *items) {
    auto link = DecodeLink(item.value());
    if (!link.ok()) {
      co_return Errno(EIO);
    }
    links.push_back(std::move(*link));
  }
  co_return links;
}

Task<Errno> NumberRepairer::MoveItems(InodeRef from, Ino to, ChangeSet* changes) {
  const std::vector<Bytes> prefixes{keys::Inline(from.ino), keys::LinkPrefix(from.ino),
                                    keys::XattrPrefix(from.ino), keys::BlockPrefix(from.ino)};
  for (const Bytes& prefix : prefixes) {
    const auto items = co_await ReadAll(from.home, prefix);
    if (!items.ok()) {
      co_return items.error();
    }
    for (const client::Item& item : *items) {
      changes->AssertVersion(from.home, item.ck, item.version);
      changes->Erase(from.home, item.ck);
      changes->Put(from.home, WithOwner(item.ck, to), item.value());
    }
  }
  co_return Errno();
}

Task<Errno> NumberRepairer::MoveChunks(const LoadedInode* inode, InodeRef to, ChangeSet* changes) {
  if (!inode->record.content().is_chunked()) {
    co_return Errno();
  }
  if (contents_ == nullptr) {
    co_return Errno(ENOTSUP);
  }
  const auto referred = co_await contents_->AddReferences(to, inode->record);
  if (!referred.ok()) {
    co_return referred.error();
  }
  const auto drops = co_await contents_->Surplus(inode->ref, inode->record, pb::Inode());
  if (!drops.ok()) {
    co_return drops.error();
  }
  for (const client::ChunkDrop& drop : *drops) {
    changes->Drop(drop);
  }
  if (inode->record.content().overlay() != 0) {
    const int64_t now_millis = env_.clock->WallNanos() / 1'000'000;
    changes->PutWork(to.home, keys::Work(keys::WorkKind::kFold, to, now_millis));
  }
  co_return Errno();
}

Task<Errno> NumberRepairer::Renumber(InodeRef ref) {
  if (ref.ino == ref.home) {  // such a reference leads to the directory, not to the file
    co_return Errno(ENOTSUP);
  }
  const Errno whole = co_await RequireWhole(ref.home);
  if (!whole.ok()) {
    co_return whole;
  }
  const auto inode = co_await LoadInode(client_, ref);
  if (!inode.ok()) {
    co_return inode.error();
  }
  const auto links = co_await LinksOf(&*inode);
  if (!links.ok()) {
    co_return links.error();
  }
  const auto number = co_await client_->AllocateInode();
  if (!number.ok()) {
    co_return ToErrno(number.error());
  }
  const InodeRef to{.ino = *number, .home = ref.home};
  ChangeSet changes;
  changes.NeedMajority();
  changes.AllowFrozen();
  changes.EraseRecord(*inode);
  for (const pb::Link& link : *links) {
    auto entry = co_await ReadEntry(link.parent(), EntryKey(link.name()));
    if (!entry.ok()) {
      co_return entry.error();
    }
    if (entry->dentry.ino() != ref.ino || entry->dentry.home() != ref.home) {
      co_return kRetry;
    }
    entry->dentry.set_ino(to.ino);
    changes.AssertVersion(link.parent(), entry->key, entry->version);
    changes.Put(link.parent(), entry->key, EncodeDentry(entry->dentry));
  }
  Errno moved = co_await MoveItems(ref, to.ino, &changes);
  if (moved.ok()) {
    moved = co_await MoveChunks(&*inode, to, &changes);
  }
  if (!moved.ok()) {
    co_return moved;
  }
  pb::Inode record = inode->record;
  record.set_ino(to.ino);
  changes.Put(to.home, keys::Record(to), EncodeInode(record));
  changes.Erase(ref.home, keys::Lock(ref.ino));
  const Errno done = co_await changes.Commit(client_);
  co_return done;
}

Task<Errno> NumberRepairer::RehashEntry(Ino parent, Bytes key) {
  const auto parts = keys::ParseDentry(key);
  if (!parts || !CheckName(parts->name).ok()) {
    co_return Errno(EIO);
  }
  const auto entry = co_await ReadEntry(parent, key);
  if (!entry.ok()) {
    co_return entry.error();
  }
  const Bytes right_key = EntryKey(parts->name);
  ChangeSet changes;
  changes.NeedMajority();
  changes.AssertVersion(parent, key, entry->version);
  changes.AssertAbsent(parent, right_key, EEXIST);
  changes.Erase(parent, key);
  changes.Put(parent, right_key, EncodeDentry(entry->dentry));
  const Errno done = co_await changes.Commit(client_);
  co_return done;
}

}  // namespace kvfs::fs
