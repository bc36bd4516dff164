// OpenedStore: the store of a directory, open, and whose it is, before it is decided which node is
// to stand on it. And how the store of a mount that was alone becomes that of a cluster's first
// node: doc/design/data-model.md. Values and functions; no state.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>

#include "kvcore/engine/db/db.h"
#include "kvcore/env/env.h"
#include "kvcore/node/store/identity.h"
#include "kvcore/node/store/layout_note.h"

namespace kvfs::node {

struct OpenedStore {
  std::unique_ptr<engine::Db> db;
  std::optional<Identity> identity;              // nothing: the store is new
  std::optional<KeptLayouts> layouts;            // of a node that knew of some
  std::map<env::NodeId, std::string> addresses;  // where it reached the others
};

// Makes the store if the directory holds none. Errors as of Db::Open; kCorruption.
Task<Result<OpenedStore>> OpenStore(engine::Options options, env::Env env, std::string directory);

// The partition key that a line of the work index belongs to, of the line's id. Nothing: of none.
using WorkOwner = std::function<std::optional<Bytes>(const replication::WorkKey& line)>;

// From now on the store is that of the first node of the cluster `cluster_id`, with everything that
// is in it. May be interrupted at any moment and done again. Durable when it is done.
// REQUIRES: `opened` has an identity that is not `in_cluster`.
Task<Status> FoundCluster(Bytes cluster_id, WorkOwner owner, env::Env env, OpenedStore* opened);

// Makes the store that of a new cluster with the layout `alone`, which its former cluster refuses.
// Durable when it is done. REQUIRES: `opened` has an identity.
Task<Status> SecedeStore(ring::Layout alone, env::Env env, OpenedStore* opened);

// Where others are reached, as it is kept. Not durable by itself.
replication::StoreWrite KnownNodesWrite(const std::map<env::NodeId, std::string>& addresses);

}  // namespace kvfs::node
