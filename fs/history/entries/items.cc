#include "fs/history/entries/items.h"

#include <algorithm>
#include "fs/model/item_pages.h"
#include "fs/model/keys.h"
#include "fs/model/posix.h"
#include "fs/model/unions.h"
#include "fs/model/xattr_names.h"
#include "kvcore/base/coding.h"

namespace kvfs::fs::history {
namespace {

constexpr uint32_t kItemsPerPage = 256;

Bytes WithNumber(Bytes key, uint64_t number) {
  PutBigEndian64(&key, number);
  return key;
}

Task<FsResult<Entries>> ReadEntries(client::Client* client, Ino directory, Bytes prefix) {
  Entries all;
  const PageVisitor collect = [&all](const Entries* page) -> Task<Errno> {
    all.insert(all.end(), page->begin(), page->end());
    co_return Errno();
  };
  const Errno read = co_await VisitEntries(client, directory, std::move(prefix), &collect);
  KVFS_CO_RETURN_IF_ERROR(read);
  co_return all;
}

}  // namespace

bool MayRead(const Credentials& reader, const pb::Inode& record) {
  if (reader.is_root() || reader.uid == record.uid()) {
    return true;
  }
  const uint32_t needed = S_IROTH | (S_ISDIR(record.mode()) ? S_IXOTH : 0);
  const bool group_may = ((record.mode() >> 3) & needed) == needed;
  const bool others_may = (record.mode() & needed) == needed;
  // An ACL may deny what the mode grants. The reader's further groups are unknown, so a reader
  // with another gid needs both rights.
  const bool has_acl = (record.xattr_bits() & kXattrAclAccess) != 0;
  return !has_acl && group_may && (reader.gid == record.gid() || others_may);
}

int64_t MicrosOf(const pb::Time& time) {
  return std::clamp(time.seconds(), -kMaxTimeSeconds, kMaxTimeSeconds) * kSecond +
         time.nanos() / 1000;
}

int64_t BornAt(const pb::Inode& record) {
  return std::max(MicrosOf(record.btime()), client::MillisOf(record.conflict().time()) * 1000);
}

int64_t ChangedAt(const pb::Inode& record) {
  const client::HybridTime written = S_ISDIR(record.mode()) ? 0 : record.mtime().set_at();
  // Both are upper bounds: a rename moves ctime, and a peer's clock pulls hybrid time ahead.
  const int64_t stamped = client::MillisOf(std::max(written, record.owner_set_at())) * 1000;
  return std::max(MicrosOf(record.btime()), std::min(stamped, MicrosOf(record.ctime())));
}

uint64_t BytesOf(const Entry& entry) { return entry.ByteSizeLong() + entry.retained_bytes(); }

Bytes AllEntriesPrefix() { return {static_cast<char>(keys::Tag::kHistory)}; }
Bytes InodePrefix(Ino ino) { return WithNumber(AllEntriesPrefix() + 'i', ino); }

Bytes NamePrefix(const client::Client& client, ByteView name) {
  return WithNumber(AllEntriesPrefix() + 'n', keys::NameHash(client.info().name_hash_key, name));
}

Bytes EntryKey(Bytes prefix, const Entry& entry) {
  return WithNumber(WithNumber(std::move(prefix), entry.until()), entry.ino());
}

Task<Errno> VisitEntries(client::Client* client, Ino directory, Bytes prefix,
                         const PageVisitor* visit) {
  ItemPages pages(client, keys::DirectoryPk(directory), prefix, keys::PrefixEnd(prefix),
                  kItemsPerPage);
  while (pages.HasMore()) {
    KVFS_CO_ASSIGN_OR_RETURN(const auto items, co_await pages.Next());
    Entries entries;
    for (const client::Item& item : items) {
      Entry entry;
      if (!entry.ParseFromString(item.value()) || entry.until() / kRetainedDue != 0) {
        co_return EIO;
      }
      entries.push_back({directory, item.ck, std::move(entry)});
    }
    const Errno visited = co_await (*visit)(&entries);
    KVFS_CO_RETURN_IF_ERROR(visited);
  }
  co_return Errno();
}

Task<FsResult<Entries>> EntriesOfName(client::Client* client, Ino directory, Bytes name) {
  Entries entries;
  KVFS_CO_ASSIGN_OR_RETURN(const std::vector<Ino> members, co_await MembersOf(client, directory));
  for (const Ino member : members) {
    KVFS_CO_ASSIGN_OR_RETURN(Entries own,
                             co_await ReadEntries(client, member, NamePrefix(*client, name)));
    std::ranges::move(own, std::back_inserter(entries));
  }
  std::erase_if(entries, [&](const StoredEntry& one) { return one.entry.name() != name; });
  std::ranges::stable_sort(entries, {}, [](const StoredEntry& one) { return one.entry.until(); });
  co_return entries;
}

Task<FsResult<Entries>> EntriesOfInode(client::Client* client, InodeRef ref) {
  return ReadEntries(client, ref.home, InodePrefix(ref.ino));
}

Task<FsResult<Xattrs>> ReadXattrs(client::Client* client, const LoadedInode* inode) {
  Xattrs xattrs;
  const Bytes prefix = keys::XattrPrefix(inode->ref.ino);
  ItemPages pages(client, keys::DirectoryPk(inode->ref.home), prefix, keys::PrefixEnd(prefix),
                  kItemsPerPage);
  while (inode->record.xattr_bits() != 0 && pages.HasMore()) {
    KVFS_CO_ASSIGN_OR_RETURN(const auto items, co_await pages.Next());
    for (const client::Item& item : items) {
      xattrs[item.ck.substr(prefix.size())] = item.value();
    }
  }
  co_return xattrs;
}

client::ItemKey SettingItem() {
  return {keys::DirectoryPk(kRootIno), Bytes(1, static_cast<char>(keys::Tag::kHistorySetting))};
}

Bytes IndexPk() { return "H"; }
Bytes BatchPrefix() { return AllEntriesPrefix() + 'b'; }
Bytes HorizonKey() { return AllEntriesPrefix() + 'h'; }
Bytes PurgeKey() { return AllEntriesPrefix() + 'p'; }

Bytes BatchKey(int64_t first, Ino directory) {
  return WithNumber(WithNumber(BatchPrefix(), first), directory);
}

client::Write PutBatch(const pb::HistoryBatch& batch) {
  return {client::Write::Kind::kPut, BatchKey(batch.first(), batch.directory()),
          batch.SerializeAsString()};
}

Task<Errno> WriteIndex(client::Client* client, std::vector<client::Write> writes) {
  for (auto next = writes.begin(); next != writes.end();) {
    client::Commit commit;
    commit.may_use_reserve = true;
    client::Txn& txn = commit.txns.emplace_back();
    txn.pk = IndexPk();
    while (next != writes.end() && txn.writes.size() < kItemsPerPage) {
      txn.writes.push_back(std::move(*next++));
    }
    const client::CommitResult result = co_await client->Submit(std::move(commit));
    KVFS_CO_RETURN_IF_ERROR(ToErrno(result.status));
  }
  co_return Errno();
}

}  // namespace kvfs::fs::history
