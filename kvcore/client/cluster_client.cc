#include "kvcore/client/cluster_client.h"

#include <algorithm>
#include <map>
#include <set>
#include <string>
#include <utility>

#include "kvcore/model/cluster_items.h"
#include "kvcore/model/keys.h"
#include "kvcore/model/messages.h"
#include "kvcore/proto/storage.pb.h"
#include "kvcore/versioning/merge.h"

namespace kvfs::client {

using replication::kClusterPk;
using replication::kInfoCk;
using replication::Method;
namespace pb = replication::pb;

namespace {

constexpr int64_t kAskMicros = 5'000'000;
constexpr uint32_t kMaxScanItems = 10'000;

uint64_t NonZero(env::Random* random) {
  uint64_t number = 0;
  while (number == 0) {
    number = random->Next();
  }
  return number;
}

// Nothing where users are to see no item.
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

ItemCacheOptions RecentOf(const ClusterClientOptions& options) {
  ItemCacheOptions recent = options.recent;
  if (options.is_beside_journal ||
      (options.read_level.has_value() && !IsWeak(*options.read_level))) {
    recent.max_age_micros = 0;
  }
  return recent;
}

ChunkClientOptions ChunksOf(const ClusterClientOptions& options) {
  ChunkClientOptions chunks = options.chunks;
  chunks.partition_bits = options.partition_bits;
  chunks.level = options.write_level;
  chunks.datacentre = options.coordinator.datacentre;
  return chunks;
}

NearWritesOptions NearOf(const ClusterClientOptions& options) {
  NearWritesOptions near = options.near;
  near.partition_bits = options.partition_bits;
  near.datacentre = options.coordinator.datacentre;
  return near;
}

template <typename Options>
Options WithPartitionBits(Options options, uint32_t partition_bits) {
  options.partition_bits = partition_bits;
  return options;
}

}  // namespace

ClusterClient::ClusterClient(ClusterClientOptions options, Bytes cluster_id, Parts parts)
    : options_(options),
      parts_(std::move(parts)),
      ops_(NonZero(parts_.random)),
      recent_(RecentOf(options)),
      hybrid_clock_(versioning::kMaxClockLeadMillis),
      peers_(options.peers, parts_.peers, parts_.placement, parts_.clock, parts_.scheduler),
      coordinator_(WithPartitionBits(options.coordinator, options.partition_bits), &peers_, &peers_,
                   parts_.clock, parts_.scheduler),
      wide_(options.write_level, options.partition_bits, &peers_, parts_.clock, parts_.scheduler),
      near_(NearOf(options), &peers_, parts_.clock, parts_.scheduler),
      chunks_(ChunksOf(options), &peers_, &peers_, parts_.clock, parts_.scheduler),
      drops_(WithPartitionBits(options.drops, options.partition_bits), &peers_, &peers_, &chunks_,
             parts_.clock, parts_.scheduler),
      watcher_(options.watcher, options.partition_bits, ops_.session(),
               {.nodes = parts_.nodes,
                .peers = &peers_,
                .clock = parts_.clock,
                .scheduler = parts_.scheduler}),
      keys_({.available = options.available,
             .is_beside_journal = options.is_beside_journal,
             .read_level = options.read_level.value_or(Level::kQuorum),
             .write_level = options.write_level,
             .seen_pks = options.seen_pks,
             .merge_micros = options.merge_micros,
             .branched = options.branched},
            {.coordinator = &coordinator_,
             .ops = &ops_,
             .near = &near_,
             .cache = &recent_,
             .watcher = &watcher_,
             .files = parts_.files,
             .clock = parts_.clock,
             .scheduler = parts_.scheduler}),
      committer_(
          {.abort_after_micros = options.patience_micros, .backoff_micros = options.retry_micros},
          {.keys = &keys_,
           .coordinator = &coordinator_,
           .ops = &ops_,
           .watcher = &watcher_,
           .clock = parts_.clock,
           .scheduler = parts_.scheduler,
           .random = parts_.random}),
      ids_({.realm = options.realm,
            .inode_block = options.inode_block,
            .inode_gap = options.inode_gap,
            .timeout_micros = options.timeout_micros},
           {.coordinator = &coordinator_,
            .ops = &ops_,
            .reserve = parts_.reserve,
            .clock = parts_.clock,
            .scheduler = parts_.scheduler,
            .random = parts_.random}) {
  info_.cluster_id = std::move(cluster_id);
  info_.partition_bits = options.partition_bits;
  info_.storage_epoch = ops_.session();
  info_.realm = options.realm;
}

Task<Result<std::unique_ptr<ClusterClient>>> ClusterClient::Open(ClusterClientOptions options,
                                                                 Bytes cluster_id, Parts parts) {
  std::unique_ptr<ClusterClient> client(
      new ClusterClient(options, std::move(cluster_id), std::move(parts)));
  Status loaded = co_await client->LoadInfo();
  if (loaded.ok()) {
    // The key is drawn when a cluster is made, so it tells clusters of one name apart.
    loaded = client->keys_.Start(static_cast<uint32_t>(client->info_.name_hash_key.k0));
  }
  if (!loaded.ok()) {
    co_await client->Close();
    co_return loaded;
  }
  client->ids_.Start();
  co_return std::move(client);
}

void ClusterClient::SetChangeListener(ChangeListener listener) {
  if (!listener) {
    watcher_.SetListener({});
    return;
  }
  watcher_.SetListener([this, listener = std::move(listener)](const std::vector<Change>& changes) {
    for (const Change& change : changes) {
      change.pk.empty() ? recent_.Clear() : recent_.Drop(change.pk);
    }
    listener(changes);
  });
}

Task<void> ClusterClient::Close() {
  co_await ids_.Close();
  co_await committer_.Close();
  co_await drops_.Close();
  co_await watcher_.Close();
  co_await chunks_.Close();
  co_await wide_.Close();
  co_await keys_.Close();
  co_await coordinator_.Close();
  co_await peers_.Close();
}

Task<Status> ClusterClient::LoadInfo() {
  const int64_t deadline = Deadline();
  const std::vector<Bytes> cks(1, kInfoCk);
  replication::Without without;
  without.available = options_.available;
  while (true) {
    std::optional<Item> item = options_.info_item;
    if (!item.has_value()) {
      KVFS_CO_ASSIGN_OR_RETURN(
          auto items,
          co_await coordinator_.Read(kClusterPk, cks, Left(deadline), Level::kQuorum, without));
      item = std::move(items[0]);
    }
    if (item.has_value()) {
      pb::ClusterInfo info;
      if (!info.ParseFromString(item->value()) || info.chunk_bytes() < 4096 ||
          info.chunk_bytes() > 64u << 20) {
        co_return Status::Corruption("malformed record of the cluster's settings");
      }
      info_.name_hash_key = {info.name_hash_k0(), info.name_hash_k1()};
      info_.chunk_bytes = info.chunk_bytes();
      cluster_uid_ = ClusterUidOf(*item);
      co_return Status::Ok();
    }
    pb::ClusterInfo info;
    info.set_name_hash_k0(parts_.random->Next());
    info.set_name_hash_k1(parts_.random->Next());
    info.set_chunk_bytes(options_.chunk_bytes);
    Txn txn;
    txn.pk = kClusterPk;
    txn.asserts.push_back({Assert::Kind::kAbsent, kInfoCk, {}});
    txn.writes.push_back({Write::Kind::kPut, kInfoCk, info.SerializeAsString()});
    // What one side made up would not be what the other did.
    const OpId op = ops_.Begin();
    const auto made = co_await coordinator_.Submit(std::move(txn), op, true, true,
                                                   std::max<int64_t>(Left(deadline), 1));
    ops_.Finish(op.sequence);
    if (!made.status.ok() && made.status.code() != Code::kConflict) {
      co_return made.status;
    }
  }
}

HybridTime ClusterClient::Now() { return hybrid_clock_.Now(parts_.clock->WallNanos() / 1'000'000); }

// ---- reads -----------------------------------------------------------------

Task<Result<bool>> ClusterClient::IsWhole(Bytes pk) {
  const auto merged = co_await coordinator_.MergeNow(pk, options_.merge_micros);
  if (!merged.all) {
    co_return false;
  }
  pb::ReadRequest request;
  request.set_pk(pk);
  request.set_to_reclaim(true);
  const auto read =
      co_await coordinator_.Query(std::move(request), options_.merge_micros, Level::kAll);
  keys_.MarkStale(pk);  // whoever asks goes by what he reads after this
  co_return read.ok() && !read->former_homes();
}

Task<Result<replication::PkState>> ClusterClient::StateOf(Bytes pk) {
  pb::ReadRequest request;
  request.set_pk(std::move(pk));
  KVFS_CO_ASSIGN_OR_RETURN(const pb::ReadReply reply,
                           co_await ReadPk(std::move(request), Deadline()));
  co_return replication::FromProto(reply.state());
}

Task<bool> ClusterClient::IsInReach(Bytes pk) {
  const std::vector<env::NodeId> homes =
      peers_.HomesOf(replication::PartitionOf(replication::PlaceOf(pk), options_.partition_bits));
  const auto is_heard = [this](env::NodeId home) { return peers_.HasAnsweredLately(home); };
  for (const env::NodeId home : homes) {
    if (std::ranges::none_of(homes, is_heard)) {
      pb::ReadRequest request;
      request.set_pk(pk);
      request.set_state_only(true);
      (void)(co_await Ask(home, Method::kRead, request.SerializeAsString())).ok();
    }
  }
  co_return std::ranges::any_of(homes, is_heard);
}

Task<Result<pb::ReadReply>> ClusterClient::ReadPk(pb::ReadRequest request, int64_t deadline) {
  watcher_.Used(request.pk());
  co_await committer_.WaitForApply(request.pk());
  const ItemCache::Ticket ticket = recent_.Begin(request.pk(), parts_.clock->MonotonicMicros());
  AddIntentRange(&request);
  while (true) {
    pb::ReadRequest copy = request;
    KVFS_CO_ASSIGN_OR_RETURN(pb::ReadReply reply, co_await keys_.Read(std::move(copy), deadline));
    if (reply.pages_size() != request.ranges_size()) {
      co_return Status::InvalidArgument("invalid reply from a peer: wrong number of ranges");
    }
    bool is_stale = false;
    const pb::Page met = std::move(*reply.mutable_pages(reply.pages_size() - 1));
    reply.mutable_pages()->RemoveLast();
    if (met.entries_size() > 0) {
      KVFS_CO_ASSIGN_OR_RETURN(is_stale,
                               co_await committer_.ApplyCommitted(request.pk(), &met, deadline));
    }
    if (!is_stale) {
      // What is strong is asked for each time; what is open here, or on one side only, is not for
      // keeping.
      recent_.SetKept(request.pk(), !reply.strong());
      if (reply.degraded() || met.entries_size() > 0) {
        recent_.Drop(request.pk());
      } else {
        recent_.Saw(request.pk(), ticket, replication::FromProto(reply.state()));
      }
      co_return reply;
    }
  }
}

Task<Result<std::vector<std::optional<Item>>>> ClusterClient::ReadAlong(Bytes pk,
                                                                        std::vector<Bytes> cks,
                                                                        int64_t deadline) {
  pb::ReadRequest request;
  request.set_pk(pk);
  std::set<char> tags;  // keys of one tag share a range
  for (const Bytes& ck : cks) {
    KVFS_CO_RETURN_IF_ERROR(replication::CheckUserCk(ck));
    request.add_cks(ck);
    if (ck[0] != '\xff') {
      tags.insert(ck[0]);
    }
  }
  for (const char tag : tags) {
    if (const uint32_t limit = recent_.ReadAlong(pk, tag); limit > 0) {
      pb::Range* const range = request.add_ranges();
      range->set_begin(Bytes(1, tag));
      range->set_end(Bytes(1, static_cast<char>(tag + 1)));
      range->set_limit(limit);
    }
  }
  const ItemCache::Ticket ticket = recent_.Begin(pk, parts_.clock->MonotonicMicros());
  pb::ReadRequest sent = request;
  KVFS_CO_ASSIGN_OR_RETURN(const pb::ReadReply reply, co_await ReadPk(std::move(sent), deadline));

  std::map<Bytes, std::optional<Item>> found;
  for (const Bytes& ck : cks) {
    found[ck];
  }
  const auto take = [&found](const pb::Entry& entry) {
    auto item = ItemOf(entry);
    if (item.ok()) {
      found[entry.ck()] = std::move(*item);
    }
    return item.status();
  };
  for (const pb::Entry& entry : reply.entries()) {
    KVFS_CO_RETURN_IF_ERROR(take(entry));
  }
  std::vector<ItemCache::Range> whole;
  for (int i = 0; i < reply.pages_size(); ++i) {
    for (const pb::Entry& entry : reply.pages(i).entries()) {
      KVFS_CO_RETURN_IF_ERROR(take(entry));
    }
    if (reply.pages(i).more()) {
      recent_.NoteMore(pk, request.ranges(i).begin()[0], request.ranges(i).limit());
    } else {
      whole.push_back({request.ranges(i).begin(), request.ranges(i).end()});
    }
  }
  std::vector<std::optional<Item>> items;
  items.reserve(cks.size());
  for (const Bytes& ck : cks) {
    items.push_back(found[ck]);
  }
  ItemCache::Found all(std::make_move_iterator(found.begin()),
                       std::make_move_iterator(found.end()));
  recent_.Read(pk, ticket, replication::FromProto(reply.state()), std::move(all), std::move(whole));
  co_return items;
}

Task<Result<std::vector<std::optional<Item>>>> ClusterClient::GetRecent(std::vector<ItemKey> keys) {
  const int64_t deadline = Deadline();
  const int64_t now = parts_.clock->MonotonicMicros();
  std::vector<std::optional<Item>> items(keys.size());
  std::map<Bytes, std::vector<size_t>> by_pk;  // indices in keys of what has to be asked for
  for (size_t i = 0; i < keys.size(); ++i) {
    if (auto known = recent_.Find(keys[i].pk, keys[i].ck, now)) {
      watcher_.Used(keys[i].pk);
      items[i] = std::move(*known);
    } else {
      by_pk[keys[i].pk].push_back(i);
    }
  }
  for (const auto& [pk, indices] : by_pk) {
    KVFS_CO_RETURN_IF_ERROR(replication::CheckUserPk(pk));
    std::vector<Bytes> cks;
    for (const size_t i : indices) {
      cks.push_back(keys[i].ck);
    }
    KVFS_CO_ASSIGN_OR_RETURN(auto read, co_await ReadAlong(pk, std::move(cks), deadline));
    for (size_t i = 0; i < indices.size(); ++i) {
      items[indices[i]] = std::move(read[i]);
    }
  }
  co_return items;
}

Task<Result<std::vector<std::optional<Item>>>> ClusterClient::GetOfPk(Bytes pk,
                                                                      std::vector<Bytes> cks,
                                                                      int64_t deadline) {
  KVFS_CO_RETURN_IF_ERROR(replication::CheckUserPk(pk));
  pb::ReadRequest request;
  request.set_pk(std::move(pk));
  for (const Bytes& ck : cks) {
    KVFS_CO_RETURN_IF_ERROR(replication::CheckUserCk(ck));
    request.add_cks(ck);
  }
  const Bytes asked = request.pk();
  const ItemCache::Ticket ticket = recent_.Begin(asked, parts_.clock->MonotonicMicros());
  KVFS_CO_ASSIGN_OR_RETURN(const pb::ReadReply reply,
                           co_await ReadPk(std::move(request), deadline));
  std::map<ByteView, const pb::Entry*> entries;
  for (const pb::Entry& entry : reply.entries()) {
    entries[entry.ck()] = &entry;
  }
  std::vector<std::optional<Item>> items(cks.size());
  ItemCache::Found kept;
  for (size_t i = 0; i < cks.size(); ++i) {
    const auto found = entries.find(cks[i]);
    if (found != entries.end()) {
      KVFS_CO_ASSIGN_OR_RETURN(items[i], ItemOf(*found->second));
    }
    if (found == entries.end() ||
        found->second->value().size() <= options_.recent.max_value_bytes) {
      kept.emplace_back(cks[i], items[i]);
    }
  }
  recent_.Read(asked, ticket, replication::FromProto(reply.state()), std::move(kept), {});
  co_return items;
}

Task<Result<std::optional<Item>>> ClusterClient::Get(ItemKey key) {
  std::vector<Bytes> cks(1, key.ck);
  auto items = co_await GetOfPk(std::move(key.pk), std::move(cks), Deadline());
  if (!items.ok()) {
    co_return items.status();
  }
  co_return std::move((*items)[0]);
}

Task<Result<std::vector<std::optional<Item>>>> ClusterClient::GetMany(std::vector<ItemKey> keys) {
  const int64_t deadline = Deadline();
  std::map<Bytes, std::vector<size_t>> by_pk;  // indices in keys
  for (size_t i = 0; i < keys.size(); ++i) {
    by_pk[keys[i].pk].push_back(i);
  }
  std::vector<Task<Result<std::vector<std::optional<Item>>>>> reads;
  reads.reserve(by_pk.size());
  for (const auto& [pk, indices] : by_pk) {
    std::vector<Bytes> cks;
    for (const size_t i : indices) {
      cks.push_back(keys[i].ck);
    }
    reads.push_back(GetOfPk(pk, std::move(cks), deadline));
  }
  std::vector<std::optional<Item>> items(keys.size());
  Status first;
  auto pk = by_pk.begin();
  for (auto& read : reads) {  // all of them: none may be left running
    auto found = co_await read;
    if (!found.ok()) {
      first = first.ok() ? found.status() : first;
    } else {
      for (size_t i = 0; i < pk->second.size(); ++i) {
        items[pk->second[i]] = std::move((*found)[i]);
      }
    }
    ++pk;
  }
  if (!first.ok()) {
    co_return first;
  }
  co_return items;
}

Task<Result<ScanPage>> ClusterClient::Scan(Bytes pk, Bytes begin, Bytes end, uint32_t limit) {
  KVFS_CO_RETURN_IF_ERROR(replication::CheckUserPk(pk));
  limit = std::clamp(limit, 1u, kMaxScanItems);
  const int64_t deadline = Deadline();
  ScanPage page;
  // Whole states are compared, so each page is of one moment; the next may be of a later one.
  while (true) {
    pb::ReadRequest request;
    request.set_pk(pk);
    pb::Range* const range = request.add_ranges();
    range->set_begin(begin);
    range->set_end(end);
    range->set_limit(limit - static_cast<uint32_t>(page.items.size()));
    KVFS_CO_ASSIGN_OR_RETURN(const pb::ReadReply reply,
                             co_await ReadPk(std::move(request), deadline));
    const pb::Page& part = reply.pages(0);
    for (const pb::Entry& entry : part.entries()) {
      KVFS_CO_ASSIGN_OR_RETURN(std::optional<Item> item, ItemOf(entry));
      if (item.has_value() && item->ck[0] != kIntentTag) {
        page.items.push_back(std::move(*item));
      }
    }
    page.more = part.more();
    if (!part.more() || page.items.size() >= limit || part.entries().empty()) {
      co_return page;
    }
    if (!page.items.empty()) {
      co_return page;  // the homes cut it short; what follows is of another moment
    }
    begin = part.entries(part.entries_size() - 1).ck() + '\0';
  }
}

// ---- chunks ----------------------------------------------------------------

uint32_t ClusterClient::ReplicasOf(ByteView pk) const {
  const uint32_t partition =
      replication::PartitionOf(replication::PlaceOf(pk), options_.partition_bits);
  return static_cast<uint32_t>(parts_.placement->HomesOf(partition).size());
}

Task<Result<Bytes>> ClusterClient::ReadChunk(ChunkId id, uint64_t offset, uint64_t size) {
  if (size == 0 || offset > UINT32_MAX) {
    co_return Bytes();
  }
  ChunkClient::Part part;
  if (offset > 0 || size < info_.chunk_bytes) {
    part.offset = static_cast<uint32_t>(offset);
    part.size = static_cast<uint32_t>(std::min<uint64_t>(size, UINT32_MAX));
  }
  co_return co_await chunks_.Read(id, part, Deadline());
}

Task<Result<ChunkInfo>> ClusterClient::GetChunkInfo(ChunkId id) { return chunks_.Info(id); }

// ---- the rest --------------------------------------------------------------

Task<Result<Bytes>> ClusterClient::Ask(env::NodeId node, Method method, Bytes body) {
  return peers_.Call(node, method, std::move(body), kAskMicros);
}

Task<std::vector<std::pair<env::NodeId, Result<Bytes>>>> ClusterClient::AskAll(
    std::vector<env::NodeId> nodes, Method method) {
  std::vector<Task<Result<Bytes>>> asked;
  asked.reserve(nodes.size());
  for (const env::NodeId node : nodes) {
    asked.push_back(Ask(node, method, {}));
  }
  std::vector<std::pair<env::NodeId, Result<Bytes>>> answers;
  answers.reserve(asked.size());
  for (size_t i = 0; i < asked.size(); ++i) {
    Task<Result<Bytes>>& one = asked[i];
    Result<Bytes> answer = co_await one;
    answers.emplace_back(nodes[i], std::move(answer));
  }
  co_return answers;
}

Task<Result<std::vector<WorkItem>>> ClusterClient::DueWork(int64_t now_millis, uint32_t limit) {
  std::vector<uint32_t> partitions;
  for (uint32_t partition = 0; partition >> options_.partition_bits == 0; ++partition) {
    partitions.push_back(partition);
  }
  std::vector<WorkItem> found;
  // One home of each partition; where it does not answer, the next.
  for (size_t turn = 0; !partitions.empty(); ++turn) {
    std::map<env::NodeId, pb::DueWorkRequest> requests;
    for (const uint32_t partition : partitions) {
      const std::vector<env::NodeId> homes = peers_.HomesOf(partition);
      if (turn < homes.size()) {
        requests[homes[turn]].add_partitions(partition);
      }
    }
    std::vector<Task<Result<Bytes>>> asked;
    for (auto& [node, request] : requests) {
      request.set_now_millis(now_millis);
      request.set_limit(limit);
      asked.push_back(Ask(node, Method::kDueWork, request.SerializeAsString()));
    }
    partitions.clear();
    auto request = requests.begin();
    for (Task<Result<Bytes>>& one : asked) {
      const auto answer = co_await one;
      pb::DueWorkReply reply;
      if (!answer.ok() || !reply.ParseFromString(*answer)) {
        const auto& unanswered = request->second.partitions();
        partitions.insert(partitions.end(), unanswered.begin(), unanswered.end());
      }
      for (const auto& line : reply.lines()) {
        auto key = replication::DecodeWorkCk(line.ck());
        if (key.ok() && found.size() < limit) {
          found.push_back({line.partition(), std::move(*key), line.value()});
        }
      }
      ++request;
    }
  }
  co_return found;
}

Task<Result<SpaceInfo>> ClusterClient::Space() {
  const auto answers = co_await AskAll(parts_.nodes(), Method::kSpace);
  SpaceInfo space;
  Status last;
  uint64_t answered = 0;
  for (const auto& [node, answer] : answers) {
    pb::SpaceReply reply;
    if (!answer.ok()) {
      last = answer.status();
    } else if (reply.ParseFromString(*answer)) {
      ++answered;
      space.total_bytes += reply.total_bytes();
      space.available_bytes += reply.available_bytes();
    }
  }
  if (answered == 0) {
    co_return last;
  }
  // A node that is away counts as the others do: files do not grow because it is.
  const uint64_t nodes = answers.size();
  const uint64_t replicas = std::min<uint64_t>(options_.replicas, nodes);
  for (uint64_t* bytes : {&space.total_bytes, &space.available_bytes}) {
    *bytes = *bytes / answered * nodes / replicas;
  }
  co_return space;
}

}  // namespace kvfs::client
