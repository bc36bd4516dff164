#include "fs/offline/offline_store.h"

#include <algorithm>
#include <utility>

#include "fs/tree/filesystem_rules.h"
#include "kvcore/api/forwarding_client.h"
#include "kvcore/base/coding.h"
#include "kvcore/client/local_client.h"
#include "kvcore/engine/util/file_names.h"
#include "kvcore/journal/convert/old_view.h"
#include "kvcore/journal/log/burst.h"
#include "kvcore/journal/log/keys.h"
#include "kvcore/journal/log/tree_store.h"
#include "kvcore/model/cluster_items.h"
#include "kvcore/model/cluster_settings.h"
#include "kvcore/model/store_items.h"
#include "kvcore/node/access/access_keeper.h"
#include "kvcore/node/node.h"
#include "kvcore/proto/storage.pb.h"
#include "kvcore/replication/branches/branch_view.h"
#include "kvcore/versioning/merge.h"

namespace kvfs::fs {
namespace {

using client::Item;
using client::ItemKey;

Item ItemOf(ByteView ck, versioning::VersionedValue value) {
  const replication::VersionId version = versioning::IdOf(value);
  return {Bytes(ck), version, std::move(value.siblings)};
}

// `base` serves the chunks. It has no primary and no clock, so all that needs them ends here.
class OfflineClient final : public client::ForwardingClient, public client::ChunkReplicas {
 public:
  OfflineClient(client::Client* base, replication::LocalStore* store, env::Scheduler* scheduler)
      : ForwardingClient(base),
        replica_({.partition_bits = base->info().partition_bits}, store, scheduler) {}

  Task<Result<std::optional<Item>>> Get(ItemKey key) override { co_return Read(key); }
  Task<Result<std::vector<std::optional<Item>>>> GetMany(std::vector<ItemKey> keys) override {
    std::vector<std::optional<Item>> items;
    for (const ItemKey& key : keys) {
      KVFS_CO_ASSIGN_OR_RETURN(items.emplace_back(), Read(key));
    }
    co_return items;
  }
  Task<Result<std::vector<std::optional<Item>>>> GetRecent(std::vector<ItemKey> keys) override {
    return GetMany(std::move(keys));
  }
  Task<Result<client::ScanPage>> Scan(Bytes pk, Bytes begin, Bytes end, uint32_t limit) override {
    co_return ReadRange(pk, begin, end, limit);
  }
  Task<Result<client::ScanPage>> ScanRecent(Bytes pk, Bytes begin, Bytes end,
                                            uint32_t limit) override {
    return Scan(std::move(pk), std::move(begin), std::move(end), limit);
  }

  // One replica cannot tell which jobs and references are still on their way.
  Task<Result<bool>> IsWhole(Bytes /*pk*/) override { co_return false; }
  Task<Result<std::vector<client::WorkItem>>> DueWork(int64_t /*now_millis*/,
                                                      uint32_t /*limit*/) override {
    co_return std::vector<client::WorkItem>();
  }
  client::Capabilities capabilities() override {
    client::Capabilities offered = ForwardingClient::capabilities();
    offered.chunk_replicas = this;
    return offered;
  }
  Task<Result<client::ChunkCopies>> GetChunkCopies(client::ChunkId /*id*/) override {
    co_return client::ChunkCopies();
  }
  Task<Result<client::ReferencePage>> ListReferences(client::ReferenceCursor /*cursor*/) override {
    co_return Status::Unavailable("the other replicas are not asked");
  }

  Task<client::CommitResult> Submit(client::Commit /*commit*/) override {
    client::CommitResult result;
    result.status = Refusal();
    co_return result;
  }
  Task<Result<uint64_t>> AllocateInode() override { co_return Refusal(); }
  client::HybridTime Now() override { return 0; }

 private:
  static Status Refusal() { return Status::ReadOnly("the store is open read-only"); }

  Result<std::optional<Item>> Read(const ItemKey& key) {
    KVFS_ASSIGN_OR_RETURN(const auto view, journal::OldView::Load(&replica_, key.pk));
    if (view.has_unmerged()) {
      return view.Get(key.ck);
    }
    KVFS_ASSIGN_OR_RETURN(auto branch, replication::BranchView::Of(replica_.local(), key.pk));
    KVFS_ASSIGN_OR_RETURN(auto value, branch.Item(key.ck));
    if (!value.has_value() || IsAbsent(*value)) {
      return std::optional<Item>();
    }
    return std::optional<Item>(ItemOf(key.ck, std::move(*value)));
  }

