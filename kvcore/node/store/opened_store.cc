#include "kvcore/node/store/opened_store.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "kvcore/base/coding.h"
#include "kvcore/api/cluster_uid.h"
#include "kvcore/model/cluster_items.h"
#include "kvcore/model/keys.h"
#include "kvcore/model/number_source.h"
#include "kvcore/model/store_items.h"
#include "kvcore/node/store/engine_local_store.h"
#include "kvcore/proto/node.pb.h"
#include "kvcore/proto/storage.pb.h"
#include "kvcore/replication/store/replica_store.h"
#include "kvcore/versioning/hybrid_clock.h"

namespace kvfs::node {
namespace {

using replication::LocalStore;
using replication::NodeLocalKey;
using replication::StoreWrite;

constexpr size_t kLinesPerBatch = 1000;

Bytes KnownNodesKey() { return NodeLocalKey("known-nodes"); }

Result<std::map<env::NodeId, std::string>> LoadKnownNodes(LocalStore* store) {
  std::map<env::NodeId, std::string> addresses;
  const auto note = store->Get(KnownNodesKey());
  if (note.status().code() == Code::kNotFound) {
    return addresses;
  }
  KVFS_RETURN_IF_ERROR(note.status());
  pb::KnownNodes known;
  if (!known.ParseFromString(*note)) {
    return Status::Corruption("malformed local record of the other nodes");
  }
  for (const auto& node : known.nodes()) {
    addresses[node.node()] = node.address();
  }
  return addresses;
}

// Where a pk has several homes, its lines of the work index are part of it. The lines of the index
// stay. Done twice, it does no harm.
Status GiveLinesToOwners(uint32_t partition_bits, const WorkOwner& owner, LocalStore* store) {
  std::vector<StoreWrite> writes;
  const auto apply = [&] { return store->Apply(std::exchange(writes, {}), {}).status(); };
  for (uint32_t partition = 0; partition >> partition_bits == 0; ++partition) {
    const Bytes prefix =
        replication::WorkPrefix(replication::FirstPlace(partition, partition_bits));
    const auto lines = store->Scan(prefix, replication::PrefixEnd(prefix));
    for (; lines->Valid(); lines->Next()) {
      KVFS_ASSIGN_OR_RETURN(const auto line,
                            replication::DecodeWorkCk(lines->key().substr(prefix.size())));
      const auto pk = line.kind == replication::kSweepWork ? std::optional<Bytes>() : owner(line);
      StoreWrite& write = writes.emplace_back();
      if (pk.has_value()) {
        write.key = replication::PkPrefix(*pk) + replication::kPkWorkCk + replication::WorkCk(line);
        write.value = Bytes(lines->value());
      } else {  // to sweep states, which stay from now on
        write.kind = StoreWrite::Kind::kDelete;
        write.key = Bytes(lines->key());
      }
      if (writes.size() >= kLinesPerBatch) {
        KVFS_RETURN_IF_ERROR(apply());
      }
    }
    KVFS_RETURN_IF_ERROR(lines->status());
  }
  return writes.empty() ? Status::Ok() : apply();
}

Result<uint64_t> FirstFreeInode(LocalStore* store) {
  const auto note = store->Get(NodeLocalKey("inodes"));
  if (note.status().code() == Code::kNotFound) {
    return replication::kFirstInode;
  }
  KVFS_RETURN_IF_ERROR(note.status());
  if (note->size() != sizeof(uint64_t)) {
    return Status::Corruption("malformed local record of inode numbers");
  }
  return std::max(replication::kFirstInode, DecodeFixed64(note->data()));
}

// What clients of a cluster ask for first, as ClusterClient makes it for a new one.
Result<std::vector<StoreWrite>> ClusterItems(const Identity& identity, const versioning::Dot& dot,
                                             versioning::HybridTime time, LocalStore* store) {
  replication::pb::ClusterInfo info;
  info.set_name_hash_k0(identity.name_hash_key.k0);
  info.set_name_hash_k1(identity.name_hash_key.k1);
  info.set_chunk_bytes(identity.chunk_bytes);
  KVFS_ASSIGN_OR_RETURN(const uint64_t first, FirstFreeInode(store));
  replication::pb::InodeCounter inodes;
  inodes.set_next(first);
  const Bytes prefix = replication::PkPrefix(replication::kClusterPk);
  std::vector<StoreWrite> writes;
  for (const auto& [ck, value] : {std::pair{replication::kInfoCk, info.SerializeAsString()},
                                  std::pair{replication::kInodesCk, inodes.SerializeAsString()}}) {
    StoreWrite& write = writes.emplace_back();
    write.key = prefix + ck;
    versioning::EncodeLone(dot, time, value, &write.value);
  }
  writes.push_back(replication::StateWrite(prefix, {.epoch = {1, identity.node_id}, .seq = 1}));
  return writes;
}

// Clients derive the uid from the version of the item `info`, so that is written anew.
Status RenewClusterUid(const env::Env& env, Identity* identity, LocalStore* store) {
  replication::StoreItems items(store);
  const replication::ItemKey key(replication::kClusterPk, replication::kInfoCk);
  KVFS_ASSIGN_OR_RETURN(const auto before, items.Get(key));
  if (!before.has_value()) {
    return Status::InvalidArgument(
        "this node has no replica of the cluster's settings, so its files cannot be read; try "
        "another lost node");
  }
  RenewStorageEpoch(identity, env.random, identity->directory_identity);
  identity->cluster_uid = env.random->Next() | 1;  // in case the second batch is lost
  std::vector<StoreWrite> writes{IdentityWrite(*identity), KnownNodesWrite({}), {}};
  writes.back().key = replication::PkPrefix(key.pk) + key.ck;
  versioning::HybridClock clock(0);
  versioning::EncodeLone({identity->storage_epochs.back(), 1},
                         clock.Now(env.clock->WallNanos()), before->value(),
                         &writes.back().value);
  KVFS_RETURN_IF_ERROR(store->Apply(std::move(writes), {}).status());
  KVFS_ASSIGN_OR_RETURN(const auto after, items.Get(key));
  identity->cluster_uid = client::ClusterUidOf(after.value());
  return store->Apply({IdentityWrite(*identity)}, {}).status();
}

}  // namespace

Task<Status> SecedeStore(ring::Layout alone, env::Env env, OpenedStore* opened) {
  EngineLocalStore store(opened->db.get());
  KVFS_CO_RETURN_IF_ERROR(MigrateStore(&*opened->identity, &store));
  // The new uid first: with the new layout alone, the node could pass for a survivor.
  KVFS_CO_RETURN_IF_ERROR(RenewClusterUid(env, &*opened->identity, &store));
  const ring::AgreementState state{.decided =
                                       std::make_shared<const ring::Layout>(std::move(alone))};
  Bytes encoded = ring::Encode(state);
  co_return co_await SaveLayouts(std::move(encoded), nullptr, &store);
}

StoreWrite KnownNodesWrite(const std::map<env::NodeId, std::string>& addresses) {
  pb::KnownNodes known;
  for (const auto& [node, address] : addresses) {
    if (address.empty()) {
      continue;
    }
    auto* const one = known.add_nodes();
    one->set_node(node);
    one->set_address(address);
  }
  StoreWrite write;
  write.key = KnownNodesKey();
  write.value = known.SerializeAsString();
  return write;
}

Task<Result<OpenedStore>> OpenStore(engine::Options options, env::Env env, std::string directory) {
  OpenedStore opened;
  KVFS_CO_ASSIGN_OR_RETURN(opened.db, engine::Db::Open(options, env, directory));
  EngineLocalStore store(opened.db.get());
  auto identity = LoadIdentity(&store);
  if (identity.status().code() == Code::kNotFound) {
    co_return opened;
  }
  if (!identity.ok()) {
    co_return identity.status().Annotate(directory);
  }
  opened.identity = std::move(*identity);
  auto layouts = LoadLayouts(&store);
  if (layouts.ok()) {
    opened.layouts.emplace(std::move(*layouts));
  } else if (layouts.status().code() != Code::kNotFound) {
    co_return layouts.status().Annotate(directory);
  }
  KVFS_CO_ASSIGN_OR_RETURN(opened.addresses, LoadKnownNodes(&store));
  co_return opened;
}

Task<Status> FoundCluster(Bytes cluster_id, WorkOwner owner, env::Env env, OpenedStore* opened) {
  Identity identity = *opened->identity;
  // The cluster's uid comes from the dot minted below, and must be new even if this store was
  // rolled back and has begun a cluster before.
  RenewStorageEpoch(&identity, env.random, identity.directory_identity);
  EngineLocalStore store(opened->db.get());
  KVFS_CO_RETURN_IF_ERROR(MigrateStore(&identity, &store));
  KVFS_CO_RETURN_IF_ERROR(GiveLinesToOwners(identity.partition_bits, owner, &store));
  KVFS_CO_ASSIGN_OR_RETURN(
      const auto dots, replication::NumberSource::Open({.key = NodeLocalKey("dots"), .block = 1},
                                                       &store, env.scheduler));
  KVFS_CO_ASSIGN_OR_RETURN(const uint64_t counter, co_await dots->Take(1));
  versioning::HybridClock clock(0);
  KVFS_CO_ASSIGN_OR_RETURN(std::vector<StoreWrite> writes,
                           ClusterItems(identity, {identity.storage_epochs.back(), counter},
                                        clock.Now(env.clock->WallNanos()), &store));
  // What is there was written in the first epoch, so that no reign is to have it.
  for (uint32_t partition = 0; partition >> identity.partition_bits == 0; ++partition) {
    writes.push_back(replication::PromiseWrite(partition, {1, identity.node_id}));
  }
  identity.cluster_id = std::move(cluster_id);
  identity.in_cluster = true;
  writes.push_back(IdentityWrite(identity));
  KVFS_CO_ASSIGN_OR_RETURN(const auto position,
                           store.Apply(std::move(writes), {.will_sync = true}));
  Status synced = co_await store.Sync(position);
  KVFS_CO_RETURN_IF_ERROR(synced);
  opened->identity = std::move(identity);
  co_return Status::Ok();
}

}  // namespace kvfs::node
