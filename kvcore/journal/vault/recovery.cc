#include "kvcore/journal/vault/recovery.h"

#include <algorithm>
#include <map>
#include <ranges>
#include <set>
#include <utility>

#include "kvcore/journal/log/keys.h"
#include "kvcore/journal/log/record.h"
#include "kvcore/journal/sync/tree_copier.h"
#include "kvcore/journal/vault/phrase.h"
#include "kvcore/journal/vault/root.h"
#include "kvcore/model/cluster_settings.h"

namespace kvfs::journal::vault {

Task<Result<std::unique_ptr<Recovery>>> Recovery::Open(Parts parts, Bytes phrase_secret) {
  std::unique_ptr<Recovery> recovery(new Recovery(parts));
  const Result<Bytes> root = co_await ReadRoot(&recovery->storage_);
  if (root.status().code() == Code::kNotFound) {
    co_return Status::NotFound("there is no vault");
  }
  KVFS_CO_RETURN_IF_ERROR(root.status());
  KVFS_CO_ASSIGN_OR_RETURN(const Founder founder, OpenRoot(*root, phrase_secret));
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

Task<Result<std::optional<std::string>>> Recovery::FetchMessages(const Contents* contents) {
  std::vector<pb::Item> items;
  std::vector<const std::string*> batches;  // of each
  for (const std::string& path : contents->chain) {
    const pb::Batch& batch = archive_->catalog.files().at(path).batch();
    for (const pb::Item& item : path == contents->chain.front() ? batch.pages() : batch.replies()) {
      KVFS_CO_ASSIGN_OR_RETURN(const bool is_fetched, parts_.store->Contains(MessageKey(item)));
      if (!is_fetched) {
        items.push_back(item);
        batches.push_back(&path);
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
        co_return std::optional(*batches[next]);
      }
      KVFS_CO_RETURN_IF_ERROR(message.status());
      const Status admitted = co_await parts_.store->Admit(message->size());
      KVFS_CO_RETURN_IF_ERROR(admitted);
      KVFS_CO_RETURN_IF_ERROR(archive_->notes.Apply(
          {replication::WriteOf(MessageKey(items[next]), std::move(*message))}));
    }
  }
  co_return std::optional<std::string>();
}

Task<Status> Recovery::ReadIndex() {
  const Status keys = co_await archive_->keyring.Read();
  KVFS_CO_RETURN_IF_ERROR(keys);
  // A file in which a machine has met damage may still have all that is needed of it.
  co_return co_await archive_->catalog.Refresh(/*lists_packs=*/true, /*follows_batches=*/false);
}

Task<Result<std::vector<int64_t>>> Recovery::ListStates(int64_t utc_offset_millis) {
  const Status read = co_await ReadIndex();
  KVFS_CO_RETURN_IF_ERROR(read);
  const Files& files = archive_->catalog.files();
  const Retention days{.utc_offset_millis = utc_offset_millis};
  std::vector<int64_t> states;
  for (Selection selection{.rule = Selection::Rule::kReadable};;) {
    const Contents contents = Summarize(files, selection);
    if (contents.chain.empty()) {
      break;
    }
    KVFS_CO_ASSIGN_OR_RETURN(const State state, Describe(contents, selection.until_millis));
    states.push_back(state.millis);
    selection.until_millis = days.StartOfDay(state.millis) - 1;
  }
  std::ranges::reverse(states);
  co_return states;
}

Task<Result<Recovery::State>> Recovery::Rebuild(int64_t until_millis) {
  const Status read = co_await ReadIndex();
  KVFS_CO_RETURN_IF_ERROR(read);
  const Files& files = archive_->catalog.files();
  // The messages are checked first, because a batch that is applied in part leaves no sound tree.
  Selection selection{.rule = Selection::Rule::kReadable, .until_millis = until_millis};
  Contents contents;
  for (bool is_sound = false; !is_sound;) {
    contents = Summarize(files, selection);
    if (contents.chain.empty() && until_millis != INT64_MAX) {
      co_return Status::NotFound(
          "the vault has no state of that time; --list shows those that it has");
    }
    if (contents.chain.empty()) {
      co_return Status::Corruption(
          "the vault has no complete copy of the folder: its first upload has not ended, or it "
          "has lost files");
    }
    KVFS_CO_ASSIGN_OR_RETURN(const auto damaged, co_await FetchMessages(&contents));
    is_sound = !damaged.has_value();
    if (!is_sound) {
      selection.left_out.insert(*damaged);
    }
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
  co_return Describe(contents, until_millis);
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

Result<Recovery::State> Recovery::Describe(const Contents& contents, int64_t until_millis) const {
  State state{.records = contents.records, .writes = {}};
  std::map<env::NodeId, int64_t> latest;
  std::set<uint64_t> unusable;
  std::set<uint64_t> without_twin;
  for (const auto& [path, file] : archive_->catalog.files()) {
    const pb::Batch& batch = file.batch();
    if (batch.has_twin() && !without_twin.insert(batch.id()).second) {
      without_twin.erase(batch.id());
    }
    if (!file.has_batch() || file.millis() > until_millis) {
      continue;
    }
    if (CoversAll(contents.records, RecordsOf(batch))) {
      latest[file.writer()] = std::max(latest[file.writer()], file.millis());
      state.millis = std::max(state.millis, file.millis());
    } else {
      unusable.insert(batch.id());
    }
  }
  if (until_millis == INT64_MAX) {  // freeing leaves gaps among the earlier states
    state.unusable_batches = unusable.size();
    const uint64_t unreadable = archive_->catalog.CountUnreadableBatches();
    state.unreadable_batches = unreadable - std::min<uint64_t>(unreadable, without_twin.size());
  }
  KVFS_ASSIGN_OR_RETURN(Machines machines, archive_->keyring.machines());
  for (const auto& [node, millis] : latest) {
    state.writes.push_back({node, machines.members[node].name, millis});
  }
  return state;
}

}  // namespace kvfs::journal::vault
