#include "fs/history/moments/purge_orders.h"

#include <algorithm>

#include "kvcore/model/keys.h"

namespace kvfs::fs::moments {

Bytes PathText(const pb::MomentPath& path) {
  Bytes text;
  for (const pb::MomentPath::Name& name : path.names()) {
    text += "/" + name.name();
  }
  return text;
}

Result<std::vector<PurgeOrder>> ReadPurgeOrders(replication::LocalStore* store, int64_t now) {
  std::vector<PurgeOrder> orders;
  std::vector<Bytes> own;
  const Bytes table = PrefixOf(Table::kPurge);
  const auto rows = store->Scan(table, keys::PrefixEnd(table));
  for (; rows->Valid(); rows->Next()) {
    PurgeOrder& order = orders.emplace_back();
    order.key = rows->key();
    if (!order.path.ParseFromString(Bytes(rows->value()))) {
      return Status::Corruption("an order to purge the history is malformed");
    }
    if (order.path.held_until() == 0) {
      own.push_back(PathText(order.path) + "/");
    }
  }
  KVFS_RETURN_IF_ERROR(rows->status());
  for (PurgeOrder& order : orders) {
    const Bytes path = PathText(order.path) + "/";
    const auto covers = [&path](const Bytes& above) { return path.starts_with(above); };
    // Another machine's purge waits because that machine may be stolen. It need not once this
    // machine has purged the same path itself.
    order.is_due = order.path.held_until() <= now || std::ranges::any_of(own, covers);
  }
  return orders;
}

}  // namespace kvfs::fs::moments
