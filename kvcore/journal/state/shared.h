// What the background jobs of the journal have in common. The Replicator owns it.
#pragma once

#include <cstdint>
#include <functional>
#include <vector>

#include "kvcore/env/background_job.h"
#include "kvcore/env/concurrently.h"
#include "kvcore/env/task_set.h"
#include "kvcore/journal/convert/base_store.h"
#include "kvcore/journal/log/journal.h"
#include "kvcore/journal/state/jobs.h"
#include "kvcore/journal/state/progress.h"
#include "kvcore/journal/state/timing.h"
#include "kvcore/model/peers.h"

namespace kvfs::journal {

// How a local-first mount on this node can use the tree.
enum class Mode : uint8_t {
  kRemote,      // not at all: the node does not store everything
  kCatchingUp,  // not yet: another member serves the mount
  kLocal,
};

// How far a node is with fetching the chunks that its tree names.
enum class Fill : uint8_t {
  kFetching,
  kAwaitsAbsent,  // the reachable members lack the rest
  kDone,          // it has all that any member has
};

struct Shared {
  Journal* journal = nullptr;
  BaseStore* base = nullptr;
  Progress* progress = nullptr;
  const Members* members = nullptr;
  env::Signal* changed = nullptr;  // of `progress`, and at the end of idleness; closed at the stop
  replication::ChunkHome* chunks = nullptr;
  replication::Peers* peers = nullptr;            // fails at once for unreachable nodes
  replication::Peers* unwatched_peers = nullptr;  // sends no pings while a call is open
  env::Clock* clock = nullptr;
  env::Scheduler* scheduler = nullptr;
  env::JobBoard* jobs = nullptr;
  uint32_t max_fetch_bytes = 0;  // as in ReplicatorOptions
  std::function<Mode()> mode;
  std::function<Fill()> fill;

  env::NodeId self() const { return progress->self(); }
  int64_t Now() const { return clock->MonotonicMicros(); }
  bool is_closing() const { return changed->is_closed(); }
  bool is_member() const { return members->Get()->Includes(self()); }
  bool is_read_only() const { return members->Get()->IsReadOnly(self()); }
  // Whether members may still have changes from before the conversion that this node lacks.
  bool awaits_bases() const { return !base->is_retired(); }
  bool caches() const { return members->Get()->Caches(self()); }
  // Returns false if the node is stopping.
  Task<bool> Sleep(int64_t micros) const;
  bool is_idle() const { return env::IsIdle(jobs); }
  // Waits while the node is idle, for at most `micros`.
  Task<void> AwaitEvent(int64_t micros) const;
};

using env::ForEachConcurrently;

template <typename Message>
Result<Message> ParseMessage(const Result<Bytes>& body) {
  Message message;
  if (!body.ok()) {
    return body.status();
  }
  if (!message.ParseFromString(*body)) {
    return Status::InvalidArgument("invalid message from a peer: cannot be parsed");
  }
  return message;
}

// The error for work that needs a majority of the members.
Status NoMajorityError();
// The error for any change on a read-only member.
Status ReadOnlyMemberError();

}  // namespace kvfs::journal
