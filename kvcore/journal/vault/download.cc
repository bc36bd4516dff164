#include "kvcore/journal/vault/download.h"

#include <algorithm>
#include <utility>

namespace kvfs::journal::vault {
namespace {

bool IsDamagedOrGone(const Status& status) {
  return status.code() == Code::kCorruption || status.code() == Code::kNotFound;
}

// Whether `later` deletes a file that `record` writes, or drops one of its chunks.
Result<bool> TakesBack(const journal::pb::Record& later, const journal::pb::Record& record,
                       const client::TreeRules* rules) {
  KVFS_ASSIGN_OR_RETURN(const auto unlinked, rules->FilesUnlinkedBy(later.facts()));
  std::set<ByteView> dropped;
  for (const journal::pb::Reference& drop : later.drops()) {
    dropped.insert(drop.id());
  }
  return std::ranges::any_of(record.puts(), [&](const journal::pb::Reference& put) {
    return dropped.contains(put.id()) ||
           std::ranges::contains(unlinked, put.ref().ino(), &client::ChunkRef::ino);
  });
}

}  // namespace

Task<Result<Download::Outcome>> Download::Run() {
  Outcome outcome;
  for (bool goes_on = true; goes_on;) {
    outcome.readable = Summarize(files(), selection_);
    KVFS_CO_ASSIGN_OR_RETURN(goes_on, co_await RunRound(&outcome.readable));
  }
  if (journal_->is_tree_current()) {
    for (const std::string& path : outcome.readable.batches) {
      const Status supplied = co_await ApplySupplies(&files().at(path).batch());
      KVFS_CO_RETURN_IF_ERROR(supplied);
    }
  }
  outcome.has_all = journal_->HasApplied(outcome.readable.records);
  if (obstacle_.ok()) {
    KVFS_CO_RETURN_IF_ERROR(NoteUnusable());
  }
  outcome.obstacle = obstacle_;
  co_return outcome;
}

Task<Result<bool>> Download::RunRound(const Contents* readable) {
  const auto note = [this](Step step, const std::string& path) {
    if (step == Step::kUnreadable) {
      selection_.left_out.insert(path);
    } else if (step == Step::kHeldUp) {
      held_up_.insert(files().at(path).batch().id());
    }
  };
  bool has_changed = false;
  for (const std::string& path : BatchesAfter(journal_->extent().applied, files(), *readable)) {
    const pb::Batch& batch = files().at(path).batch();
    if (!journal_->has_tree() || held_up_.contains(batch.id()) ||
        journal_->HasApplied(RecordsOf(batch)) || !journal_->HasApplied(BaseOf(batch))) {
      continue;
    }
    const Result<Step> step = co_await ApplyBatch(path, readable);
    const Status synced = co_await host_->syncer->SyncNow();
    KVFS_CO_RETURN_IF_ERROR(step.status());
    KVFS_CO_RETURN_IF_ERROR(synced);
    note(*step, path);
    has_changed = true;
  }
  if (has_changed || !obstacle_.ok() || readable->chain.empty()) {
    co_return has_changed;
  }
  // A store from a backup may lack records that the vault has freed.
  const std::string& checkpoint = readable->chain.front();
  if (journal_->has_tree() && journal_->HasApplied(BaseOf(files().at(checkpoint).batch()))) {
    co_return false;
  }
  KVFS_CO_ASSIGN_OR_RETURN(const Step step, co_await CopyTree(checkpoint));
  note(step, checkpoint);
  co_return true;
}

// ---- Batches ----

Task<Result<Bytes>> Download::ReadChunk(Bytes id, Application* application) {
  Result<Bytes> data = co_await archive_->reader.ReadChunk(id);
  if (!IsDamagedOrGone(data.status())) {
    co_return data;
  }
  KVFS_CO_ASSIGN_OR_RETURN(const Catalog::Copies copies, archive_->catalog.Locate(id));
  const std::lock_guard lock(mutex_);
  for (const Location& location : copies.all) {
    application->wanted.insert(location.file());
  }
  for (const std::string& pack : application->file->batch().packs()) {
    if (copies.all.empty() && (!files().contains(pack) || !IsReadable(files().at(pack)))) {
      application->wanted.insert(pack);
    }
  }
  co_return data;
}

// From the first record without its chunks on, the rest of the batch goes to the stash.
Task<Status> Download::ApplyReply(journal::pb::FetchReply* reply, Application* application) {
  Frontier& stashed = application->stashed;
  Received received(reply);
  const ChunkReading read = [&](Bytes id) { return ReadChunk(std::move(id), application); };
  const ChunkFetcher::Source source{.width = 4, .vault = &read};
  for (int i = 0; i < reply->records_size(); ++i) {
    const journal::pb::Record* const record = &reply->records(i);
    const Frontier itself{{record->actor(), record->counter()}};
    if (host_->shared.is_closing()) {
      co_return Status::Unavailable("the node is stopping");
    }
    if (journal_->HasApplied(itself)) {
      continue;
    }
    const auto fetched = co_await host_->fetcher->FetchFor(&received, i, source, !stashed.empty());
    if (!fetched.ok()) {
      unfit_ = *record;
      co_return fetched.status();
    }
    if (*fetched == ChunkFetcher::Outcome::kComplete && !record->is_trimmed() && stashed.empty()) {
      const Result<bool> applied = co_await journal_->Apply(record, MissingChunks::kNote);
      KVFS_CO_RETURN_IF_ERROR(applied.status());
    } else {
      const Status added = co_await host_->stash->Add(record);
      KVFS_CO_RETURN_IF_ERROR(added);
      JoinInto(&stashed, itself);
    }
  }
  co_return Status::Ok();
}

// Applying the batch would replace a readable version by one that is not.
Result<bool> Download::AwaitsContent(const Application& application) {
  const env::NodeId writer = application.file->writer();
  KVFS_ASSIGN_OR_RETURN(const std::set<env::NodeId> users, archive_->keyring.Users());
  const auto awaited = std::ranges::find_if(application.wanted, [&](const std::string& path) {
    return !IsReplaced(path, application.file->batch(), files(), *sound_);
  });
  if (awaited == application.wanted.end() || writer == host_->shared.self() ||
      !users.contains(writer)) {
    return false;
  }
  KVFS_ASSIGN_OR_RETURN(const std::string name, NameOf(writer));
  const std::string waits = "the changes of " + name + " wait, because " + *awaited;
  if (files().contains(*awaited) && IsReadable(files().at(*awaited))) {
    env::KeepWorst(&obstacle_,
                   Status::Corruption(waits + " is damaged. The next visit of that machine repairs "
                                              "it; if the machine is lost, run `kvfs remove`"));
  } else {
    env::KeepWorst(&obstacle_, Status::Unavailable(waits + " has not arrived"));
  }
  return true;
}

Task<Result<Download::Step>> Download::ApplyBatch(std::string path, const Contents* readable) {
  Application application{.file = &files().at(path)};
  const pb::Batch& batch = application.file->batch();
  for (const pb::Item& item : batch.replies()) {
    Result<journal::pb::FetchReply> reply = co_await archive_->reader.ReadReply(item);
    if (IsDamagedOrGone(reply.status())) {
      co_return Step::kUnreadable;
    }
    KVFS_CO_RETURN_IF_ERROR(reply.status());
    const Status applied = co_await ApplyReply(&*reply, &application);
    if (applied.code() == Code::kNoSpace) {
      co_return co_await PassOverUnfit(readable);
    }
    KVFS_CO_RETURN_IF_ERROR(applied);
  }
  if (!application.stashed.empty()) {
    KVFS_CO_ASSIGN_OR_RETURN(const bool waits, AwaitsContent(application));
    if (waits) {
      co_return Step::kHeldUp;
    }
    const Status applied = co_await host_->stash->Apply(std::move(application.stashed));
    KVFS_CO_RETURN_IF_ERROR(applied);
  }
  if (!journal_->HasApplied(RecordsOf(batch))) {
    co_return Status::Corruption("a batch of the vault skips a change");
  }
  co_return Step::kDone;
}

Task<Result<Download::Step>> Download::PassOverUnfit(const Contents* readable) {
  const std::vector<std::string> pending =
      BatchesAfter(journal_->extent().applied, files(), *readable);
  bool is_taken_back = false;
  Frontier stashed;
  for (const std::string& path : pending) {
    for (const pb::Item& item : files().at(path).batch().replies()) {
      KVFS_CO_ASSIGN_OR_RETURN(const auto reply, co_await archive_->reader.ReadReply(item));
      for (const journal::pb::Record& record : reply.records()) {
        if (!is_taken_back && record.order() > unfit_.order()) {
          KVFS_CO_ASSIGN_OR_RETURN(is_taken_back,
                                   TakesBack(record, unfit_, journal_->tree()->rules()));
        }
        const Status added = co_await host_->stash->Add(&record);
        KVFS_CO_RETURN_IF_ERROR(added);
        JoinInto(&stashed, Frontier{{record.actor(), record.counter()}});
      }
    }
  }
  if (!is_taken_back) {
    env::KeepWorst(&obstacle_,
                   Status::IoError("this machine's disk has no room for its changes; free space "
                                   "here, or delete what does not fit where it was written"));
    co_return Step::kHeldUp;
  }
  // The chunks that are still needed follow when the drops have made room.
  const Status applied = co_await host_->stash->Apply(std::move(stashed));
  KVFS_CO_RETURN_IF_ERROR(applied);
  co_return Step::kDone;
}

Task<Status> Download::ApplySupplies(const pb::Batch* batch) {
  for (const pb::InlineBytes& supply : batch->supplies()) {
    const client::ChunkRef file{.home = supply.home(), .ino = supply.ino()};
    KVFS_CO_ASSIGN_OR_RETURN(const bool lacks_bytes, journal_->ReadTree([&] {
      return journal_->tree()->LacksBytes(file);
    }));
    if (lacks_bytes) {
      const Status restored =
          co_await journal_->RestoreBytes(file, supply.supplied(), host_->random->Next() | 1);
      KVFS_CO_RETURN_IF_ERROR(restored);
    }
  }
  co_return Status::Ok();
}

// ---- The tree ----

Task<Result<Download::Step>> Download::CopyTree(std::string checkpoint) {
  const pb::Batch& batch = files().at(checkpoint).batch();
  // A peer has more recent records, and this machine's stream copies its tree.
  const bool has_peer = host_->shared.progress->ReachableMembers().size() > 1;
  if (has_peer || !CoversAll(RecordsOf(batch), journal_->extent().floor)) {
    obstacle_ = Status::Unavailable(
        "this machine lacks changes that the vault no longer lists; connect it once to another "
        "machine");
    co_return Step::kHeldUp;
  }
  // The present tree stays unless the copy can succeed.
  for (const auto* const items : {&batch.pages(), &batch.replies()}) {
    for (const pb::Item& item : *items) {
      const Result<Bytes> message = co_await archive_->reader.Read(item);
      if (IsDamagedOrGone(message.status())) {
        co_return Step::kUnreadable;
      }
      KVFS_CO_RETURN_IF_ERROR(message.status());
    }
  }
  upkeep_->set_is_copying_tree(true);
  KVFS_CO_RETURN_IF_ERROR(archive_->notes.Put(Note::kUpkeep, {}, *upkeep_));
  const TreeCopier::PageSource pages = [&](uint64_t number) -> Task<Result<journal::pb::TreePage>> {
    if (std::cmp_greater_equal(number, batch.pages_size())) {
      co_return Status::Corruption(checkpoint + " of the vault has a malformed tree");
    }
    const Result<Bytes> page =
        co_await archive_->reader.Read(batch.pages(static_cast<int>(number)));
    co_return ParseMessage<journal::pb::TreePage>(page);
  };
  const Status copied = co_await host_->copier->CopyStored(&pages, RecordsOf(batch), BaseOf(batch));
  KVFS_CO_RETURN_IF_ERROR(copied);
  const Journal::Extent extent = journal_->extent();
  host_->shared.progress->Advance(Stage::kFloor, extent.floor, extent.order);
  host_->shared.changed->Notify();
  const Status synced = co_await host_->syncer->SyncNow();
  KVFS_CO_RETURN_IF_ERROR(synced);
  co_return Step::kDone;
}

// ---- Reports ----

Result<std::string> Download::NameOf(env::NodeId writer) const {
  KVFS_ASSIGN_OR_RETURN(const Machines machines, archive_->keyring.machines());
  const auto member = machines.members.find(writer);
  if (member == machines.members.end()) {
    return std::string("a removed machine");
  }
  return member->second.name.empty() ? "machine " + std::to_string(writer) : member->second.name;
}

Status Download::NoteUnusable() {
  KVFS_ASSIGN_OR_RETURN(const std::set<env::NodeId> users, archive_->keyring.Users());
  for (const auto& [path, file] : files()) {
    if (!file.has_batch() || journal_->HasApplied(RecordsOf(file.batch()))) {
      continue;
    }
    KVFS_ASSIGN_OR_RETURN(const std::string name, NameOf(file.writer()));
    const std::string what = "an upload of " + name + " follows one that is missing or damaged";
    // A cloud folder may deliver the earlier one later.
    obstacle_ = users.contains(file.writer())
                    ? Status::Unavailable(what + "; the next visit of that machine repairs this")
                    : Status::Corruption(what + "; `kvfs vault check --tidy` gives its changes up");
    break;
  }
  return Status::Ok();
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
