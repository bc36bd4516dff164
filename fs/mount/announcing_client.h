// AnnouncingClient: reports its own commits as changes. The kernel has not asked for the resolver's
// commits, so it must hear of them as it does of another mount's. Thread-safe.
#pragma once

#include "kvcore/api/forwarding_client.h"

namespace kvfs::fs {

class AnnouncingClient final : public client::ForwardingClient {
 public:
  AnnouncingClient(client::Client* base, client::ChangeListener listener)
      : ForwardingClient(base), listener_(std::move(listener)) {}

  Task<client::CommitResult> Submit(client::Commit commit) override {
    const std::vector<client::Txn> txns = commit.txns;
    std::vector<client::Change> changes;
    for (const client::Txn& txn : txns) {
      if (!txn.writes.empty()) {
        changes.push_back({txn.pk, {}});
      }
      for (const client::Write& write : txn.writes) {
        changes.back().cks.push_back(write.ck);
        changes.back().values.push_back(write.kind == client::Write::Kind::kPut
                                            ? std::optional<ByteView>(write.value)
                                            : std::nullopt);
      }
    }
    client::CommitResult result = co_await ForwardingClient::Submit(std::move(commit));
    if (result.status.ok() && !is_stopped_) {
      listener_(changes);
    }
    co_return result;
  }

  // Commits that end after this are not reported.
  void Stop() { is_stopped_ = true; }

 private:
  const client::ChangeListener listener_;
  std::atomic<bool> is_stopped_{false};
};

}  // namespace kvfs::fs
