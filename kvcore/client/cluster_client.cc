#include "kvcore/client/cluster_client.h"

#include <algorithm>
#include <map>
#include <string>
#include <utility>

#include "kvcore/model/cluster_items.h"
#include "kvcore/model/keys.h"
#include "kvcore/model/messages.h"
#include "kvcore/proto/storage.pb.h"

namespace kvfs::client {

using replication::kClusterPk;
using replication::kInfoCk;
using replication::Method;
namespace pb = replication::pb;

namespace {

constexpr int64_t kAskMicros = 5'000'000;

uint64_t NonZero(env::Random* random) {
  uint64_t number = 0;
  while (number == 0) {
    number = random->Next();
  }
  return number;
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
  chunks.awaits_second_site = options.refuses_changes;
  chunks.datacentre = options.coordinator.datacentre;
  chunks.local_node = options.coordinator.local_node;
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

DropsOptions DropsOptionsOf(const ClusterClientOptions& options) {
  DropsOptions drops = WithPartitionBits(options.drops, options.partition_bits);
  drops.jobs = options.jobs;
  return drops;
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
      drops_(DropsOptionsOf(options), &peers_, &peers_, &chunks_, parts_.clock, parts_.scheduler),
      watcher_(options.watcher, options.partition_bits, ops_.session(),
               {.nodes = parts_.nodes,
                .peers = &peers_,
                .clock = parts_.clock,
                .scheduler = parts_.scheduler}),
      keys_({.available = options.available,
             .refuses_changes = options.refuses_changes,
             .is_beside_journal = options.is_beside_journal,
             .read_level = options.read_level.value_or(Level::kQuorum),
             .write_level = options.write_level,
             .seen_pks = options.seen_pks,
             .merge_micros = options.merge_micros,
             .branched = options.branched},
            {.coordinator = &coordinator_,
             .ops = &ops_,
             .near = &near_,
             .outage = &outage_wait_,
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
      reader_({.keys = &keys_,
               .committer = &committer_,
               .cache = &recent_,
               .watcher = &watcher_,
               .clock = parts_.clock}),
      tree_({.available = options.available,
             .refuses_changes = options.refuses_changes,
             .write_level = options.write_level,
             .timeout_micros = options.timeout_micros},
            {.peers = &peers_, .ops = &ops_, .clock = parts_.clock, .scheduler = parts_.scheduler}),
      ids_({.realm = options.realm,
            .inode_block = options.inode_block,
            .inode_gap = options.inode_gap,
            .may_be_split = options.may_be_split,
            .timeout_micros = options.timeout_micros,
            .jobs = options.jobs},
           {.coordinator = &coordinator_,
            .ops = &ops_,
            .items = this,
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
  if (loaded.ok() && !options.branched.directory.empty()) {
    loaded = client->tree_.Start(SessionLog(client->parts_.files, options.branched.directory,
                                            static_cast<uint32_t>(client->info_.name_hash_key.k0),
                                            kSeenLogName));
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
      change.pk.empty() ? recent_.Clear() : recent_.Expire(change.pk);
    }
    listener(changes);
  });
}

Task<void> ClusterClient::Close() {
  outage_wait_.Disable();
  co_await refusals_.Close();
  co_await ids_.Close();
  co_await tree_.Close();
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
  const env::Deadline deadline = Deadline();
  const std::vector<Bytes> cks(1, kInfoCk);
  replication::Without without;
  without.available = options_.available;
  while (true) {
    std::optional<Item> item = options_.info_item;
    if (!item.has_value()) {
      KVFS_CO_ASSIGN_OR_RETURN(auto items, co_await coordinator_.Read(kClusterPk, cks, deadline,
                                                                      Level::kQuorum, without));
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
    const auto made = co_await coordinator_.Submit(std::move(txn), op, true, true, deadline);
    ops_.Finish(op.sequence);
    if (!made.status.ok() && made.status.code() != Code::kConflict) {
      co_return made.status;
    }
  }
}

HybridTime ClusterClient::Now() { return hybrid_clock_.Now(parts_.clock->WallNanos()); }

// ---- reads -----------------------------------------------------------------

Task<Result<bool>> ClusterClient::IsWhole(Bytes pk) {
  if (IsInTree(pk)) {
    co_return co_await tree_.IsWhole();
  }
  const auto merged = co_await coordinator_.MergeNow(pk, options_.merge_micros);
  if (!merged.all) {
    co_return false;
  }
  pb::ReadRequest request;
  request.set_pk(pk);
  request.set_to_reclaim(true);
  const auto read = co_await coordinator_.Query(
      std::move(request), env::Deadline(parts_.clock, options_.merge_micros), Level::kAll);
  keys_.MarkStale(pk);  // whoever asks goes by what he reads after this
  co_return read.ok() && !read->former_homes();
}

Task<Result<replication::PkState>> ClusterClient::StateOf(Bytes pk) {
  pb::ReadRequest request;
  request.set_pk(std::move(pk));
  KVFS_CO_ASSIGN_OR_RETURN(const pb::ReadReply reply,
                           co_await reader_.Read(std::move(request), Deadline()));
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

Task<Result<std::optional<Item>>> ClusterClient::Get(ItemKey key) {
  std::vector<ItemKey> keys;
  keys.push_back(std::move(key));
  KVFS_CO_ASSIGN_OR_RETURN(auto items, co_await GetMany(std::move(keys)));
  co_return std::move(items[0]);
}

Level ClusterClient::ReadLevelOf(ItemReader::Source source) const {
  return options_.read_level.value_or(source == ItemReader::Source::kReplicas ? Level::kQuorum
                                                                              : Level::kOne);
}

Task<Result<std::vector<std::optional<Item>>>> ClusterClient::GetFrom(std::vector<ItemKey> keys,
                                                                      ItemReader::Source source) {
  if (keys.empty() || !IsInTree(keys[0].pk)) {
    auto items = co_await reader_.Get(keys, source, Deadline());
    if (items.ok() || keys.empty() || !IsInTree(keys[0].pk)) {
      co_return items;
    }
  }
  for (const ItemKey& key : keys) {
    watcher_.Used(key.pk);
  }
  co_return co_await tree_.Get(std::move(keys), ReadLevelOf(source));
}

Task<Result<ScanPage>> ClusterClient::ScanFrom(Bytes pk, Bytes begin, Bytes end, uint32_t limit,
                                               ItemReader::Source source) {
  if (!IsInTree(pk)) {
    ItemCache::Range range{begin, end};
    auto page = co_await reader_.Scan(pk, std::move(range), limit, source, Deadline());
    if (page.ok() || !IsInTree(pk)) {
      co_return page;
    }
  }
  watcher_.Used(pk);
  co_return co_await tree_.Scan(pk, begin, end, limit, ReadLevelOf(source));
}

Task<Result<std::vector<std::optional<Item>>>> ClusterClient::GetMany(std::vector<ItemKey> keys) {
  return GetFrom(std::move(keys), ItemReader::Source::kReplicas);
}

Task<Result<std::vector<std::optional<Item>>>> ClusterClient::GetRecent(std::vector<ItemKey> keys) {
  return GetFrom(std::move(keys), ItemReader::Source::kCacheOrReplicas);
}

Task<Result<ScanPage>> ClusterClient::Scan(Bytes pk, Bytes begin, Bytes end, uint32_t limit) {
  return ScanFrom(std::move(pk), std::move(begin), std::move(end), limit,
                  ItemReader::Source::kReplicas);
}

Task<Result<ScanPage>> ClusterClient::ScanRecent(Bytes pk, Bytes begin, Bytes end, uint32_t limit) {
  return ScanFrom(std::move(pk), std::move(begin), std::move(end), limit,
                  ItemReader::Source::kCacheOrReplicas);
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
  co_return co_await chunks_.Read(id, part, Deadline().end());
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
  if (derives_tree()) {
    co_return co_await tree_.DueWork(now_millis, limit);
  }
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
  std::vector<env::NodeId> full = parts_.nodes();
  std::erase_if(full, [this](env::NodeId node) { return parts_.placement->IsThin(node); });
  if (full.empty()) {  // the only full member is changing
    full = parts_.nodes();
  }
  const auto answers = co_await AskAll(std::move(full), Method::kSpace);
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
  const uint64_t copies = parts_.placement->ChunkElectorateOf(0).sets.back().size();
  const uint64_t replicas = std::clamp<uint64_t>(copies, 1, nodes);
  for (uint64_t* bytes : {&space.total_bytes, &space.available_bytes}) {
    *bytes = *bytes / answered * nodes / replicas;
  }
  co_return space;
}

}  // namespace kvfs::client
