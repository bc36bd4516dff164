#include "kvcore/ops/client_roster.h"

#include <algorithm>

namespace kvfs::ops {

void ClientRoster::ForgetOld(int64_t now) {
  std::erase_if(clients_, [now](const auto& client) {
    return now - client.second.last_micros > kMemoryMicros;
  });
}

void ClientRoster::NoteRequest(env::NodeId client) {
  const int64_t now = clock_->MonotonicMicros();
  const std::lock_guard lock(mutex_);
  if (clients_.size() >= kMostClients && !clients_.contains(client)) {
    ForgetOld(now);
    if (clients_.size() >= kMostClients) {
      return;
    }
  }
  Use& use = clients_[client];
  ++use.requests;
  use.last_micros = now;
}

Task<AdminResponse> ClientRoster::Handle(AdminRequest /*request*/) {
  AdminResponse response;
  admin::ClientsResponse* const out = response.mutable_clients();
  {
    const int64_t now = clock_->MonotonicMicros();
    const std::lock_guard lock(mutex_);
    ForgetOld(now);
    for (const auto& [client, use] : clients_) {
      admin::ClientUse* const line = out->add_clients();
      line->set_client(client);
      line->set_requests(use.requests);
      line->set_idle_millis(static_cast<uint64_t>(std::max<int64_t>(now - use.last_micros, 0)) /
                            1000);
    }
  }
  co_return response;
}

}  // namespace kvfs::ops
