// ClientRoster: remembers which clients have used this node lately, for `kvfs-admin clients`.
//
// Owned by the composition root; borrows the clock. Thread-safe.
#pragma once

#include <map>
#include <mutex>

#include "kvcore/env/clock.h"
#include "kvcore/env/message_bus.h"
#include "kvcore/ops/admin_service.h"

namespace kvfs::ops {

class ClientRoster final : public AdminHandler {
 public:
  static constexpr size_t kMostClients = 10'000;
  static constexpr int64_t kMemoryMicros = 600'000'000;

  explicit ClientRoster(env::Clock* clock) : clock_(clock) {}

  // Counts a request. A new client is left out while kMostClients others are remembered.
  void NoteRequest(env::NodeId client);
  Task<AdminResponse> Handle(AdminRequest request) override;

 private:
  struct Use {
    uint64_t requests = 0;
    int64_t last_micros = 0;
  };

  // REQUIRES: mutex_ is held.
  void ForgetOld(int64_t now);

  env::Clock* const clock_;
  std::mutex mutex_;  // guards the one below
  std::map<env::NodeId, Use> clients_;
};

}  // namespace kvfs::ops
