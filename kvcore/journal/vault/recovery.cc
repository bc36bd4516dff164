#include "kvcore/journal/vault/recovery.h"

#include <algorithm>
#include <deque>
#include <map>
#include <utility>

#include "kvcore/journal/log/keys.h"
#include "kvcore/journal/log/record.h"
#include "kvcore/journal/sync/tree_copier.h"
#include "kvcore/journal/vault/phrase.h"
#include "kvcore/journal/vault/tree_walk.h"
#include "kvcore/model/cluster_settings.h"

namespace kvfs::journal::vault {

Task<Result<std::unique_ptr<Recovery>>> Recovery::Open(Parts parts, Bytes phrase_secret) {
  const Result<Bytes> root = co_await parts.storage->Read(kRootPath, 0, kMaxRootBytes);
  if (root.status().code() == Code::kNotFound) {
    co_return Status::NotFound("there is no vault");
  }
  KVFS_CO_RETURN_IF_ERROR(root.status());
  KVFS_CO_ASSIGN_OR_RETURN(const Founder founder, OpenRoot(*root, phrase_secret));
  std::unique_ptr<Recovery> recovery(new Recovery(parts));
  recovery->membership_ = parts.new_membership(founder);
  recovery->archive_ =
      std::make_unique<Archive>(Keyring::Parts{.secret = ReadingSecretOf(phrase_secret),
                                               .root = *root,
                                               .storage = &recovery->storage_,
                                               .membership = recovery->membership_.get(),
                                               .clock = parts.clock},
                                parts.store, parts.scheduler);
  recovery->chunks_ = std::make_unique<ReadAhead>(
      recovery->archive_.get(), std::bind_front(&client::TreeRules::ChunksBelow, parts.rules));
  co_return std::move(recovery);
}

Bytes Recovery::MessageKey(const pb::Item& item) const {
  return archive_->notes.KeyOf(Note::kMessage, item.digest());
}

Task<Result<bool>> Recovery::FetchMessages(const Contents* contents) {
  std::vector<pb::Item> items;
  for (const std::string& path : contents->chain) {
    const pb::Batch& batch = archive_->catalog.files().at(path).batch();
    for (const pb::Item& item : path == contents->chain.front() ? batch.pages() : batch.replies()) {
      KVFS_CO_ASSIGN_OR_RETURN(const bool is_fetched, parts_.store->Contains(MessageKey(item)));
      if (!is_fetched) {
        items.push_back(item);
      }
    }
  }
  for (size_t next = 0, end = 0; next < items.size();) {
    BulkRead read(archive_.get());
    for (; end < items.size() && !read.IsFull(); ++end) {
      read.Add(items[end]);
    }
    read.Start();
    for (; next < end; ++next) {
      Result<Bytes> message = co_await read.Open(items[next].digest());
      if (message.status().code() == Code::kCorruption) {
        KVFS_CO_RETURN_IF_ERROR(archive_->catalog.MarkDamaged(items[next].file()));
        co_return false;
      }
      KVFS_CO_RETURN_IF_ERROR(message.status());
      const Status admitted = co_await parts_.store->Admit(message->size());
      KVFS_CO_RETURN_IF_ERROR(admitted);
      KVFS_CO_RETURN_IF_ERROR(archive_->notes.Apply(
          {replication::WriteOf(MessageKey(items[next]), std::move(*message))}));
    }
  }
  co_return true;
}

Task<Result<Recovery::State>> Recovery::Rebuild() {
  const Status keys = co_await archive_->keyring.Read();
  KVFS_CO_RETURN_IF_ERROR(keys);
  // A file in which a machine has met damage may still have all that is needed of it.
  const Status listed =
      co_await archive_->catalog.Refresh(/*lists_packs=*/true, /*follows_batches=*/false);
  KVFS_CO_RETURN_IF_ERROR(listed);
  const Files& files = archive_->catalog.files();
  // The messages are checked first, because a batch that is applied in part leaves no sound tree.
  Contents contents;
  for (bool is_sound = false; !is_sound;) {
    contents = Summarize(files);
    if (contents.chain.empty()) {
      contents = Summarize(files, /*takes_incomplete=*/true);
    }
    if (contents.chain.empty()) {
      co_return Status::Corruption(
          "the vault has no complete copy of the folder: its first upload has not ended, or it "
          "has lost files");
    }
    KVFS_CO_ASSIGN_OR_RETURN(is_sound, co_await FetchMessages(&contents));
  }
  const pb::Batch& checkpoint = files.at(contents.chain.front()).batch();
  const Status copied = co_await CopyTree(&checkpoint);
  KVFS_CO_RETURN_IF_ERROR(copied);
  Frontier applied = RecordsOf(checkpoint);
  for (size_t i = 1; i < contents.chain.size(); ++i) {
    const Status added = co_await ApplyRecords(&files.at(contents.chain[i]).batch(), &applied);
    KVFS_CO_RETURN_IF_ERROR(added);
  }
  for (const std::string& path : contents.batches) {
    const pb::Batch& batch = files.at(path).batch();
    for (const pb::InlineBytes& supply : batch.supplies()) {
      const client::ChunkRef file{.home = supply.home(), .ino = supply.ino()};
      const client::RecordId id{{batch.id(), 1}, 0};
      KVFS_CO_RETURN_IF_ERROR(ApplyPlan(tree_.PlanRestore(file, supply.supplied(), id)));
    }
  }
  co_return Describe(contents);
}

Task<Status> Recovery::CopyTree(const pb::Batch* checkpoint) {
  replication::LocalStore* const store = parts_.store;
  KVFS_CO_RETURN_IF_ERROR(replication::ClusterSettings(store).KeepCopy(checkpoint->settings()));
  for (const pb::Item& item : checkpoint->pages()) {
    const Result<Bytes> message = store->Get(MessageKey(item));
    KVFS_CO_ASSIGN_OR_RETURN(auto page, ParseMessage<journal::pb::TreePage>(message));
    const Status admitted = co_await store->Admit(message->size());
    KVFS_CO_RETURN_IF_ERROR(admitted);
    std::vector<replication::StoreWrite> writes;
    for (journal::pb::TreePage::Row& row : *page.mutable_rows()) {
      if (!IsTreeKey(row.key())) {
        co_return Status::Corruption(item.file() + " of the vault has a malformed tree");
      }
      writes.push_back(replication::WriteOf(row.key(), std::move(*row.mutable_value())));
    }
    KVFS_CO_RETURN_IF_ERROR(archive_->notes.Apply(std::move(writes)));
  }
  // Readers of a store tell by this that its tree is derived.
  co_return archive_->notes.Apply({replication::WriteOf(TablePrefix(Table::kBaseState), Bytes())});
}

Status Recovery::ApplyPlan(Result<TreePlan> plan) {
  while (plan.ok()) {
    KVFS_RETURN_IF_ERROR(archive_->notes.Apply(std::move(plan->writes)));
    if (!plan->is_unfinished) {
      return Status::Ok();
    }
    journal::pb::Record head;
    plan = tree_.PlanNextPart(&head);
  }
  return plan.status();
}

Task<Status> Recovery::ApplyRecords(const pb::Batch* batch, Frontier* applied) {
  for (const pb::Item& item : batch->replies()) {
    KVFS_CO_ASSIGN_OR_RETURN(const Bytes message, parts_.store->Get(MessageKey(item)));
    KVFS_CO_ASSIGN_OR_RETURN(const auto reply, ParseReplyItem(item, message));
    const Status admitted = co_await parts_.store->Admit(2 * reply.ByteSizeLong());
    KVFS_CO_RETURN_IF_ERROR(admitted);
    for (const journal::pb::Record& record : reply.records()) {
      if (Has(*applied, DotOf(record))) {
        continue;
      }
      if (record.counter() != CountOf(*applied, record.actor()) + 1 ||
          !CoversAll(*applied, replication::FromProto(record.deps()))) {
        co_return Status::Corruption(item.file() + " of the vault skips a change");
      }
      KVFS_CO_RETURN_IF_ERROR(ApplyPlan(tree_.PlanRecord(record)));
      Raise(applied, record.actor(), record.counter());
    }
  }
  co_return Status::Ok();
}

Result<Recovery::State> Recovery::Describe(const Contents& contents) const {
  State state{.records = contents.records, .writes = {}};
  state.unreadable_batches = archive_->catalog.CountUnreadableBatches();
  std::map<env::NodeId, int64_t> latest;
  for (const auto& [path, file] : archive_->catalog.files()) {
    if (!file.has_batch()) {
      continue;
    }
    if (CoversAll(contents.records, RecordsOf(file.batch()))) {
      latest[file.writer()] = std::max(latest[file.writer()], file.millis());
    } else {
      ++state.unusable_batches;
    }
  }
  KVFS_ASSIGN_OR_RETURN(Machines machines, archive_->keyring.machines());
  for (const auto& [node, millis] : latest) {
    state.writes.push_back({node, machines.members[node].name, millis});
  }
  return state;
}

Task<Result<Recovery::Verdict>> Recovery::ReadContent(std::function<void(uint64_t)> progress) {
  Verdict verdict;
  const VisitChunk read = [&](client::ChunkDrop chunk) -> Task<Result<Bytes>> {
    KVFS_CO_ASSIGN_OR_RETURN(Bytes data, co_await chunks_->Read(Bytes(AsBytes(chunk.id))));
    verdict.bytes += data.size();
    progress(verdict.bytes);
    co_return data;
  };
  struct Announced {
    std::vector<client::ChunkDrop> tops;
    bool lacks_bytes = false;
  };
  std::deque<Announced> files;
  const auto read_until = [&](size_t left) -> Task<Status> {
    for (; files.size() > left; files.pop_front()) {
      const Status done = co_await ForEachChunk(std::move(files.front().tops), parts_.rules, &read);
      chunks_->EndFile();
      const bool is_lost = done.code() == Code::kNotFound || done.code() == Code::kCorruption;
      if (!done.ok() && !is_lost) {
        co_return done;
      }
      verdict.unreadable_files += is_lost || files.front().lacks_bytes ? 1 : 0;
    }
    co_return Status::Ok();
  };
  const VisitFile visit = [&](client::ChunkRef file) -> Task<Status> {
    KVFS_CO_ASSIGN_OR_RETURN(auto tops,
                             tree_.TopChunks(file, client::TreeRules::Kept::kUnlessDeleted));
    KVFS_CO_ASSIGN_OR_RETURN(const bool lacks_bytes, tree_.LacksBytes(file));
    chunks_->Announce(tops);
    files.push_back({std::move(tops), lacks_bytes});
    co_return co_await read_until(ReadAhead::kFilesAhead);
  };
  Status walked = co_await ForEachFile(parts_.store, parts_.rules, parts_.scheduler, &visit);
  if (walked.ok()) {
    walked = co_await read_until(0);
  }
  co_await chunks_->Cancel();
  KVFS_CO_RETURN_IF_ERROR(walked);
  co_return verdict;
}

}  // namespace kvfs::journal::vault
