#include "kvcore/journal/sync/tree_copier.h"

#include <algorithm>
#include <cassert>

#include "kvcore/journal/log/keys.h"
#include "kvcore/journal/log/record.h"
#include "kvcore/model/pk_items.h"
#include "kvcore/model/wire_compression.h"

namespace kvfs::journal {
namespace {

constexpr size_t kTreePageBytes = 512U << 10;
constexpr int64_t kTreePageMicros = 30'000'000;

// Returns what is to be stored under a key of the tree, if anything.
Result<std::optional<Bytes>> Filtered(ByteView key, Bytes value, client::CopyFilter* filter) {
  if (const Bytes rows = TablePrefix(Table::kTreeRow); key.starts_with(rows)) {
    KVFS_ASSIGN_OR_RETURN(Bytes row, filter->FilterRow(key.substr(rows.size()), std::move(value)));
    return std::optional(std::move(row));
  }
  if (!key.starts_with(TablePrefix(Table::kTreeItem))) {
    return std::optional(std::move(value));
  }
  const auto [pk, ck] = replication::SplitItemKey(key);
  KVFS_ASSIGN_OR_RETURN(versioning::VersionedValue item, versioning::Decode(value));
  for (versioning::Sibling& sibling : item.siblings) {
    KVFS_ASSIGN_OR_RETURN(std::optional<Bytes> kept,
                          filter->FilterItem(pk, ck, std::move(sibling.value)));
    if (!kept.has_value()) {
      return kept;
    }
    sibling.value = std::move(*kept);
  }
  Bytes encoded;
  versioning::Encode(item, &encoded);
  return std::optional(std::move(encoded));
}

}  // namespace

bool IsTreeKey(ByteView key) {
  return std::ranges::any_of(std::array{Table::kTreeItem, Table::kTreeRow, Table::kTreeJob},
                             [key](Table table) { return key.starts_with(TablePrefix(table)); });
}

std::unique_ptr<replication::StoreIterator> ScanTree(replication::LocalStore* store) {
  return store->Scan(TablePrefix(Table::kTreeItem),
                     replication::PrefixEnd(TablePrefix(Table::kTreeJob)));
}

Status FillTreePage(replication::StoreIterator* rows, size_t max_bytes, pb::TreePage* page) {
  for (size_t bytes = 0; rows->Valid() && bytes < max_bytes; rows->Next()) {
    if (IsTreeKey(rows->key())) {
      pb::TreePage::Row* const row = page->add_rows();
      row->set_key(Bytes(rows->key()));
      row->set_value(Bytes(rows->value()));
      bytes += row->key().size() + row->value().size();
    }
  }
  KVFS_RETURN_IF_ERROR(rows->status());
  page->set_more(rows->Valid());
  return Status::Ok();
}

// ---- The source ----

Task<Result<pb::TreePage>> TreeCopier::Serve(env::NodeId from, pb::TreeRequest request) {
  Journal* const journal = shared_.journal;
  pb::TreePage page;
  Snapshot snapshot{.copy = request.copy()};
  if (request.page() == 0) {
    // Two nodes that are both copying must not wait for each other's write lock.
    if (!journal->is_tree_current() || stash_->is_applying() || is_asking_) {
      co_return Status::Unavailable("the peer is catching up itself");
    }
    {
      const auto guard = co_await journal->LockWrites();
      if (!journal->is_tree_current() || journal->is_unfinished()) {
        co_return Status::Unavailable("the peer is catching up itself");
      }
      snapshot.rows = ScanTree(journal->store());
      replication::ToProto(journal->extent().applied.ToCounts(), page.mutable_records());
    }
    const Status synced = co_await syncer_->SyncNow();  // only durable records are sent
    KVFS_CO_RETURN_IF_ERROR(synced);
  } else {
    const std::lock_guard lock(mutex_);
    const auto found = snapshots_.find(from);
    if (found == snapshots_.end() || found->second.copy != request.copy() ||
        found->second.next_page != request.page()) {
      co_return Status::Unavailable("the peer no longer has that snapshot of its tree");
    }
    snapshot = std::move(snapshots_.extract(found).mapped());
  }
  const size_t limit = std::min<size_t>(kTreePageBytes, shared_.max_fetch_bytes);
  KVFS_CO_RETURN_IF_ERROR(FillTreePage(snapshot.rows.get(), limit, &page));
  if (page.more()) {
    snapshot.next_page = request.page() + 1;
    snapshot.used_micros = shared_.Now();
    const std::lock_guard lock(mutex_);
    snapshots_[from] = std::move(snapshot);
  }
  co_return page;
}

void TreeCopier::ForgetOldSnapshots() {
  const std::lock_guard lock(mutex_);
  std::erase_if(snapshots_, [this](const auto& one) {
    return shared_.Now() - one.second.used_micros > kTreePageMicros;
  });
}

// ---- The copy ----

Task<Result<pb::TreePage>> TreeCopier::AskFor(env::NodeId peer, pb::TreeRequest request) {
  pb::FetchRequest fetch;
  *fetch.mutable_tree() = std::move(request);
  Bytes body = fetch.SerializeAsString();
  const Result<Bytes> answer = co_await shared_.peers->Call(
      peer, replication::Method::kJournalFetch, std::move(body), kTreePageMicros);
  KVFS_CO_RETURN_IF_ERROR(answer.status());
  co_return ParseMessage<pb::TreePage>(replication::Decompress(*answer, 2 * kMaxRecordBytes));
}

// The copy is written over the old tree, so that history saves only the items that differ.
Task<Status> TreeCopier::EraseMissing(replication::StoreIterator* old, const pb::TreePage* page) {
  constexpr size_t kErasuresPerBatch = 1024;
  const auto& rows = page->rows();
  const auto is_covered = [&] {
    return old->Valid() && (!page->more() || (!rows.empty() && old->key() <= rows.rbegin()->key()));
  };
  const auto key_of = [](const pb::TreePage::Row& row) { return ByteView(row.key()); };
  while (is_covered()) {
    std::vector<replication::StoreWrite> writes;
    for (; is_covered() && writes.size() < kErasuresPerBatch; old->Next()) {
      if (IsTreeKey(old->key()) && !std::ranges::binary_search(rows, old->key(), {}, key_of)) {
        writes.push_back(replication::WriteOf(Bytes(old->key()), std::nullopt));
      }
    }
    KVFS_CO_RETURN_IF_ERROR(
        co_await replication::AdmitEvenIfFull(shared_.journal->store(), 64 * writes.size()));
    KVFS_CO_RETURN_IF_ERROR(shared_.journal->WriteCopy(std::move(writes)));
  }
  co_return old->status();
}

// Each file with chunks gets a content job, which fetches them.
Task<Status> TreeCopier::StorePage(pb::TreePage* page, uint64_t copy, client::CopyFilter* filter) {
  replication::LocalStore* const store = shared_.journal->store();
  const Status admitted = co_await store->Admit(page->ByteSizeLong());
  KVFS_CO_RETURN_IF_ERROR(admitted);
  const Bytes rows = TablePrefix(Table::kTreeRow);
  std::vector<replication::StoreWrite> writes;
  for (pb::TreePage::Row& row : *page->mutable_rows()) {
    if (!IsTreeKey(row.key())) {
      co_return Status::InvalidArgument("invalid message from a peer: no key of a tree");
    }
    std::optional<Bytes> value = std::move(*row.mutable_value());
    if (filter != nullptr) {
      KVFS_CO_ASSIGN_OR_RETURN(value, Filtered(row.key(), std::move(*value), filter));
    }
    if (value.has_value() && row.key().starts_with(rows)) {
      const ByteView key = ByteView(row.key()).substr(rows.size());
      for (const client::ChunkRef& file :
           shared_.journal->tree()->rules()->FilesWithChunks(key, *value)) {
        writes.push_back(ContentJobWrite(file.ino, {.home = file.home}, {copy, 0}));
      }
    }
    writes.push_back(replication::WriteOf(std::move(*row.mutable_key()), std::move(value)));
  }
  co_return shared_.journal->WriteCopy(std::move(writes));
}

Task<Status> TreeCopier::CopyIfNeeded(env::NodeId peer, Frontier floor, uint64_t order,
                                      uint64_t digest) {
  Journal* const journal = shared_.journal;
  const auto guard = co_await journal->LockWrites();
  if (shared_.base->is_retired() && journal->has_tree() && journal->HasApplied(floor)) {
    co_return Status::Ok();  // from another peer
  }
  pb::TreeRequest request;
  request.set_copy(NewCopyId());
  // The old tree stays until a peer has answered.
  is_asking_ = true;
  Result<pb::TreePage> first = co_await AskFor(peer, request);
  is_asking_ = false;
  KVFS_CO_ASSIGN_OR_RETURN(pb::TreePage page, std::move(first));
  const Frontier records = replication::FromProto(page.records());
  // This node's own records below its floor are deleted, so they could not be applied again.
  if (!CoversAll(records, floor) || !CoversAll(records, journal->extent().floor)) {
    if (shared_.base->is_retired() || !CoversAll(records, floor)) {
      co_return Status::Unavailable(
          "the peer's tree is behind this node's. That lasts only if the two had removed each "
          "other over 30 days ago; then copy the changes out of one, and let it join again");
    }
    co_return Status::InvalidArgument(
        "this machine has unsent changes from before its conversion, which the cluster "
        "reached without it; copy them out, and join again with an empty data directory");
  }
  const PageSource pages = [&](uint64_t number) {
    request.set_page(number);
    return AskFor(peer, request);
  };
  Copy copy{request.copy(), records, std::move(floor), order, digest, peer};
  co_return co_await Replace(std::move(copy), std::move(page), &pages);
}

Task<Status> TreeCopier::CopyStored(const PageSource* pages, Frontier records, Frontier floor) {
  Journal* const journal = shared_.journal;
  assert(shared_.base->is_retired());
  const auto guard = co_await journal->LockWrites();
  const Journal::Extent extent = journal->extent();
  if (journal->has_tree() && CoversAll(extent.applied, floor)) {
    co_return Status::Ok();  // from a peer
  }
  if (!CoversAll(records, extent.floor)) {
    co_return Status::Busy("changes have settled meanwhile");
  }
  KVFS_CO_ASSIGN_OR_RETURN(pb::TreePage page, co_await (*pages)(0));
  // Each record advances the Lamport clock by one at most.
  const uint64_t order = extent.order + Distance(floor, extent.applied);
  Copy copy{
      .id = NewCopyId(), .records = std::move(records), .floor = std::move(floor), .order = order};
  co_return co_await Replace(std::move(copy), std::move(page), pages);
}

uint64_t TreeCopier::NewCopyId() {
  const std::lock_guard lock(mutex_);
  return shared_.journal->actor() + ++copies_;
}

Task<Status> TreeCopier::Replace(Copy copy, pb::TreePage page, const PageSource* pages) {
  Journal* const journal = shared_.journal;
  // A machine that has been in use may have renamed a deleted file, which then needs its bytes.
  const std::unique_ptr<client::CopyFilter> filter =
      journal->is_complete() ? nullptr : journal->tree()->rules()->NewCopyFilter();
  const Status sealed = co_await journal->SealLocked();
  KVFS_CO_RETURN_IF_ERROR(sealed);
  KVFS_CO_RETURN_IF_ERROR(journal->DiscardTree(copy.source));
  KVFS_CO_RETURN_IF_ERROR(shared_.base->Retire(copy.digest));
  const auto old = ScanTree(journal->store());
  for (uint64_t next = 1;; ++next) {
    KVFS_CO_RETURN_IF_ERROR(co_await EraseMissing(old.get(), &page));
    KVFS_CO_RETURN_IF_ERROR(co_await StorePage(&page, copy.id, filter.get()));
    if (!page.more()) {
      break;
    }
    KVFS_CO_ASSIGN_OR_RETURN(page, co_await (*pages)(next));
  }
  co_return journal->AdoptTree(copy.records, copy.floor, copy.order);
}

}  // namespace kvfs::journal
