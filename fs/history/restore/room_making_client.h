// RoomMakingClient: submits a commit again that a full store has refused, after freeing garbage and
// the oldest moments. SpaceBudget cannot do that: a create does not ask it, and a disk can fill up
// between a write and its flush. Borrows the client. Thread-safe.
#pragma once

#include "kvcore/api/forwarding_client.h"

namespace kvfs::fs::history {

class RoomMakingClient final : public client::ForwardingClient {
 public:
  // Passes all commits through unless `has_local_store`.
  RoomMakingClient(client::Client* base, bool has_local_store)
      : ForwardingClient(base), has_local_store_(has_local_store) {}

  Task<client::CommitResult> Submit(client::Commit commit) override;

 private:
  Task<client::CommitResult> SubmitUntilFull(client::Commit commit);
  Task<bool> Fits(uint64_t bytes);
  // Returns false if nothing more can be freed. It submits nothing, so it is safe under the locks
  // that the authors of commits hold. Expiring entries would not be.
  Task<bool> MakeRoom(uint64_t bytes);

  const bool has_local_store_;
};

}  // namespace kvfs::fs::history
