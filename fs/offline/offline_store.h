// OfflineStore: a data directory that no daemon has open, read without a network. Its client shows
// what this machine holds: the trunk, with the changes of the journal or of a branch on top.
// Conflicts stay unresolved, as siblings. Used by one thread at a time.
#pragma once

#include <memory>
#include <optional>
#include <set>
#include <string>

#include "fs/offline/waiter.h"
#include "kvcore/api/client.h"
#include "kvcore/node/node.h"
#include "kvcore/node/store/engine_local_store.h"
#include "kvcore/node/store/opened_store.h"

namespace kvfs::fs {

class OfflineStore {
 public:
  // Opens the store read-only, and locks it. Fails with kBusy if it is in
  // use, kNotFound if there is none, and kCorruption if the engine's files do not fit together.
  static Result<std::unique_ptr<OfflineStore>> Open(const std::string& directory,
                                                    node::NodeOptions options, env::Env env,
                                                    const Waiter& wait);

  client::Client* client() { return client_.get(); }
  // Has a later client() get the chunks from `read`, by their ids.
  void ReadChunksWith(std::function<Task<Result<Bytes>>(Bytes)> read);
  engine::Db* db() const { return opened_.db.get(); }
  replication::LocalStore* store() { return &store_; }
  const node::Identity& identity() const { return identity_; }

  // Whether this machine is a replica of all names and attributes, and of all content.
  bool KeepsAllKeys() { return KeepsAll(&ring::Layout::Keeps); }
  bool KeepsAllChunks() { return KeepsAll(&ring::Layout::KeepsChunks); }

  // Adds the partition keys that have items. Goes on past damage, and returns the first that it
  // met.
  Status ListKeys(std::set<Bytes>* keys);

 private:
  OfflineStore(node::OpenedStore opened, node::Identity identity, env::Env env);

  bool KeepsAll(bool (ring::Layout::*keeps)(ring::NodeId, uint32_t) const);

  const node::OpenedStore opened_;
  const node::Identity identity_;
  node::EngineLocalStore store_;
  std::unique_ptr<client::Client> base_;  // client_ forwards to it
  std::unique_ptr<client::Client> client_;
  std::vector<Bytes> burst_keys_;
  Status burst_damage_;
};

}  // namespace kvfs::fs
