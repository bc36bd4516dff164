#include "kvcore/node/access/cluster_guard.h"

#include "kvcore/node/access/access_list.h"
#include "kvcore/node/rpc/bus_fork.h"
#include "kvcore/proto/rpc.pb.h"

namespace kvfs::node {
namespace {

constexpr uint16_t kRefusalType = 4;  // follows the types of bus_fork.h
constexpr int64_t kReplyMicros = 1'000'000;
constexpr int64_t kReportMicros = 60'000'000;
constexpr size_t kMaxStrangers = 1024;

Bytes Encode(Refusal::Cause cause) { return Bytes(1, static_cast<char>(cause)); }

// Returns true, and moves `next_micros` on, if the time has come.
bool IsDue(int64_t now_micros, int64_t interval_micros, int64_t* next_micros) {
  if (now_micros < *next_micros) {
    return false;
  }
  *next_micros = now_micros + interval_micros;
  return true;
}

}  // namespace

std::string Describe(const Refusal& refusal) {
  const std::string peer =
      IsClient(refusal.peer) ? "a client" : "node " + std::to_string(refusal.peer);
  std::string text;
  if (refusal.cause == Refusal::Cause::kOtherCluster) {
    text = peer +
           " belongs to a different cluster with the same name, so the two refuse each "
           "other. A machine that starts on an empty data directory without --join begins "
           "a new cluster.";
  } else {
    text = peer + " belongs to a different cluster with the same name, or " +
           (refusal.by_peer ? "it" : "this node") +
           " runs on a copy of its data directory from before the other nodes joined, so the two "
           "refuse each other.";
  }
  return text +
         " To bring such a machine back, save any files written there since, stop it, and start "
         "it on an empty data directory with --join HOST:PORT --node-id N (N: its old number).";
}

ClusterGuard::ClusterGuard(ClusterGuardOptions options, env::MessageBus* bus, env::Clock* clock)
    : options_(std::move(options)), bus_(bus), clock_(clock), uid_(options_.uid) {}

void ClusterGuard::SetHandler(env::NodeId self, Handler handler) {
  if (!handler) {
    bus_->SetHandler(self, {});
    return;
  }
  bus_->SetHandler(self, [this, self, handler = std::move(handler)](env::Message message) {
    if (Admit(self, message)) {
      handler(std::move(message));
    }
  });
}

void ClusterGuard::Stamp(env::Message* message) const { message->request_id = uid_; }

Status ClusterGuard::Send(env::Message message) {
  Stamp(&message);
  return bus_->Send(std::move(message));
}

bool ClusterGuard::Admit(env::NodeId self, const env::Message& message) {
  const client::ClusterUid own = uid_;
  const client::ClusterUid theirs = ClusterUidIn(message);
  const bool by_peer = message.type == kRefusalType;
  if (own != client::kUnknownCluster && theirs != client::kUnknownCluster && own != theirs) {
    Refuse(self, message, {Refusal::Cause::kOtherCluster, message.from, by_peer});
    return false;
  }
  if (by_peer) {
    // Any other refusal was meant for a stranger that has this node's number.
    if (message.header == Encode(Refusal::Cause::kOtherHistory)) {
      Refuse(self, message, {Refusal::Cause::kOtherHistory, message.from, by_peer});
    }
    return false;
  }
  if (HasOtherHistory(message)) {
    Refuse(self, message, {Refusal::Cause::kOtherHistory, message.from, by_peer});
    return false;
  }
  return true;
}

bool ClusterGuard::HasOtherHistory(const env::Message& message) {
  if (!options_.is_foreign_layout) {
    return false;
  }
  if (refused_ > 0) {
    const std::lock_guard lock(mutex_);
    const auto known = strangers_.find({message.from, message.storage_epoch});
    if (known != strangers_.end() && known->second.has_other_history) {
      return true;
    }
  }
  pb::RpcHeader header;
  return message.type == kRpcType && header.ParseFromString(message.header) &&
         options_.is_foreign_layout(header.layout_number());
}

void ClusterGuard::Refuse(env::NodeId self, const env::Message& message, Refusal refusal) {
  const int64_t now = clock_->MonotonicMicros();
  bool reply = false;
  bool report = false;
  {
    const std::lock_guard lock(mutex_);
    const PeerKey key(message.from, message.storage_epoch);
    if (strangers_.size() >= kMaxStrangers && !strangers_.contains(key)) {
      strangers_.erase(std::prev(strangers_.end()));  // clients sort last, and come and go
    }
    Stranger& stranger = strangers_[key];
    if (!refusal.by_peer) {  // a refusal is never answered
      stranger.has_other_history |= refusal.cause == Refusal::Cause::kOtherHistory;
      reply = IsDue(now, kReplyMicros, &stranger.next_reply_micros);
    }
    report = IsDue(now, kReportMicros, &stranger.next_report_micros);
    ++refused_;
  }
  if (reply) {
    env::Message answer;
    answer.from = self;
    answer.to = message.from;
    answer.lane = env::Lane::kControl;
    answer.type = kRefusalType;
    answer.header = Encode(refusal.cause);
    (void)Send(std::move(answer)).ok();  // the stranger's next message gets another one
  }
  if (report && options_.on_refusal) {
    options_.on_refusal(refusal);
  }
}

}  // namespace kvfs::node
