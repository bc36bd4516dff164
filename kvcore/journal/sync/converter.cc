#include "kvcore/journal/sync/converter.h"

#include <algorithm>

#include "kvcore/journal/convert/base_item.h"
#include "kvcore/journal/log/keys.h"
#include "kvcore/journal/state/jobs.h"
#include "kvcore/model/pk_items.h"

namespace kvfs::journal {
namespace {

constexpr size_t kConvertedItemsPerBatch = 4096;

std::string MebibytesOf(uint64_t bytes) { return std::to_string((bytes >> 20) + 1) + " MiB"; }

}  // namespace

bool Converter::IsAgreed() const {
  const auto members = shared_.members->Get();
  return shared_.is_member() && shared_.journal->has_tree() &&
         std::ranges::all_of(members->nodes, [this](env::NodeId node) {
           return node == shared_.self() || shared_.base->IsSharedWith(node);
         });
}

Status Converter::failure() const {
  const std::lock_guard lock(mutex_);
  return failure_;
}

void Converter::Log(const std::string& line) const {
  if (parts_.log) {
    parts_.log(line);
  }
}

Task<void> Converter::Run() {
  const std::function<bool()> may_retire = [this] {
    return shared_.base->is_retired() || IsAgreed();
  };
  if (!shared_.journal->is_derived()) {
    (void)co_await Insist(&kConvertJob, &Converter::Convert);
  }
  while (!shared_.base->is_retired() && !shared_.is_closing()) {
    (void)co_await shared_.changed->Await(may_retire, env::kUntilWoken);
    (void)co_await Insist(&kRetireJob, &Converter::RetireIfAgreed);
  }
  if (!shared_.base->is_erased()) {
    (void)co_await Insist(&kRetireJob, &Converter::EraseOldItems);
  }
}

Task<bool> Converter::Insist(const env::JobKind* kind, Task<Status> (Converter::*step)()) {
  const env::Job job(shared_.jobs, *kind);
  while (!shared_.is_closing()) {
    const Status status = co_await (this->*step)();
    job.Report(status, kRetryJobMicros);
    const bool has_failed = !status.ok() && status.code() != Code::kUnavailable;
    {
      const std::lock_guard lock(mutex_);
      failure_ = has_failed ? status : Status::Ok();
    }
    shared_.changed->Notify();
    if (status.ok()) {
      co_return true;
    }
    (void)co_await shared_.Sleep(has_failed ? kRetryJobMicros : kRetryJobMicros / 20);
    co_await shared_.AwaitEvent(job.Patience());
  }
  co_return false;
}

// ---- Converting ----

// The base, the facts and the items are each about as large as the old items.
Task<Status> Converter::CheckSpace() {
  if (has_space_) {
    co_return Status::Ok();
  }
  KVFS_CO_ASSIGN_OR_RETURN(const OldKeys keys, co_await parts_.trunk->ListOldKeys());
  KVFS_CO_ASSIGN_OR_RETURN(const auto space, shared_.journal->store()->GetSpace());
  const uint64_t needed = 3 * keys.bytes;
  if (space.available_bytes < needed) {
    co_return Status::NoSpace("converting the store needs " + MebibytesOf(needed) +
                              " for a while, and " + MebibytesOf(space.available_bytes) +
                              " are free at most; free some space on the disk");
  }
  has_space_ = true;
  co_return Status::Ok();
}

Task<Status> Converter::Convert() {
  const Status fits = co_await CheckSpace();
  KVFS_CO_RETURN_IF_ERROR(fits);
  // Otherwise a commit could land in a trunk that is never read again.
  co_await parts_.trunk->CloseToFiles();
  {
    const auto guard = co_await shared_.journal->LockWrites();
    KVFS_CO_ASSIGN_OR_RETURN(const OldKeys keys, co_await parts_.trunk->ListOldKeys());
    const Status converted = co_await ConvertKeys(&keys);
    KVFS_CO_RETURN_IF_ERROR(converted);
    // Peers build on what they are told of the base, so the switch must find it on the disk.
    const Status synced = co_await parts_.syncer->SyncNow();
    KVFS_CO_RETURN_IF_ERROR(synced);
    KVFS_CO_RETURN_IF_ERROR(shared_.base->Switch());
    const Frontier old_records = shared_.journal->extent().floor;
    shared_.progress->Advance(Stage::kMerged, old_records);
    shared_.progress->Advance(Stage::kFloor, old_records);
    if (!keys.pks.empty()) {
      Log("converted the store");
    }
  }
  total_ = 0;
  parts_.on_converted();
  co_return Status::Ok();
}

Task<Status> Converter::ConvertKeys(const OldKeys* keys) {
  constexpr int64_t kLogMicros = 5'000'000;
  done_ = 0;
  total_ = keys->pks.size();
  int64_t next_log = shared_.Now();
  std::vector<BasePart> parts;
  size_t items = 0;
  for (const Bytes& pk : keys->pks) {
    KVFS_CO_ASSIGN_OR_RETURN(OldKey old, co_await parts_.trunk->OpenOldKey(pk));
    KVFS_CO_ASSIGN_OR_RETURN(const pb::BaseKey known, shared_.base->KeyOf(pk));
    for (bool has_more = HasNewsFor(old.key(), known); has_more;) {
      KVFS_CO_ASSIGN_OR_RETURN(parts.emplace_back(), old.Next(kConvertedItemsPerBatch));
      has_more = !parts.back().end.empty();
      items += parts.back().items.size() + 1;
      if (items >= kConvertedItemsPerBatch) {
        const Status joined = co_await JoinParts(&parts);
        KVFS_CO_RETURN_IF_ERROR(joined);
        items = 0;
      }
    }
    if (shared_.Now() >= next_log) {
      next_log = shared_.Now() + kLogMicros;
      Log("converting the store: " + std::to_string(done_) + " of " + std::to_string(total_) +
          " directories");
    }
    ++done_;
  }
  co_return co_await JoinParts(&parts);
}

Task<Status> Converter::JoinParts(std::vector<BasePart>* parts) {
  co_await env::SleepFor(shared_.scheduler, 0);
  const Status admitted = co_await shared_.journal->store()->Admit(3 * BytesIn(*parts));
  if (!parts->empty()) {
    KVFS_CO_RETURN_IF_ERROR(admitted);
  }
  co_return shared_.is_closing() ? Status::Unavailable("the node is stopping")
                                 : shared_.base->Join(std::exchange(*parts, {}));
}

// ---- Afterwards ----

Task<Status> Converter::RetireIfAgreed() {
  const auto guard = co_await shared_.journal->LockWrites();
  const Status retired =
      IsAgreed() ? shared_.base->Retire(shared_.base->state().digest()) : Status::Ok();
  env::Wake(shared_.jobs);  // settling and drops have waited for it
  co_return retired;
}

Task<Status> Converter::EraseTable(Table table) {
  constexpr size_t kErasuresPerBatch = 1024;
  replication::LocalStore* const store = shared_.journal->store();
  const auto rows = store->Scan(TablePrefix(table), replication::PrefixEnd(TablePrefix(table)));
  while (rows->Valid() && !shared_.is_closing()) {
    std::vector<replication::StoreWrite> writes;
    for (; rows->Valid() && writes.size() < kErasuresPerBatch; rows->Next()) {
      writes.push_back(replication::WriteOf(Bytes(rows->key()), std::nullopt));
    }
    const Status admitted = co_await replication::AdmitEvenIfFull(store, 64 * writes.size());
    KVFS_CO_RETURN_IF_ERROR(admitted);
    KVFS_CO_RETURN_IF_ERROR(store->Apply(std::move(writes), {}).status());
    co_await env::SleepFor(shared_.scheduler, 0);
  }
  co_return rows->status();
}

Task<Status> Converter::EraseOldItems() {
  for (const Table table : {Table::kBaseItem, Table::kBaseKey, Table::kPending, Table::kUnpruned,
                            Table::kIndex, Table::kReceipt}) {
    const Status erased = co_await EraseTable(table);
    KVFS_CO_RETURN_IF_ERROR(erased);
  }
  KVFS_CO_ASSIGN_OR_RETURN(const OldKeys keys, co_await parts_.trunk->ListOldKeys());
  for (auto pk = keys.pks.begin(); pk != keys.pks.end() && !shared_.is_closing();) {
    co_await env::SleepFor(shared_.scheduler, 0);
    const Status admitted = co_await replication::AdmitEvenIfFull(shared_.journal->store(), 4096);
    KVFS_CO_RETURN_IF_ERROR(admitted);
    KVFS_CO_ASSIGN_OR_RETURN(const bool is_done, co_await parts_.trunk->EraseSomeOldItems(*pk));
    if (is_done) {
      ++pk;
    }
  }
  co_return shared_.is_closing() ? Status::Ok() : shared_.base->MarkErased();
}

}  // namespace kvfs::journal