  Result<client::ScanPage> ReadRange(const Bytes& pk, const Bytes& begin, const Bytes& end,
                                     uint32_t limit) {
    KVFS_ASSIGN_OR_RETURN(const auto view, journal::OldView::Load(&replica_, pk));
    if (view.has_unmerged()) {
      return view.Scan(begin, end, limit);
    }
    KVFS_ASSIGN_OR_RETURN(auto branch, replication::BranchView::Of(replica_.local(), pk));
    replication::pb::Range range;
    range.set_begin(begin);
    range.set_end(end);
    range.set_limit(limit);
    replication::pb::Page stored;
    KVFS_RETURN_IF_ERROR(branch.ReadRange(range, UINT64_MAX, &stored));
    client::ScanPage page;
    page.more = stored.more();
    for (const replication::pb::Entry& entry : stored.entries()) {
      KVFS_ASSIGN_OR_RETURN(auto value, versioning::Decode(entry.value()));
      page.items.push_back(ItemOf(entry.ck(), std::move(value)));
    }
    return page;
  }

  replication::ReplicaStore replica_;
};

// The same where the tree is derived.
class OfflineTreeClient final : public client::ForwardingClient {
 public:
  OfflineTreeClient(std::unique_ptr<client::Client> base, replication::LocalStore* store)
      : ForwardingClient(base.get()), owned_(std::move(base)), tree_(store, &rules_) {}

  // Shows the commits that a killed daemon has left unsealed, as far as they can be read.
  Status LoadBurst(replication::LocalStore* store) { return burst_.Load(store); }
  const journal::Burst& burst() const { return burst_; }

  bool derives_tree() const override { return true; }
  Task<Result<std::optional<Item>>> Get(ItemKey key) override {
    co_return burst_.Get(key.pk, key.ck);
  }
  Task<Result<std::vector<std::optional<Item>>>> GetMany(std::vector<ItemKey> keys) override {
    std::vector<std::optional<Item>> items;
    for (const ItemKey& key : keys) {
      KVFS_CO_ASSIGN_OR_RETURN(items.emplace_back(), burst_.Get(key.pk, key.ck));
    }
    co_return items;
  }
  Task<Result<std::vector<std::optional<Item>>>> GetRecent(std::vector<ItemKey> keys) override {
    return GetMany(std::move(keys));
  }
  Task<Result<client::ScanPage>> Scan(Bytes pk, Bytes begin, Bytes end, uint32_t limit) override {
    co_return burst_.Scan(pk, begin, end, limit);
  }
  Task<Result<client::ScanPage>> ScanRecent(Bytes pk, Bytes begin, Bytes end,
                                            uint32_t limit) override {
    return Scan(std::move(pk), std::move(begin), std::move(end), limit);
  }

 private:
  const std::unique_ptr<client::Client> owned_;
  const FilesystemRules rules_{};
  const journal::TreeStore tree_;
  journal::Burst burst_{&tree_};
};

// The same for a store whose chunks lie elsewhere.
class ChunklessClient final : public client::ForwardingClient {
 public:
  ChunklessClient(std::unique_ptr<client::Client> base,
                  std::function<Task<Result<Bytes>>(Bytes)> read)
      : ForwardingClient(base.get()), owned_(std::move(base)), read_(std::move(read)) {}

  Task<Result<Bytes>> ReadChunk(client::ChunkId id, uint64_t offset, uint64_t size) override {
    KVFS_CO_ASSIGN_OR_RETURN(Bytes whole, co_await read_(Bytes(AsBytes(id))));
    whole.erase(0, offset);
    whole.resize(std::min<uint64_t>(size, whole.size()));
    co_return whole;
  }

