#include "fs/names/moved_directories.h"

#include <set>
#include <utility>

#include "fs/model/keys.h"

namespace kvfs::fs {
namespace {

Task<bool> HasEntryAtItsPlace(client::Client* client, const pb::Inode* record) {
  const pb::Link& place = record->sole_link();
  client::ItemKey key{
      keys::DirectoryPk(place.parent()),
      keys::Dentry(keys::NameHash(client->info().name_hash_key, place.name()), place.name())};
  const auto item = co_await client->Get(std::move(key));
  if (!item.ok() || !item->has_value()) {
    co_return false;
  }
  const auto entry = DecodeDentry((*item)->value());
  co_return entry.ok() && entry->ino() == record->ino();
}

}  // namespace

Task<bool> IsReachableElsewhere(client::Client* client, const LoadedInode* inode, Ino parent,
                                Bytes name) {
  const pb::Link& place = inode->record.sole_link();
  if (inode->ref.ino != inode->ref.home || (place.parent() == parent && place.name() == name)) {
    co_return false;
  }
  std::set<Ino> visited;
  for (LoadedInode at = *inode; at.ref != RootOf(client);) {
    if (at.in_conflict || !at.record.has_sole_link() || !visited.insert(at.ref.ino).second) {
      co_return false;
    }
    const bool has_entry = co_await HasEntryAtItsPlace(client, &at.record);
    if (!has_entry) {
      co_return false;
    }
    const InodeRef above{.ino = at.record.sole_link().parent(),
                         .home = at.record.sole_link().parent()};
    auto loaded = co_await LoadInode(client, above);
    if (!loaded.ok()) {
      co_return false;
    }
    at = std::move(*loaded);
  }
  co_return !visited.empty();
}

}  // namespace kvfs::fs
