#include "kvcore/client/item_reader.h"

#include <algorithm>
#include <map>
#include <utility>

#include "kvcore/model/keys.h"
#include "kvcore/model/messages.h"
#include "kvcore/versioning/merge.h"

namespace kvfs::client {

namespace pb = replication::pb;

namespace {

constexpr uint32_t kMaxScanItems = 10'000;
// A scan is more likely to use the following items than a lookup is.
constexpr uint32_t kScanReadAheadFactor = 4;

// Returns nullopt for a tombstone.
Result<std::optional<Item>> ItemOf(const pb::Entry& entry) {
  KVFS_ASSIGN_OR_RETURN(versioning::VersionedValue value, versioning::Decode(entry.value()));
  std::optional<Item> item;
  if (!IsAbsent(value)) {
    item.emplace();
    item->ck = entry.ck();
    item->version = IdOf(value);
    item->siblings = std::move(value.siblings);
  }
  return item;
}

void AddRange(const CkRange& range, uint32_t limit, pb::ReadRequest* request) {
  pb::Range* const added = request->add_ranges();
  added->set_begin(range.begin);
  added->set_end(range.end);
  added->set_limit(limit);
}

// Appends the items of `page` to `found`, and cuts `range` to the part that the page covers.
Status TakePage(const pb::Page& page, CkRange* range, ItemCache::Found* found) {
  for (const pb::Entry& entry : page.entries()) {
    KVFS_ASSIGN_OR_RETURN(std::optional<Item> item, ItemOf(entry));
    if (item.has_value() && item->ck[0] != kIntentTag) {
      found->emplace_back(entry.ck(), std::move(item));
    }
  }
  if (page.more()) {
    range->end = page.entries().empty() ? range->begin : page.entries().rbegin()->ck() + '\0';
  }
  return Status::Ok();
}

}  // namespace

Task<Result<pb::ReadReply>> ItemReader::Read(pb::ReadRequest request, env::Deadline deadline) {
  const Bytes& pk = request.pk();
  parts_.watcher->Used(pk);
  co_await parts_.committer->WaitForApply(pk);
  const ItemCache::Ticket ticket = parts_.cache->Begin(pk, Now());
  AddIntentRange(&request);
  while (true) {
    KVFS_CO_ASSIGN_OR_RETURN(pb::ReadReply reply, co_await parts_.keys->Read(request, deadline));
    if (reply.pages_size() != request.ranges_size()) {
      co_return Status::InvalidArgument("invalid reply from a peer: wrong number of ranges");
    }
    const pb::Page intents = std::move(*reply.mutable_pages(reply.pages_size() - 1));
    reply.mutable_pages()->RemoveLast();
    if (!intents.entries().empty()) {
      KVFS_CO_ASSIGN_OR_RETURN(const bool is_stale,
                               co_await parts_.committer->ApplyCommitted(pk, &intents, deadline));
      if (is_stale) {
        continue;
      }
    }
    // Strong keys, branches and keys with an open commit are not cached.
    parts_.cache->SetKept(pk, !reply.strong());
    if (reply.degraded() || !intents.entries().empty()) {
      parts_.cache->Drop(pk);
    } else {
      parts_.cache->Saw(pk, ticket, replication::FromProto(reply.state()));
    }
    co_return reply;
  }
}

Task<Result<ItemReader::Items>> ItemReader::GetOfKey(Bytes pk, std::vector<Bytes> cks,
                                                     Source source, env::Deadline deadline) {
  KVFS_CO_RETURN_IF_ERROR(replication::CheckUserPk(pk));
  for (const Bytes& ck : cks) {
    KVFS_CO_RETURN_IF_ERROR(replication::CheckUserCk(ck));
  }
  uint32_t read_ahead = 0;
  if (source == Source::kCacheOrReplicas) {
    auto cached = parts_.cache->FindAll(pk, cks, Now());
    if (!cached.has_value()) {  // the last step of an own commit may be about to show them again
      co_await parts_.committer->WaitForApply(pk);
      cached = parts_.cache->FindAll(pk, cks, Now());
    }
    if (cached.has_value()) {
      parts_.watcher->Used(pk);
      co_return std::move(*cached);
    }
    read_ahead = parts_.cache->ReadAheadLimit(pk, Now());
  }
  pb::ReadRequest request;
  request.set_pk(pk);
  for (const Bytes& ck : cks) {
    request.add_cks(ck);
  }
  // The replicas of a contended key seldom agree, so the primary would be asked anyway.
  request.set_settled(source == Source::kCacheOrReplicas && parts_.cache->IsContended(pk, Now()));
  std::vector<CkRange> ranges;
  if (read_ahead > 0) {
    ranges = parts_.cache->ReadAheadRanges(pk, cks);
  }
  for (const CkRange& range : ranges) {
    AddRange(range, read_ahead, &request);
  }
  const ItemCache::Ticket ticket = parts_.cache->Begin(pk, Now());
  KVFS_CO_ASSIGN_OR_RETURN(const pb::ReadReply reply, co_await Read(std::move(request), deadline));

  std::map<ByteView, const pb::Entry*> entries;
  for (const pb::Entry& entry : reply.entries()) {
    entries[entry.ck()] = &entry;
  }
  Items items(cks.size());
  ItemCache::Found found;
  for (size_t i = 0; i < cks.size(); ++i) {
    if (const auto entry = entries.find(cks[i]); entry != entries.end()) {
      KVFS_CO_ASSIGN_OR_RETURN(items[i], ItemOf(*entry->second));
    }
    found.emplace_back(cks[i], items[i]);
  }
  for (size_t i = 0; i < ranges.size(); ++i) {
    KVFS_CO_RETURN_IF_ERROR(TakePage(reply.pages(static_cast<int>(i)), &ranges[i], &found));
  }
  parts_.cache->Read(pk, ticket, replication::FromProto(reply.state()), std::move(found),
                     std::move(ranges));
  co_return items;
}

Task<Result<ItemReader::Items>> ItemReader::Get(std::vector<ItemKey> keys, Source source,
                                                env::Deadline deadline) {
  std::map<Bytes, std::vector<size_t>> indices_by_pk;
  for (size_t i = 0; i < keys.size(); ++i) {
    indices_by_pk[keys[i].pk].push_back(i);
  }
  std::vector<Task<Result<Items>>> reads;
  for (const auto& [pk, indices] : indices_by_pk) {
    std::vector<Bytes> cks;
    for (const size_t i : indices) {
      cks.push_back(std::move(keys[i].ck));
    }
    reads.push_back(GetOfKey(pk, std::move(cks), source, deadline));
  }
  Items items(keys.size());
  Status failure;
  auto next = indices_by_pk.begin();
  for (Task<Result<Items>>& read : reads) {  // also after a failure: none may be left running
    const std::vector<size_t>& indices = (next++)->second;
    Result<Items> found = co_await read;
    failure = failure.ok() ? found.status() : failure;
    for (size_t i = 0; found.ok() && i < indices.size(); ++i) {
      items[indices[i]] = std::move((*found)[i]);
    }
  }
  KVFS_CO_RETURN_IF_ERROR(failure);
  co_return items;
}

Task<Result<ScanPage>> ItemReader::Scan(Bytes pk, CkRange range, uint32_t limit, Source source,
                                        env::Deadline deadline) {
  KVFS_CO_RETURN_IF_ERROR(replication::CheckUserPk(pk));
  limit = std::clamp(limit, 1U, kMaxScanItems);
  if (range.end.empty()) {
    range.end.assign(1, replication::kEndOfUserCks);
  }
  uint32_t read_ahead = 0;
  if (source == Source::kCacheOrReplicas) {
    if (auto cached = parts_.cache->Scan(pk, range, limit, Now())) {
      parts_.watcher->Used(pk);
      co_return std::move(*cached);
    }
    read_ahead = kScanReadAheadFactor * parts_.cache->ReadAheadLimit(pk, Now());
  }
  while (true) {
    pb::ReadRequest request;
    request.set_pk(pk);
    AddRange(range, std::min(limit + read_ahead, kMaxScanItems), &request);
    const ItemCache::Ticket ticket = parts_.cache->Begin(pk, Now());
    KVFS_CO_ASSIGN_OR_RETURN(const pb::ReadReply reply,
                             co_await Read(std::move(request), deadline));
    CkRange covered = range;
    ItemCache::Found found;
    KVFS_CO_RETURN_IF_ERROR(TakePage(reply.pages(0), &covered, &found));
    ScanPage page;
    page.more = reply.pages(0).more() || found.size() > limit;
    for (size_t i = 0; i < found.size() && i < limit; ++i) {
      page.items.push_back(*found[i].second);
    }
    if (read_ahead > 0) {
      parts_.cache->Read(pk, ticket, replication::FromProto(reply.state()), std::move(found),
                         {covered});
    }
    // A short page is not filled up, because the next read may be of a later state.
    if (!page.more || !page.items.empty() || covered.end == range.begin) {
      co_return page;
    }
    range.begin = covered.end;  // the page held only tombstones
  }
}

}  // namespace kvfs::client
