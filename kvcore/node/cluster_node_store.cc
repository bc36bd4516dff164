// The part of ClusterNode that keeps what its store says about the node: its identity, and the
// marks for data that must be recovered.
#include <algorithm>
#include <utility>

#include "kvcore/engine/util/file_names.h"
#include "kvcore/model/keys.h"
#include "kvcore/model/store_items.h"
#include "kvcore/node/cluster_node.h"
#include "kvcore/node/dropped_nodes.h"
#include "kvcore/node/store/counter_floor.h"
#include "kvcore/node/store/layout_note.h"
#include "kvcore/proto/storage.pb.h"

namespace kvfs::node {
namespace {

using replication::NodeLocalKey;
using replication::NumberSource;

Bytes TakesPartKey() { return NodeLocalKey("takes-part"); }

}  // namespace

Task<Status> ClusterNode::Identify(const std::string& directory) {
  KVFS_CO_ASSIGN_OR_RETURN(Bytes directory_identity, env_.files->FileIdentity(engine::FilePath(
                                                         directory, engine::FileKind::kLock)));
  Result<Identity> identity = LoadIdentity(&store_);
  const bool is_new = identity.status().code() == Code::kNotFound;
  const auto now_micros =
      static_cast<uint64_t>(std::max<int64_t>(env_.clock->WallNanos() / 1000, 1000));
  if (identity.ok()) {
    identity_ = std::move(*identity);
    if (identity_.cluster_id != options_.cluster_id) {
      co_return Status::InvalidArgument(
          "the data directory belongs to another cluster or to a standalone mount; check --data "
          "and --cluster");
    }
    if (identity_.node_id != options_.self) {
      co_return Status::InvalidArgument("the data directory belongs to node " +
                                        std::to_string(identity_.node_id) + ", not to node " +
                                        std::to_string(options_.self));
    }
    if (identity_.partition_bits != options_.partition_bits) {
      co_return Status::InvalidArgument(
          "the store was created with a different number of partitions");
    }
    // The store may have been rolled back. A node mints less than one dot per microsecond, so the
    // clock is ahead of every dot that the store has forgotten, unless the clock is wrong.
    KVFS_CO_ASSIGN_OR_RETURN(const uint64_t next_dot,
                             RaiseCounter(NodeLocalKey("dots"), now_micros, &store_));
    const bool is_clock_behind = next_dot > now_micros + replication::kDotBlock;
    if (identity_.directory_identity != directory_identity || is_clock_behind) {
      if (identity_.directory_identity != directory_identity) {
        KVFS_CO_RETURN_IF_ERROR(MarkAsOutdated());  // durable when the identity is
      }
      KVFS_CO_RETURN_IF_ERROR(MigrateStore(&identity_, &store_));
      RenewStorageEpoch(&identity_, env_.random, std::move(directory_identity));
      Status saved = co_await SaveIdentity(identity_, &store_);
      KVFS_CO_RETURN_IF_ERROR(saved);
    }
  } else if (!is_new) {
    co_return identity.status();
  } else {
    identity_ = NewIdentity(env_.random, std::move(directory_identity));
    identity_.cluster_id = options_.cluster_id;
    identity_.in_cluster = true;
    identity_.node_id = options_.self;
    identity_.partition_bits = options_.partition_bits;
    if (options_.layouts == nullptr) {
      co_return Status::InvalidArgument("a new node needs the cluster's members or a node to join");
    }
    KVFS_CO_RETURN_IF_ERROR(MarkAsNew());  // durable when the identity is
    Status saved = co_await SaveIdentity(identity_, &store_);
    KVFS_CO_RETURN_IF_ERROR(saved);
  }
  is_new_ = is_new;
  std::optional<ring::RingView> given;
  if (options_.layouts != nullptr) {
    given.emplace(*options_.layouts);
  }
  auto kept = co_await AdoptLayouts(std::move(given), &store_);
  KVFS_CO_RETURN_IF_ERROR(kept.status());
  kept_.emplace(std::move(*kept));
  placement_.emplace(kept_->view);
  NumberSource::Options dots;
  dots.key = NodeLocalKey("dots");
  dots.block = replication::kDotBlock;
  KVFS_CO_ASSIGN_OR_RETURN(dots_, NumberSource::Open(dots, &store_, env_.scheduler));
  NumberSource::Options lives;
  lives.key = NodeLocalKey("lives");
  lives.block = 1;
  // Above the lives that a lost or rolled-back store has forgotten.
  KVFS_CO_RETURN_IF_ERROR(RaiseCounter(lives.key, now_micros / 1000, &store_).status());
  KVFS_CO_ASSIGN_OR_RETURN(lives_, NumberSource::Open(lives, &store_, env_.scheduler));
  co_return Status::Ok();
}

Status ClusterNode::MarkAsNew() {
  std::vector<replication::StoreWrite> writes(1);
  writes[0].key = antientropy::MayLackChunksKey();
  for (uint32_t partition = 0; partition >> options_.partition_bits == 0; ++partition) {
    const auto homes = options_.layouts->PreferenceList(partition);
    if (std::find(homes.begin(), homes.end(), options_.self) != homes.end()) {
      writes.push_back(replication::RecoveringWrite(partition));
    }
  }
  if (options_.takes_part) {
    writes.emplace_back().key = TakesPartKey();
  }
  return store_.Apply(std::move(writes), {}).status();
}

Bytes MayHaveLostContentKey() { return NodeLocalKey("check-content"); }

Status ClusterNode::NoteRecoveredKey() {
  if (!is_new_ || has_noted_recovery_) {
    return Status::Ok();
  }
  std::vector<replication::StoreWrite> writes(1);
  writes[0].key = MayHaveLostContentKey();
  KVFS_RETURN_IF_ERROR(store_.Apply(std::move(writes), {}).status());
  has_noted_recovery_ = true;
  return Status::Ok();
}

void ClusterNode::NoteDroppedNodes() {
  const Status noted = journal_->is_enabled() ? Status::Ok() : NoteDropped(*layouts(), &store_);
  if (!noted.ok()) {
    env::Job(&jobs_, kContentCheckJob).Report(noted, 0);
  }
}

Status ClusterNode::MarkAsOutdated() {
  std::vector<replication::StoreWrite> writes(1);
  writes[0].key = antientropy::MayLackChunksKey();
  for (uint32_t partition = 0; partition >> options_.partition_bits == 0; ++partition) {
    const Result<Bytes> marker = store_.Get(replication::UnsyncedKey(partition));
    if (!marker.ok() || *marker != replication::RecoveringWrite(partition).value) {
      writes.push_back(replication::OutdatedWrite(partition));
    }
  }
  return store_.Apply(std::move(writes), {}).status();
}

Task<Status> ClusterNode::RequireRecovery(ring::RingView view) {
  const auto before = layouts();
  for (uint32_t partition = 0; partition < view.current().partition_count(); ++partition) {
    if (view.current().Keeps(options_.self, partition)) {
      const bool is_new = !before->current().Keeps(options_.self, partition);
      const Status marked =
          co_await replica_->store.RequireRecovery(partition, is_new, view.stage().version());
      KVFS_CO_RETURN_IF_ERROR(marked);
    } else if (IsListed()) {  // it will vote again, and its old states could outrank the new ones
      const Status discarded = co_await DiscardKeys(partition);
      KVFS_CO_RETURN_IF_ERROR(discarded);
    }
  }
  std::vector<replication::StoreWrite> writes(1);
  writes[0].key = antientropy::MayLackChunksKey();
  writes.emplace_back().key = MayHaveLostContentKey();
  co_return store_.Apply(std::move(writes), {}).status();  // durable when the layout is
}

Task<Status> ClusterNode::DiscardKeys(uint32_t partition) {
  constexpr int64_t kListMicros = 30'000'000;
  replication::pb::ListRequest request;
  request.set_partition(partition);
  KVFS_CO_ASSIGN_OR_RETURN(
      const replication::Listing listing,
      co_await replication::ListAt(rpc_.get(), options_.self, std::move(request), kListMicros));
  const std::function<bool()> always = [] { return true; };
  for (const auto& [pk, state] : listing.states) {
    KVFS_CO_ASSIGN_OR_RETURN(const bool is_gone, co_await replica_->transfer.Discard(pk, always));
    if (!is_gone) {
      co_return Status::Busy("a key of the former layout is still in use");
    }
  }
  co_return Status::Ok();
}

Task<Status> ClusterNode::RecoverFromRollback(env::NodeId witness) {
  const uint64_t version = layouts()->stage().version();
  for (uint32_t partition = 0; partition >> options_.partition_bits == 0; ++partition) {
    const Status marked = co_await replica_->store.RequireRecovery(partition, false, version);
    KVFS_CO_RETURN_IF_ERROR(marked);
  }
  std::vector<replication::StoreWrite> writes(1);
  writes[0].key = antientropy::MayLackChunksKey();
  KVFS_CO_RETURN_IF_ERROR(store_.Apply(std::move(writes), {}).status());
  if (options_.on_rollback) {
    options_.on_rollback(witness);
  }
  rebuilder_->Start();
  co_return Status::Ok();
}

Result<bool> ClusterNode::WantsToTakePart() { return store_.Contains(TakesPartKey()); }

Status ClusterNode::HasTakenPart() {
  std::vector<replication::StoreWrite> writes(1);
  writes[0].kind = replication::StoreWrite::Kind::kDelete;
  writes[0].key = TakesPartKey();
  return store_.Apply(std::move(writes), {}).status();
}

Status ClusterNode::UpdateIdentity(const std::function<void(Identity*)>& change) {
  const std::lock_guard lock(identity_mutex_);
  KVFS_ASSIGN_OR_RETURN(Identity identity, LoadIdentity(&store_));
  change(&identity);
  std::vector<replication::StoreWrite> writes(1, IdentityWrite(identity));
  return store_.Apply(std::move(writes), {}).status();
}

}  // namespace kvfs::node
