#include "kvcore/journal/log/record_cursor.h"

#include <utility>

#include "kvcore/journal/log/keys.h"
#include "kvcore/model/store_items.h"

namespace kvfs::journal {

Result<pb::Record> ReadRecord(replication::LocalStore* store, const Dot& dot) {
  KVFS_ASSIGN_OR_RETURN(const Bytes stored, store->Get(RecordKey(dot)));
  return ParseRecord(stored);
}

Result<Counts> ReadFrontier(replication::LocalStore* store, ByteView key) {
  KVFS_ASSIGN_OR_RETURN(const auto stored, replication::StoreItems(store).Read(key));
  return stored.has_value() ? replication::DecodeCounts(*stored) : Counts();
}

RecordCursor::RecordCursor(replication::LocalStore* store, const Frontier& after,
                           const Frontier& upto) {
  for (const auto& [actor, last] : Ahead(upto, after)) {
    runs_.emplace_back().keys =
        store->Scan(RecordKey({actor, CountOf(after, actor) + 1}), RecordKey({actor, last}) + '\0');
  }
}

Status RecordCursor::Fill(Run* run) {
  if (run->head.has_value() || !run->keys->Valid()) {
    return run->keys->status();
  }
  KVFS_ASSIGN_OR_RETURN(run->head, ParseRecord(run->keys->value()));
  run->keys->Next();
  return Status::Ok();
}

// A record's order is above that of all its dependencies, so the lowest can always be applied next.
Result<std::optional<pb::Record>> RecordCursor::Next() {
  std::optional<pb::Record>* first = nullptr;
  uint64_t lowest = UINT64_MAX;
  for (Run& run : runs_) {
    KVFS_RETURN_IF_ERROR(Fill(&run));
    if (run.head.has_value() && run.head->order() < lowest) {
      lowest = run.head->order();
      first = &run.head;
    }
  }
  return first == nullptr ? std::nullopt : std::exchange(*first, std::nullopt);
}

}  // namespace kvfs::journal
