#include "tools/kvfsd/unused_store.h"

#include <utility>
#include <vector>

#include "fs/model/inode_store.h"
#include "fs/model/keys.h"
#include "kvcore/base/coding.h"
#include "kvcore/journal/log/keys.h"
#include "kvcore/model/cluster_items.h"
#include "kvcore/model/keys.h"
#include "kvcore/versioning/merge.h"

namespace kvfs::tools {
namespace {

using replication::KeyKind;

bool IsUserData(const replication::ParsedKey& key, ByteView value) {
  if (!fs::keys::HomeOfPk(key.pk).has_value()) {
    return !replication::IsTrunkPk(key.pk) && !key.pk.starts_with(journal::kOperationsPk) &&
           key.pk != fs::keys::SweepItem().pk;
  }
  const auto tag = static_cast<fs::keys::Tag>(key.ck.front());
  if (tag == fs::keys::Tag::kInode) {  // a deleted file stays a while, without links
    const auto record = fs::DecodeInode(value);
    return !record.ok() || record->nlink() != 0;
  }
  return tag == fs::keys::Tag::kDentry || tag == fs::keys::Tag::kXattr;
}

}  // namespace

Result<bool> HoldsUserData(replication::LocalStore* store) {
  const auto all = store->Scan({}, {});
  for (; all->Valid(); all->Next()) {
    KVFS_ASSIGN_OR_RETURN(auto key, replication::ParseKey(all->key(), false));
    if (all->key().starts_with(journal::TablePrefix(journal::Table::kPending)) ||
        all->key().starts_with(journal::TablePrefix(journal::Table::kHeldFile)) ||
        all->key().starts_with(journal::TablePrefix(journal::Table::kUnsealed))) {
      return true;
    }
    const Bytes tree = journal::TablePrefix(journal::Table::kTreeItem);
    if (all->key().starts_with(tree)) {
      key.ck = all->key().substr(tree.size());
      key.kind = GetLengthPrefixed(&key.ck, &key.pk) && !key.ck.empty() ? KeyKind::kItem : key.kind;
    }
    if (key.kind != KeyKind::kItem && key.kind != KeyKind::kBranchItem) {
      continue;
    }
    KVFS_ASSIGN_OR_RETURN(const auto versions, versioning::Decode(all->value()));
    for (const versioning::Sibling& sibling : versions.siblings) {
      if (!sibling.tombstone && IsUserData(key, sibling.value)) {
        return true;
      }
    }
  }
  KVFS_RETURN_IF_ERROR(all->status());
  return false;
}

Task<Status> EraseStore(replication::LocalStore* store) {
  using Kind = replication::StoreWrite::Kind;
  std::vector<replication::StoreWrite> writes;
  const auto all = store->Scan({}, {});
  for (; all->Valid(); all->Next()) {
    KVFS_CO_ASSIGN_OR_RETURN(const auto key, replication::ParseKey(all->key(), false));
    replication::StoreWrite& erase = writes.emplace_back();
    erase.kind = key.kind == KeyKind::kChunkData ? Kind::kDeleteLarge : Kind::kDelete;
    erase.key = Bytes(all->key());
  }
  KVFS_CO_RETURN_IF_ERROR(all->status());
  KVFS_CO_ASSIGN_OR_RETURN(const replication::Position position,
                           store->Apply(std::move(writes), {.will_sync = true}));
  Status synced = co_await store->Sync(position);
  co_return synced;
}

}  // namespace kvfs::tools
