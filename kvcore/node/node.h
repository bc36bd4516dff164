// Node: one whole node of kvfs in this process: engine, replication and the client on
// them. Composed from an Env and a directory; the composition root owns it and destroys
// it after every user of its client, before the Env. Thread-safe.
#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "kvcore/api/tree_rules.h"
#include "kvcore/client/local_client.h"
#include "kvcore/engine/db/db.h"
#include "kvcore/env/env.h"
#include "kvcore/node/store/engine_local_store.h"
#include "kvcore/node/store/identity.h"

namespace kvfs::node {

// For a daemon's store. Linux does not pass sync(2) on to FUSE, so a save must become durable by
// itself before the user can switch the machine off.
inline constexpr int64_t kQuietSyncMicros = 150'000;

struct NodeOptions {
  // What memtables and block cache may take together. 4 MiB .. 1 TiB.
  uint64_t memory_bytes = 160u << 20;
  // As in engine::Options: bound on the directory (0 = the disk's), space kept free for deletes,
  // age at which written data is synced unasked.
  uint64_t capacity_bytes = 0;
  uint64_t reserve_bytes = 64u << 20;
  int64_t background_sync_micros = 5'000'000;
  int64_t quiet_sync_micros = 0;  // as in engine::Options
  bool holds_reserve = false;     // as in engine::Options
  // Refuses every write and touches no file.
  bool read_only = false;
  // Said to whoever finds the directory in use.
  std::string holder = "kvfs";
  // Of an encrypted store, or one that is to be made so; null: none.
  std::shared_ptr<const SecretKey> encryption_key;
};

// How the node divides its memory; also the place for tests to make everything small.
engine::Options EngineOptions(const NodeOptions& options);

class Node {
 public:
  // Makes the store if the directory holds none. Errors as of Db::Open.
  static Task<Result<std::unique_ptr<Node>>> Open(NodeOptions options, env::Env env,
                                                  std::string directory);
  static Task<Result<std::unique_ptr<Node>>> Open(engine::Options options, env::Env env,
                                                  std::string directory);
  Node(const Node&) = delete;
  Node& operator=(const Node&) = delete;

  client::Client* client() { return client_.get(); }
  engine::Db* db() { return db_.get(); }
  replication::LocalStore* store() { return &store_; }
  void ReportDamageTo(env::JobBoard* jobs, env::JobKind kind) { store_.ReportDamageTo(jobs, kind); }
  const Identity& identity() const { return identity_; }
  replication::Primary::Stats GetCommitStats() const { return primary_->GetStats(); }

  // A copy of this moment in `directory` (must not exist), ready to be opened by another process.
  Task<Status> Checkpoint(std::string directory);
  // Passes all later commits through a history. Call it before the first one, and Close() at the
  // end. `jobs` is borrowed, and may be null. Content may take half of `max_bytes`.
  Status StartHistory(const client::TreeRules& rules, env::JobBoard* jobs,
                      uint64_t max_bytes = UINT64_MAX);

  // Before a clean end: gives unused numbers back and makes everything durable. No user may be
  // left.
  Task<Status> Close();

 private:
  Node(std::unique_ptr<engine::Db> db, env::Env env);
  // Reads or makes the identity and builds what stands on it.
  Task<Status> Start(const std::string& directory, bool read_only);

  const env::Env env_;
  std::unique_ptr<engine::Db> db_;
  EngineLocalStore store_;
  Identity identity_;
  versioning::HybridClock hybrid_clock_;
  std::unique_ptr<replication::NumberSource> dots_;
  std::unique_ptr<replication::NumberSource> inodes_;
  std::unique_ptr<replication::Primary> primary_;
  std::unique_ptr<client::LocalClient> client_;
  std::unique_ptr<replication::TreeHistory> history_;  // may be null
};

}  // namespace kvfs::node
