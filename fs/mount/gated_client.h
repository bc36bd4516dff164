// GatedClient: a Client whose changes can be held back for a while: what a mount goes through, so
// that somebody may read a whole tree while the mount does not change it.
//
// Owned by the Vfs, borrows the client. Thread-safe. Reads pass as they are.
#pragma once

#include <mutex>
#include <optional>
#include <utility>
#include <vector>

#include "kvcore/api/forwarding_client.h"
#include "kvcore/env/async_mutex.h"
#include "kvcore/env/completion.h"

namespace kvfs::fs {

class GatedClient final : public client::ForwardingClient {
 public:
  GatedClient(client::Client* base, env::Scheduler* scheduler)
      : ForwardingClient(base), scheduler_(scheduler), closing_(scheduler) {}

  // Waits until every commit under way has ended; from then on others wait, until Open. One after
  // another: who closes it meanwhile waits, too.
  Task<void> Close();
  void Open();

  Task<client::CommitResult> Submit(client::Commit commit) override;

 private:
  using Turn = env::Completion<bool>;
  bool Enter(std::optional<Turn>* turn);

  env::Scheduler* const scheduler_;
  env::AsyncMutex closing_;  // held while it is closed
  env::AsyncMutex::Guard closed_by_;
  std::mutex mutex_;  // guards the rest
  bool is_closed_ = false;
  uint64_t under_way_ = 0;
  std::vector<Turn> to_go_on_;     // commits held back
  std::vector<Turn> to_be_quiet_;  // who closes it; at most one
};

}  // namespace kvfs::fs
