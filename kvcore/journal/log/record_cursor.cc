#include "kvcore/journal/log/record_cursor.h"

#include <utility>

#include "kvcore/journal/log/keys.h"

namespace kvfs::journal {

Result<pb::Record> ReadRecord(replication::LocalStore* store, const Dot& dot) {
  KVFS_ASSIGN_OR_RETURN(const Bytes stored, store->Get(RecordKey(dot)));
  return ParseRecord(stored);
}

RecordCursor::RecordCursor(replication::LocalStore* store, const Frontier& after,
                           const Frontier& upto, ByteView pk)
    : store_(store), uses_index_(!pk.empty()) {
  const auto key = [&](const Dot& dot) { return uses_index_ ? IndexKey(pk, dot) : RecordKey(dot); };
  for (const auto& [actor, last] : Ahead(upto, after)) {
    Run& run = runs_.emplace_back();
    run.actor = actor;
    run.keys = store->Scan(key({actor, CountOf(after, actor) + 1}), key({actor, last}) + '\0');
  }
}

Status RecordCursor::Fill(Run* run) {
  if (run->head.has_value() || !run->keys->Valid()) {
    return run->keys->status();
  }
  if (uses_index_) {
    KVFS_ASSIGN_OR_RETURN(const uint64_t counter, LastNumberOf(run->keys->key()));
    KVFS_ASSIGN_OR_RETURN(run->head, ReadRecord(store_, {run->actor, counter}));
  } else {
    KVFS_ASSIGN_OR_RETURN(run->head, ParseRecord(run->keys->value()));
  }
  run->keys->Next();
  return Status::Ok();
}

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
