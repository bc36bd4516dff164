#include "kvcore/journal/vault/download.h"

#include <utility>

namespace kvfs::journal::vault {
namespace {

// From the first record without its chunks on, the rest of the batch goes to the stash.
Task<Status> ApplyReply(const Host* host, Archive* archive, journal::pb::FetchReply* reply,
                        Frontier* stashed) {
  Journal* const journal = host->shared.journal;
  Received received(reply);
  const ChunkReading read = [archive](Bytes id) {
    return archive->reader.ReadChunk(std::move(id));
  };
  const ChunkFetcher::Source source{.width = 4, .vault = &read};
  for (int i = 0; i < reply->records_size(); ++i) {
    const journal::pb::Record* const record = &reply->records(i);
    const Frontier itself{{record->actor(), record->counter()}};
    if (host->shared.is_closing()) {
      co_return Status::Unavailable("the node is stopping");
    }
    if (journal->HasApplied(itself)) {
      continue;
    }
    KVFS_CO_ASSIGN_OR_RETURN(
        const ChunkFetcher::Outcome outcome,
        co_await host->fetcher->FetchFor(&received, i, source, !stashed->empty()));
    if (outcome == ChunkFetcher::Outcome::kComplete && !record->is_trimmed() && stashed->empty()) {
      const Result<bool> applied = co_await journal->Apply(record, MissingChunks::kNote);
      KVFS_CO_RETURN_IF_ERROR(applied.status());
    } else {
      const Status added = co_await host->stash->Add(record);
      KVFS_CO_RETURN_IF_ERROR(added);
      JoinInto(stashed, itself);
    }
  }
  co_return Status::Ok();
}

Task<Status> ApplyBatch(const Host* host, Archive* archive, const pb::Batch* batch) {
  Frontier stashed;
  for (const pb::Item& item : batch->replies()) {
    KVFS_CO_ASSIGN_OR_RETURN(auto reply, co_await archive->reader.ReadReply(item));
    const Status applied = co_await ApplyReply(host, archive, &reply, &stashed);
    KVFS_CO_RETURN_IF_ERROR(applied);
  }
  if (!stashed.empty()) {
    const Status applied = co_await host->stash->Apply(std::move(stashed));
    KVFS_CO_RETURN_IF_ERROR(applied);
  }
  if (!host->shared.journal->HasApplied(RecordsOf(*batch))) {
    co_return Status::Corruption("a batch of the vault skips a change");
  }
  co_return Status::Ok();
}

Task<Status> ApplySupplies(const Host* host, const pb::Batch* batch) {
  Journal* const journal = host->shared.journal;
  for (const pb::InlineBytes& supply : batch->supplies()) {
    const client::ChunkRef file{.home = supply.home(), .ino = supply.ino()};
    KVFS_CO_ASSIGN_OR_RETURN(const bool lacks_bytes,
                             journal->ReadTree([&] { return journal->tree()->LacksBytes(file); }));
    if (lacks_bytes) {
      const Status restored =
          co_await journal->RestoreBytes(file, supply.supplied(), host->random->Next() | 1);
      KVFS_CO_RETURN_IF_ERROR(restored);
    }
  }
  co_return Status::Ok();
}

}  // namespace

Task<Status> Download(const Host* host, Archive* archive, const Contents* contents) {
  const Journal* const journal = host->shared.journal;
  const Files& files = archive->catalog.files();
  for (bool has_grown = true; std::exchange(has_grown, false);) {
    for (const std::string& path : contents->batches) {
      const pb::Batch& batch = files.at(path).batch();
      if (batch.replies().empty() || journal->HasApplied(RecordsOf(batch)) ||
          !journal->HasApplied(BaseOf(batch))) {
        continue;
      }
      const Status applied = co_await ApplyBatch(host, archive, &batch);
      const Status synced = co_await host->syncer->SyncNow();
      KVFS_CO_RETURN_IF_ERROR(applied);
      KVFS_CO_RETURN_IF_ERROR(synced);
      has_grown = true;
    }
  }
  for (const std::string& path : contents->batches) {
    const Status supplied = co_await ApplySupplies(host, &files.at(path).batch());
    KVFS_CO_RETURN_IF_ERROR(supplied);
  }
  if (!journal->HasApplied(contents->records)) {
    co_return Status::Unavailable(
        "this machine lacks changes that the vault no longer lists; connect it once to another "
        "machine");
  }
  co_return Status::Ok();
}

void TakeReports(const Host& host, const Files& files, const Contents& contents) {
  for (const auto& [node, path] : contents.latest) {
    if (node == host.shared.self()) {
      continue;
    }
    const pb::Batch& batch = files.at(path).batch();
    StoredReport report{.millis = files.at(path).millis(),
                        .durable = RecordsOf(batch),
                        .floor = FloorOf(batch),
                        .passed_on = {},
                        .lacks_content = batch.lacks_content()};
    for (const pb::Batch::Acknowledgement& passed : batch.acknowledgements()) {
      report.passed_on[passed.node()] = replication::FromProto(passed.records());
    }
    host.shared.progress->TakeStored(node, std::move(report));
  }
}

}  // namespace kvfs::journal::vault
