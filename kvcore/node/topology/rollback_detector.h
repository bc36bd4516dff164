// RollbackDetector: notices that a node's store has lost durable writes, as when a disk image or a
// filesystem snapshot is put back (doc/design/repair.md).
//
// The store cannot show this, so the other nodes are its witnesses. Every message between nodes
// says how far the sender's store is durable, and repeats the receiver's last such report from its
// previous process incarnation. A node that started below that position has been rolled back.
//
// Borrows its parts. Thread-safe.
#pragma once

#include <cstdint>
#include <functional>
#include <mutex>

#include "kvcore/env/task_set.h"
#include "kvcore/model/local_store.h"
#include "kvcore/node/rpc/rpc.h"
#include "kvcore/proto/node.pb.h"

namespace kvfs::node {

class RollbackDetector final : public Rpc::Inspector {
 public:
  struct Parts {
    replication::LocalStore* store = nullptr;
    env::Scheduler* scheduler = nullptr;
    std::function<replication::Position()> durable_position;
    // Takes the node's replicas out of service. Messages are dropped until it has succeeded.
    std::function<Task<Status>(env::NodeId witness)> on_rollback;
  };
  explicit RollbackDetector(Parts parts) : parts_(std::move(parts)), tasks_(parts_.scheduler) {}

  // Durably records that the incarnation `life` found the store at `position`. Call it first.
  Task<Status> Start(uint64_t life, replication::Position position);
  // Stores what the other nodes have reported, without a sync.
  Status Save();
  // Waits for the background work. No message may be received afterwards.
  Task<void> Close() { return tasks_.Drain(); }

  void OnSend(env::NodeId to, pb::RpcHeader* header) override;
  bool OnReceive(env::NodeId from, const pb::RpcHeader& header) override;

 private:
  // These three require mutex_.
  bool HasForgotten(uint64_t life, replication::Position position) const;
  void Witness(env::NodeId peer, uint64_t life, replication::Position position);
  Result<replication::Position> Write();

  Task<void> HandleRollback(env::NodeId witness);

  const Parts parts_;
  std::mutex mutex_;              // guards the next three
  pb::StorePositions positions_;  // the last of its starts is this process's
  bool is_changed_ = false;       // since it was written
  bool is_fenced_ = false;        // a rollback is detected, and not handled yet
  env::TaskSet tasks_;
};

}  // namespace kvfs::node
