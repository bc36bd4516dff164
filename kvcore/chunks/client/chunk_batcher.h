// ChunkBatcher: sends the puts or drops of chunks that start together as one message per node,
// which the node syncs once (pb::Batch). Requests that a node leaves out are sent singly.
//
// Borrows its parts. Thread-safe.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <utility>
#include <vector>

#include "kvcore/env/task_set.h"
#include "kvcore/model/peers.h"

namespace kvfs::client {

class ChunkBatcher {
 public:
  // Holds back requests while it exists, like TCP_CORK. It must not live across a wait.
  class Cork {
   public:
    explicit Cork(ChunkBatcher* batcher);
    Cork(const Cork&) = delete;
    Cork& operator=(const Cork&) = delete;
    ~Cork();

   private:
    ChunkBatcher* const batcher_;
  };

  ChunkBatcher(replication::Peers* peers, env::Scheduler* scheduler, env::TaskSet* tasks)
      : peers_(peers), scheduler_(scheduler), tasks_(tasks) {}

  // As Peers::Call. Methods other than kPutChunk and kDropChunk are never held back.
  Task<Result<Bytes>> Call(env::NodeId node, replication::Method method,
                           std::shared_ptr<const Bytes> body, int64_t timeout_micros);

 private:
  // Gets the reply, or nullopt if the node has not run the request.
  using Reply = env::Completion<std::optional<Result<Bytes>>>;
  using Destination = std::pair<env::NodeId, replication::Method>;
  struct Batch {
    std::vector<std::shared_ptr<const Bytes>> bodies;
    std::vector<Reply> replies;  // one per body
    size_t bytes = 0;
    int64_t timeout_micros = 0;
  };

  // Adds the request to a batch. Returns nullopt if it is to be sent at once.
  std::optional<Reply> Hold(Destination to, const std::shared_ptr<const Bytes>& body,
                            int64_t timeout_micros);
  Task<void> Send(Destination to, Batch batch);

  replication::Peers* const peers_;
  env::Scheduler* const scheduler_;
  env::TaskSet* const tasks_;
  std::mutex mutex_;  // guards the rest
  int corks_ = 0;
  std::map<Destination, std::vector<Batch>> held_;  // empty while corks_ is 0
};

}  // namespace kvfs::client
