// FeatureKeeper: stores a node's FeatureTable, and has its Rpc refuse programs below the level. It
// has no timer: each message between nodes carries a digest of the table, and a difference starts
// an exchange (doc/design/feature-levels.md).
//
// Owned by the node; borrows its parts. Thread-safe.
#pragma once

#include <atomic>
#include <functional>
#include <mutex>

#include "kvcore/base/log_limiter.h"
#include "kvcore/client/placement/ring_placement.h"
#include "kvcore/env/job_board.h"
#include "kvcore/node/features/feature_table.h"
#include "kvcore/node/rpc/rpc.h"
#include "kvcore/node/store/identity.h"

namespace kvfs::node {

struct FeatureOptions {
  Program program;
  // Receives a line when the level rises or a program is refused. Must not wait; may be empty.
  std::function<void(const std::string&)> log{};
};

class FeatureKeeper final : public Rpc::Inspector {
 public:
  struct Parts {
    env::NodeId self = 0;
    Rpc* rpc = nullptr;
    const client::RingPlacement* placement = nullptr;
    replication::LocalStore* store = nullptr;
    env::Clock* clock = nullptr;
    env::Scheduler* scheduler = nullptr;
    env::JobBoard* jobs = nullptr;
    // Changes the stored identity, without a sync.
    std::function<Status(const std::function<void(Identity*)>&)> update_identity;
  };

  FeatureKeeper(FeatureOptions options, Parts parts);

  // Loads the table. Call it before the node serves requests.
  Status Open(const Identity& identity);
  // Raises the level without the consent of the other members. Those that know it follow when they
  // hear of it, and the others are refused.
  Status Require(FeatureLevel level);
  // Raises the level if the member that it waited for has been removed.
  void OnLayoutChanged();
  // Returns when nothing runs.
  Task<void> Close();

  const Program& program() const { return options_.program; }
  FeatureTable table() const;
  // Returns the newest level that a node's program knows, as of its last message to this process.
  FeatureLevel LevelKnownBy(env::NodeId node) const;
  // Returns the members of all layouts in force.
  std::set<env::NodeId> Members() const;

  // Durably makes this program's level the target, and collects the consents that are within
  // reach. The others arrive when their nodes are next in contact with any node.
  Task<Status> Upgrade();
  // Merges a peer's table, and returns the result once it is durable.
  Task<Result<Bytes>> Handle(Bytes body);

  void OnSend(env::NodeId to, pb::RpcHeader* header) override;
  bool OnReceive(env::NodeId from, const pb::RpcHeader& header) override;

 private:
  using Change = std::function<void(FeatureTable*)>;

  // Changes and advances the table, and writes it together with the store's format.
  Status Update(const Change& change);
  void UpdateInBackground(const Change& change);
  // A consent must not leave the node before the store's format is on disk.
  Task<Result<Bytes>> DurableTable();
  Status MergeEncoded(const Bytes& encoded);
  void ExchangeSoon(env::NodeId peer);
  Task<void> ExchangeAndReport(env::NodeId peer);
  Task<Status> Exchange(env::NodeId peer);

  const FeatureOptions options_;
  const Parts parts_;
  const env::Job job_;
  LogLimiter refusals_;
  // Of table_, for the headers. The digest is never 0.
  std::atomic<FeatureLevel> level_{kUndecidedFeatureLevel};
  std::atomic<uint32_t> digest_{1};

  mutable std::mutex mutex_;  // guards the rest but tasks_; held while the table is written
  FeatureTable table_;
  replication::Position written_at_ = 0;
  std::map<env::NodeId, int64_t> next_exchange_micros_;  // INT64_MAX while one is running
  std::map<env::NodeId, FeatureLevel> known_levels_;
  bool is_closing_ = false;
  env::TaskSet tasks_;
};

}  // namespace kvfs::node
