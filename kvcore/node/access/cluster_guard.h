// ClusterGuard: a message bus that keeps out other clusters of the same name. It stamps outgoing
// messages with the cluster's uid, drops incoming messages of strangers, and tells the stranger so
// (doc/design/transport.md). Borrows the bus below it. Thread-safe.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <map>
#include <mutex>
#include <string>
#include <utility>

#include "kvcore/api/cluster_uid.h"
#include "kvcore/env/clock.h"
#include "kvcore/env/message_bus.h"

namespace kvfs::node {

// The uid travels in a field of the frame that protocol 2 always had and never used, so older
// releases send 0 there and ignore what they receive.
inline client::ClusterUid ClusterUidIn(const env::Message& message) { return message.request_id; }

struct Refusal {
  // The numbers are sent between nodes.
  enum class Cause : uint8_t {
    kOtherCluster = 1,  // the uids differ
    kOtherHistory = 2,  // one side uses a layout that the other, its only member, never decided
  };
  Cause cause = Cause::kOtherCluster;
  env::NodeId peer = 0;
  bool by_peer = false;  // the peer refuses this process, not the reverse
};

// Says what happened and what to do about it.
std::string Describe(const Refusal& refusal);

struct ClusterGuardOptions {
  client::ClusterUid uid = client::kUnknownCluster;
  // Whether a layout with this number cannot be one of this cluster. Catches strangers that send
  // no uid. Called for every request and reply; may be empty.
  std::function<bool(uint64_t layout_number)> is_foreign_layout;
  // Called at most once a minute for each peer. Must not block; may be empty.
  std::function<void(const Refusal&)> on_refusal;
};

class ClusterGuard final : public env::MessageBus {
 public:
  ClusterGuard(ClusterGuardOptions options, env::MessageBus* bus, env::Clock* clock);

  void SetHandler(env::NodeId self, Handler handler) override;
  Status Send(env::Message message) override;

  // Stamps a message that is sent directly on the bus below.
  void Stamp(env::Message* message) const;
  void SetUid(client::ClusterUid uid) { uid_ = uid; }
  // Messages dropped so far.
  uint64_t refused() const { return refused_; }

 private:
  // Node numbers repeat across clusters; with its storage epoch a number names one store.
  using PeerKey = std::pair<env::NodeId, uint64_t>;
  struct Stranger {
    bool has_other_history = false;  // then all its messages are dropped, also those without layout
    int64_t next_reply_micros = 0;
    int64_t next_report_micros = 0;
  };

  bool Admit(env::NodeId self, const env::Message& message);
  bool HasOtherHistory(const env::Message& message);
  void Refuse(env::NodeId self, const env::Message& message, Refusal refusal);

  const ClusterGuardOptions options_;
  env::MessageBus* const bus_;
  env::Clock* const clock_;
  std::atomic<client::ClusterUid> uid_;
  std::atomic<uint64_t> refused_{0};
  std::mutex mutex_;  // guards strangers_
  std::map<PeerKey, Stranger> strangers_;
};

}  // namespace kvfs::node
