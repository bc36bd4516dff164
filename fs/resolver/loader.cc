#include "fs/resolver/loader.h"

#include <algorithm>
#include "fs/model/item_pages.h"
#include "fs/model/names.h"

namespace kvfs::fs::resolver {

Task<Planned<Plan>> Loader::LoadAndPlan(const Goal* goal, std::set<Ino>* directories) const {
  Snapshot snapshot;
  Snapshot::Context context{.name_hash_key = client_->info().name_hash_key,
                            .root = RootOf(client_).ino};
  context.is_replicated = client_->ReplicasOf(keys::DirectoryPk(context.root)) > 1;
  context.defers_references = is_awaited_ && context.is_replicated && !client_->derives_tree();
  while (true) {
    context.now = WallTime(clock_);
    context.hybrid_now = client_->Now();  // later than everything that was read
    snapshot.SetContext(context);
    Planned<Plan> planned = goal->plan(snapshot);
    if (planned.ok() || planned.error().reads.empty()) {
      co_return planned;
    }
    for (const auto& [home, ck] : planned.error().reads.items) {
      directories->insert(home);
    }
    const Errno loaded = co_await Load(&planned.error().reads, &snapshot);
    if (!loaded.ok()) {
      co_return Fail(loaded);
    }
  }
}

Task<Errno> Loader::Load(const Reads* reads, Snapshot* snapshot) const {
  std::vector<Task<bool>> merges;
  for (const Ino directory : reads->merges) {
    merges.push_back(Merge(directory));
  }
  for (size_t i = 0; i < merges.size(); ++i) {
    Task<bool>& merge = merges[i];
    const bool is_merged = co_await merge;
    snapshot->AddMerge(reads->merges[i], is_merged);
  }
  if (!reads->items.empty()) {
    std::vector<client::ItemKey> wanted;
    for (const auto& [home, ck] : reads->items) {
      wanted.emplace_back(keys::DirectoryPk(home), ck);
    }
    auto items = co_await client_->GetMany(std::move(wanted));
    KVFS_CO_RETURN_IF_ERROR(ToErrno(items.status()));
    for (size_t i = 0; i < items->size(); ++i) {
      snapshot->AddItem(reads->items[i], std::move((*items)[i]));
    }
  }
  for (const Range& range : reads->ranges) {
    KVFS_CO_ASSIGN_OR_RETURN(Items items, co_await Scan(&range));
    snapshot->AddRange(range, std::move(items));
  }
  for (const ContentQuery& query : reads->contents) {
    ContentAnswer answer = co_await Answer(&query);
    snapshot->AddAnswer(query, std::move(answer));
  }
  co_return Errno();
}

Task<FsResult<Items>> Loader::Scan(const Range* range) const {
  constexpr uint32_t kPageItems = 1000;
  ItemPages pages(client_, keys::DirectoryPk(range->home), range->prefix,
                  keys::PrefixEnd(range->prefix), std::min(kPageItems, range->limit));
  Items found;
  while (pages.HasMore() && found.size() < range->limit) {
    KVFS_CO_ASSIGN_OR_RETURN(Items page, co_await pages.Next());
    std::ranges::move(page, std::back_inserter(found));
  }
  co_return found;
}

Task<bool> Loader::Merge(Ino directory) const {
  const Result<bool> is_whole = co_await client_->IsWhole(keys::DirectoryPk(directory));
  co_return is_whole.ok() && *is_whole;
}

Task<ContentAnswer> Loader::Answer(const ContentQuery* query) const {
  using Kind = ContentQuery::Kind;
  const FileBytes& first = query->first;
  const FileBytes& second = query->second;
  ContentAnswer answer;
  if (contents_ == nullptr) {
    answer.holds = query->kind == Kind::kAddReferences || query->kind == Kind::kRenewReferences;
  } else if (query->kind == Kind::kCompare) {
    answer.holds = co_await contents_->Compare(&first.record, &first.inline_bytes, &second.record,
                                               &second.inline_bytes);
  } else if (query->kind == Kind::kRead) {
    auto bytes = co_await contents_->Read(&first, query->begin, query->end);
    answer = bytes.ok() ? ContentAnswer{.holds = true, .bytes = std::move(*bytes)}
                        : ContentAnswer{bytes.error()};
  } else if (query->kind == Kind::kAppend) {
    auto file = co_await contents_->Append(&first, &second.inline_bytes);
    answer = file.ok() ? ContentAnswer{.holds = true, .file = std::move(*file)}
                       : ContentAnswer{file.error()};
  } else if (query->kind == Kind::kSurplus) {
    auto drops = co_await contents_->Surplus(query->file, first.record, second.record);
    answer = drops.ok() ? ContentAnswer{.drops = std::move(*drops)} : ContentAnswer{drops.error()};
  } else {
    Task<FsResult<bool>> adding = query->kind == Kind::kAddReferences
                                      ? contents_->AddReferences(query->file, first.record)
                                      : contents_->RenewReferences(query->file, first.record);
    const FsResult<bool> added = co_await adding;
    answer = added.ok() ? ContentAnswer{.holds = *added} : ContentAnswer{added.error()};
  }
  co_return answer;
}

}  // namespace kvfs::fs::resolver
