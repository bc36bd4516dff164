#include "kvcore/node/store/boot_note.h"

#include <utility>
#include <vector>

#include "kvcore/chunks/repair/anti_entropy.h"
#include "kvcore/model/keys.h"
#include "kvcore/replication/store/replica_store.h"

namespace kvfs::node {
namespace {

Bytes BootKey() { return replication::NodeLocalKey("boot"); }

}  // namespace

Status NoteBoot(const Bytes& boot_id, replication::LocalStore* store) {
  std::vector<replication::StoreWrite> writes(1);
  writes[0].key = BootKey();
  writes[0].value = boot_id;
  const Result<Bytes> noted = store->Get(BootKey());
  if (noted.ok() ? *noted != boot_id : noted.status().code() != Code::kNotFound) {
    writes.emplace_back().key = antientropy::MayLackChunksKey();
  }
  return store->Apply(std::move(writes), {}).status();
}

Task<Status> ForgetBoot(Bytes boot_id, replication::LocalStore* store) {
  const Bytes first = replication::UnsyncedKey(0);
  const Bytes prefix = first.substr(0, first.size() - 2);
  std::vector<replication::StoreWrite> writes(1);
  writes[0].kind = replication::StoreWrite::Kind::kDelete;
  writes[0].key = BootKey();
  const auto marks = store->Scan(prefix, replication::PrefixEnd(prefix));
  for (; marks->Valid(); marks->Next()) {
    if (marks->value() == boot_id) {
      replication::StoreWrite& erase = writes.emplace_back();
      erase.kind = replication::StoreWrite::Kind::kDelete;
      erase.key = Bytes(marks->key());
    }
  }
  KVFS_CO_RETURN_IF_ERROR(marks->status());
  KVFS_CO_ASSIGN_OR_RETURN(const replication::Position position,
                           store->Apply(std::move(writes), {.will_sync = true}));
  co_return co_await store->Sync(position);
}

}  // namespace kvfs::node
