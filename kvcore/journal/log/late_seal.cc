#include "kvcore/journal/log/late_seal.h"

#include "kvcore/base/coding.h"
#include "kvcore/journal/log/keys.h"

namespace kvfs::journal {

Bytes LateSealKey(const LateSeal& seal) {
  Bytes key = TablePrefix(Table::kLateSeal);
  for (const Dot& dot : {seal.planned, seal.record}) {
    PutBigEndian64(&key, dot.epoch);
    PutBigEndian64(&key, dot.counter);
  }
  return key;
}

Result<std::vector<LateSeal>> LoadLateSeals(replication::LocalStore* store) {
  std::vector<LateSeal> seals;
  const Bytes table = TablePrefix(Table::kLateSeal);
  const auto rows = store->Scan(table, replication::PrefixEnd(table));
  for (; rows->Valid(); rows->Next()) {
    ByteView key = rows->key().substr(table.size());
    LateSeal& seal = seals.emplace_back();
    for (Dot* const dot : {&seal.planned, &seal.record}) {
      if (!GetBigEndian64(&key, &dot->epoch) || !GetBigEndian64(&key, &dot->counter)) {
        return Status::Corruption("malformed key in the journal");
      }
    }
  }
  KVFS_RETURN_IF_ERROR(rows->status());
  return seals;
}

}  // namespace kvfs::journal