 private:
  const std::unique_ptr<client::Client> owned_;
  const std::function<Task<Result<Bytes>>(Bytes)> read_;
};

bool IsDerived(replication::LocalStore* store) {
  const Result<bool> has_base = store->Contains(journal::TablePrefix(journal::Table::kBaseState));
  return has_base.ok() && *has_base;
}

// Returns the partition key whose items the stored key is part of, if any.
std::optional<ByteView> ItemOwner(ByteView key) {
  if (key.starts_with(replication::kJournalSpace)) {  // a pending item, or one of the tree
    key.remove_prefix(journal::TablePrefix(journal::Table::kPending).size());
    ByteView pk;
    return GetLengthPrefixed(&key, &pk) ? std::optional(pk) : std::nullopt;
  }
  const auto parsed = replication::ParseKey(key, /*check_place=*/false);
  const bool is_item = parsed.ok() && (parsed->kind == replication::KeyKind::kItem ||
                                       parsed->kind == replication::KeyKind::kBranchItem);
  return is_item ? std::optional(parsed->pk) : std::nullopt;
}

}  // namespace

Result<std::unique_ptr<OfflineStore>> OfflineStore::Open(const std::string& directory,
                                                         node::NodeOptions options, env::Env env,
                                                         const Waiter& wait) {
  // The engine would leave its lock file in an empty directory.
  KVFS_ASSIGN_OR_RETURN(const bool is_store,
                        env.files->Exists(FilePath(directory, engine::FileKind::kFormat)));
  if (!is_store) {
    return Status::NotFound(directory + " contains no kvfs store");
  }
  options.read_only = true;
  auto opened = wait(node::OpenStore(node::EngineOptions(options), env, directory));
  if (opened.status().code() == Code::kBusy) {
    return Status::Busy(directory + " is in use: " + opened.error().message() +
                        "; unmount it or stop its node first");
  }
  KVFS_RETURN_IF_ERROR(opened.status());
  std::optional<node::Identity> identity = opened->identity;
  if (!identity.has_value()) {
    KVFS_RETURN_IF_ERROR(opened->db->GetStats().background_error);
    return Status::InvalidArgument(directory +
                                   ": the store is incomplete: its creation was interrupted");
  }
  return std::unique_ptr<OfflineStore>(
      new OfflineStore(std::move(*opened), std::move(*identity), env));
}

OfflineStore::OfflineStore(node::OpenedStore opened, node::Identity identity, env::Env env)
    : opened_(std::move(opened)), identity_(std::move(identity)), store_(opened_.db.get()) {
  client::StoreInfo info = identity_.ToStoreInfo();
  // A node that has joined takes the hash of names from the cluster, not from its identity.
  const auto item = replication::ClusterSettings(&store_).Get();
  replication::pb::ClusterInfo cluster;
  if (item.ok() && item->has_value() && cluster.ParseFromString((*item)->value())) {
    info.name_hash_key = {cluster.name_hash_k0(), cluster.name_hash_k1()};
    info.chunk_bytes = cluster.chunk_bytes();
  }
  base_ = std::make_unique<client::LocalClient>(std::move(info),
                                                client::LocalClient::Parts{.store = &store_});
  client_ = std::make_unique<OfflineClient>(base_.get(), &store_, env.scheduler);
  if (IsDerived(&store_)) {
    auto derived = std::make_unique<OfflineTreeClient>(std::move(client_), &store_);
    burst_damage_ = derived->LoadBurst(&store_);
    burst_keys_ = derived->burst().PartitionKeys();
    client_ = std::move(derived);
  }
}

void OfflineStore::ReadChunksWith(std::function<Task<Result<Bytes>>(Bytes)> read) {
  client_ = std::make_unique<ChunklessClient>(std::move(client_), std::move(read));
}

bool OfflineStore::KeepsAll(bool (ring::Layout::*keeps)(ring::NodeId, uint32_t) const) {
  const auto grants = node::LoadGrants(&store_);  // the check of the store reports damage
  node::AccessList keys({}, identity_.node_id);
  keys.Merge(grants.ok() ? *grants : std::vector<node::Grant>());
  if (const journal::Storage storage = keys.ToRoster().StorageOf(identity_.node_id);
      storage != journal::Storage::kUnlisted) {
    return keeps == &ring::Layout::Keeps || storage == journal::Storage::kFull;
  }
  if (!opened_.layouts.has_value()) {
    return !identity_.in_cluster;
  }
  const ring::Layout& layout = opened_.layouts->view.current();
  for (uint32_t partition = 0; partition < layout.partition_count(); ++partition) {
    if (!(layout.*keeps)(identity_.node_id, partition)) {
      return false;
    }
  }
  return true;
}

Status OfflineStore::ListKeys(std::set<Bytes>* keys) {
  // A scan ends at a damaged block, so each partition gets one of its own.
  std::vector<std::pair<Bytes, Bytes>> ranges{replication::BranchRange()};
  const Bytes pending = journal::TablePrefix(journal::Table::kPending);
  ranges.emplace_back(pending, replication::PrefixEnd(pending));
  for (uint32_t partition = 0; partition >> identity_.partition_bits == 0; ++partition) {
    ranges.push_back(replication::PartitionRange(partition, identity_.partition_bits));
  }
  if (client_->derives_tree()) {
    const Bytes tree = journal::TablePrefix(journal::Table::kTreeItem);
    ranges = {{tree, replication::PrefixEnd(tree)}};
  }
  keys->insert_range(burst_keys_);
  Status damage = burst_damage_;
  for (const auto& [begin, end] : ranges) {
    const auto entries = store_.Scan(begin, end);
    for (; entries->Valid(); entries->Next()) {
      if (const auto pk = ItemOwner(entries->key())) {
        keys->emplace(*pk);
      }
    }
    damage = damage.ok() ? entries->status() : damage;
  }
  return damage;
}

}  // namespace kvfs::fs
