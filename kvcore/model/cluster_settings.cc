#include "kvcore/model/cluster_settings.h"

#include "kvcore/model/cluster_items.h"
#include "kvcore/model/keys.h"
#include "kvcore/model/pk_items.h"
#include "kvcore/model/store_items.h"

namespace kvfs::replication {
namespace {

Bytes SettingsCopyKey() { return NodeLocalKey("settings"); }

}  // namespace

Result<std::optional<Item>> ClusterSettings::Get() const {
  KVFS_ASSIGN_OR_RETURN(const Bytes stored, Encoded());
  return stored.empty() ? std::optional<Item>() : DecodeItem(kInfoCk, stored);
}

Result<std::optional<Item>> ClusterSettings::GetCopy() const {
  KVFS_ASSIGN_OR_RETURN(const bool has_copy, store_->Contains(SettingsCopyKey()));
  return has_copy ? Get() : std::optional<Item>();
}

Result<Bytes> ClusterSettings::Encoded() const {
  StoreItems items(store_);
  KVFS_ASSIGN_OR_RETURN(std::optional<Bytes> stored, items.Read(SettingsCopyKey()));
  if (!stored.has_value()) {
    KVFS_ASSIGN_OR_RETURN(stored, items.Read(PkPrefix(kClusterPk) + kInfoCk));
  }
  return stored.value_or(Bytes());
}

Status ClusterSettings::KeepCopy(Bytes encoded) const {
  KVFS_RETURN_IF_ERROR(DecodeItem(kInfoCk, encoded).status());
  return store_->Apply({WriteOf(SettingsCopyKey(), std::move(encoded))}, {}).status();
}

}  // namespace kvfs::replication
