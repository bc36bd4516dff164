#include "kvcore/journal/vault/uploader.h"

#include <algorithm>
#include <ranges>
#include <set>
#include <utility>

#include "kvcore/journal/log/keys.h"
#include "kvcore/journal/sync/tree_copier.h"
#include "kvcore/journal/vault/reserve.h"
#include "kvcore/model/cluster_settings.h"

namespace kvfs::journal::vault {
namespace {

constexpr size_t kMessageBytes = 512U << 10;

// Returns what a report says about the settling of records, for comparing.
Bytes SettlementOf(const pb::Batch& batch) {
  pb::Batch part;
  *part.mutable_floor() = batch.floor();
  *part.mutable_acknowledgements() = batch.acknowledgements();
  return part.SerializeAsString();
}

}  // namespace

Result<bool> StoresRecordsAfter(const Journal& journal, const Frontier& held) {
  for (const auto& [actor, last] : Ahead(journal.extent().floor, held)) {
    // A copy of the tree skips records, and pruning deletes the earliest.
    for (const uint64_t counter : {CountOf(held, actor) + 1, last}) {
      KVFS_ASSIGN_OR_RETURN(const bool is_stored,
                            journal.store()->Contains(RecordKey({actor, counter})));
      if (!is_stored) {
        return false;
      }
    }
  }
  return true;
}

Uploader::Uploader(const Host* host, Archive* archive, ChunkUpload* chunks,
                   const Contents* contents, Plan plan)
    : host_(host),
      journal_(host->shared.journal),
      archive_(archive),
      chunks_(chunks),
      contents_(contents),
      plan_(std::move(plan)),
      writer_(archive, host->shared.self(), plan_.pack_bytes,
              /*has_twin=*/plan_.room == Room::kAmple) {
  findings_.defers_new_chunks = plan_.room == Room::kNoNewContent;
}

Task<Result<uint64_t>> Uploader::Run() {
  if (plan_.is_checkpoint) {
    chunks_->Invalidate();  // only a walk finds all withheld bytes
  }
  Status status = co_await Write();
  const Status drained = co_await writer_.Drain();
  env::KeepWorst(&status, drained);
  if (!status.ok()) {
    chunks_->Invalidate();
    co_return status;
  }
  co_return findings_.incomplete.size();
}

Task<Status> Uploader::Write() {
  Status status = co_await chunks_->CatchUp(&writer_, &findings_);
  KVFS_CO_RETURN_IF_ERROR(status);
  // Otherwise a busy writer could keep dropping what the snapshot names.
  host_->drops->Hold();
  status = co_await CompleteChunks();
  host_->drops->Release();
  KVFS_CO_RETURN_IF_ERROR(status);

  KVFS_CO_RETURN_IF_ERROR(FillReport());
  KVFS_CO_RETURN_IF_ERROR(AddSupplies());
  KVFS_CO_ASSIGN_OR_RETURN(const bool has_news, HasNews());
  if (!has_news) {
    co_return Status::Ok();
  }
  status = co_await writer_.EndLargePack();
  KVFS_CO_RETURN_IF_ERROR(status);
  if (plan_.room != Room::kAmple) {  // only after the packs of chunks, which would use up its room
    status = co_await writer_.Drain();
    KVFS_CO_RETURN_IF_ERROR(status);
    status = co_await archive_->storage->Delete(kReservePath);
    KVFS_CO_RETURN_IF_ERROR(status);
  }
  status = co_await AddRecords();
  KVFS_CO_RETURN_IF_ERROR(status);
  if (plan_.is_checkpoint) {
    status = co_await AddTree();
    KVFS_CO_RETURN_IF_ERROR(status);
  }
  co_return co_await writer_.Commit();
}

Task<Status> Uploader::TakeSnapshot() {
  // First, since a report must have all that these members had.
  snapshot_.acknowledged = host_->shared.progress->acknowledged();
  const auto guard = co_await journal_->LockWrites();
  if (!journal_->is_tree_current() || journal_->is_unfinished() || host_->stash->is_applying()) {
    co_return Status::Busy("this machine is applying received changes");
  }
  snapshot_.extent = journal_->extent();
  // A checkpoint has the unsettled records too, so that no member needs to copy its tree.
  snapshot_.base =
      plan_.is_checkpoint ? snapshot_.extent.floor : Meet(plan_.held, snapshot_.extent.applied);
  snapshot_.records.emplace(journal_->store(), snapshot_.base, snapshot_.extent.applied);
  if (plan_.is_checkpoint) {
    snapshot_.tree = ScanTree(journal_->store());
  }
  KVFS_CO_ASSIGN_OR_RETURN(snapshot_.touched, chunks_->TakeTouched());
  host_->shared.progress->NoteContact();
  co_return Status::Ok();
}

Task<Status> Uploader::CompleteChunks() {
  const Status taken = co_await TakeSnapshot();
  KVFS_CO_RETURN_IF_ERROR(taken);
  const Status synced = co_await host_->syncer->SyncNow();  // only durable records are sent
  KVFS_CO_RETURN_IF_ERROR(synced);
  co_return co_await chunks_->Complete(snapshot_.extent.applied, std::move(snapshot_.touched),
                                       &writer_, &findings_);
}

Status Uploader::FillReport() {
  pb::Batch* const batch = writer_.batch();
  SetFrontiers(snapshot_.extent.applied, snapshot_.base, snapshot_.extent.floor, batch);
  KVFS_ASSIGN_OR_RETURN(const std::set<env::NodeId> users, archive_->keyring.Users());
  for (const auto& [node, records] : snapshot_.acknowledged) {
    if (const Counts above = Ahead(records, snapshot_.extent.floor);
        !users.contains(node) && !above.empty()) {
      pb::Batch::Acknowledgement* const passed = batch->add_acknowledgements();
      passed->set_node(node);
      replication::ToProto(above, passed->mutable_records());
    }
  }
  batch->set_lacks_content(!findings_.incomplete.empty());
  for (const client::ChunkRef& file : findings_.withheld) {
    pb::InlineBytes* const withheld = batch->add_withheld();
    withheld->set_home(file.home);
    withheld->set_ino(file.ino);
  }
  *batch->mutable_keep() = plan_.keep;
  ReportFiles();
  return Status::Ok();
}

void Uploader::ReportFiles() {
  const Files& files = archive_->catalog.files();
  pb::Batch* const batch = writer_.batch();
  // The checkpoints of today may go before the files that they have retired.
  const std::set<std::string> listed =
      RetiredBefore(plan_.retention.StartOfDay(archive_->NowMillis()), files, *contents_);
  std::set<std::string> damaged;
  std::set<uint64_t> released;
  for (const auto& [path, file] : files) {
    if (file.is_damaged()) {
      damaged.insert(path);
    }
    // The other machines cannot tell a lost pack from one that is still on its way.
    if (file.writer() == host_->shared.self() && !file.is_retired()) {
      damaged.insert_range(file.batch().packs() | std::views::filter([&](const std::string& pack) {
                             return !files.contains(pack) || !IsReadable(files.at(pack));
                           }));
    }
    if (!file.batch().retired().empty()) {
      released.insert(file.batch().id());
    }
    // A batch may go only if this checkpoint has its records.
    if (plan_.is_checkpoint && file.is_retired() && !listed.contains(path) &&
        CoversAll(snapshot_.extent.applied, RecordsOf(file.batch()))) {
      batch->add_retired(path);
      released.insert(batch->id());
    }
  }
  batch->mutable_damaged()->Assign(damaged.begin(), damaged.end());
  if (!findings_.needs_retired) {
    batch->mutable_released()->Assign(released.begin(), released.end());
  }
}

// A new machine has no inline bytes of deleted files, and another machine may bring one back.
Status Uploader::AddSupplies() {
  constexpr int kMaxSupplies = 2048;
  std::set<client::ChunkRef> wanted;
  for (const bool is_supply : {false, true}) {
    for (const std::string& path : contents_->batches) {
      const pb::KnownFile& file = archive_->catalog.files().at(path);
      for (const auto& one : is_supply ? file.batch().supplies() : file.batch().withheld()) {
        if (!is_supply) {
          wanted.insert({.home = one.home(), .ino = one.ino()});
        } else if (!file.is_retired()) {
          wanted.erase({.home = one.home(), .ino = one.ino()});
        }
      }
    }
  }
  for (const client::ChunkRef& file : wanted) {
    KVFS_ASSIGN_OR_RETURN(Bytes bytes,
                          journal_->ReadTree([&] { return journal_->tree()->InlineBytes(file); }));
    if (!bytes.empty() && writer_.batch()->supplies_size() < kMaxSupplies) {
      pb::InlineBytes* const supply = writer_.batch()->add_supplies();
      supply->set_home(file.home);
      supply->set_ino(file.ino);
      supply->set_supplied(std::move(bytes));
    }
  }
  return Status::Ok();
}

Result<bool> Uploader::HasNews() {
  const pb::Batch& batch = *writer_.batch();
  const auto latest = contents_->latest.find(host_->shared.self());
  if (plan_.is_checkpoint || latest == contents_->latest.end() || writer_.chunk_bytes() > 0 ||
      !batch.base().empty() || !batch.supplies().empty()) {
    return true;
  }
  const pb::KnownFile& previous = archive_->catalog.files().at(latest->second);
  const pb::Batch& reported = previous.batch();
  KVFS_ASSIGN_OR_RETURN(const std::set<env::NodeId> users, archive_->keyring.Users());
  // Other members reach the users only through this machine's reports.
  const bool relays = users.size() > 1 && host_->shared.members->Get()->nodes.size() > users.size();
  const auto is_reported = [](const auto& now, const auto& before) {
    return std::ranges::all_of(now,
                               [&](const auto& one) { return std::ranges::contains(before, one); });
  };
  return RecordsOf(reported) != snapshot_.extent.applied ||
         reported.lacks_content() != batch.lacks_content() ||
         reported.keep().set_millis() < batch.keep().set_millis() ||
         !is_reported(batch.released(), reported.released()) ||
         (findings_.needs_retired && !reported.released().empty()) ||
         !is_reported(batch.damaged(), reported.damaged()) ||
         (relays && SettlementOf(reported) != SettlementOf(batch)) ||
         archive_->NowMillis() - previous.millis() >= kDayMillis;  // to show that it still visits
}

Task<Status> Uploader::AddRecords() {
  for (uint64_t left = Distance(snapshot_.extent.applied, snapshot_.base); left > 0;) {
    journal::pb::FetchReply reply;
    for (size_t bytes = 0; left > 0 && bytes < kMessageBytes; --left) {
      KVFS_CO_ASSIGN_OR_RETURN(auto record, snapshot_.records->Next());
      if (!record.has_value()) {
        co_return Status::Busy("changes have settled during the upload");
      }
      bytes += record->ByteSizeLong();
      *reply.add_records() = std::move(*record);
    }
    const Status added =
        co_await writer_.AddMessage(BatchWriter::Message::kReply, reply.SerializeAsString());
    KVFS_CO_RETURN_IF_ERROR(added);
  }
  co_return Status::Ok();
}

Task<Status> Uploader::AddTree() {
  KVFS_CO_ASSIGN_OR_RETURN(*writer_.batch()->mutable_settings(),
                           replication::ClusterSettings(journal_->store()).Encoded());
  if (writer_.batch()->settings().empty()) {
    co_return Status::Busy("this machine has not received the cluster's settings yet");
  }
  for (bool has_more = true; has_more;) {
    journal::pb::TreePage page;
    KVFS_CO_RETURN_IF_ERROR(FillTreePage(snapshot_.tree.get(), kMessageBytes, &page));
    has_more = page.more();
    const Status added =
        co_await writer_.AddMessage(BatchWriter::Message::kPage, page.SerializeAsString());
    KVFS_CO_RETURN_IF_ERROR(added);
  }
  co_return Status::Ok();
}

}  // namespace kvfs::journal::vault
