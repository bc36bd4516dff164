// The part of Sockets that finds two processes with one node id (twins.h).
#include "transport/sockets.h"

namespace kvfs::transport {

Outgoing Sockets::TwinOutgoing(uint16_t type, const TwinMessage& message) const {
  Outgoing out;
  out.body = EncodeTwinMessage(message);
  out.header = EncodeHeader(OwnHeader(env::Lane::kControl, type), out.body, {});
  out.expires_micros = clock_->MonotonicMicros() + options_.send_micros;
  return out;
}

void Sockets::LookForTwin(env::NodeId node, const Bytes& routing_id) {
  const std::optional<uint64_t> session = IsNode(node) ? SessionOf(routing_id, node) : std::nullopt;
  if (!session.has_value() || last_visits_[node] == routing_id) {
    return;
  }
  const Bytes previous = std::exchange(last_visits_[node], routing_id);
  if (SessionOf(previous, node).value_or(*session) == *session) {
    return;
  }
  for (const auto& [to, other] :
       {std::pair(&previous, &routing_id), std::pair(&routing_id, &previous)}) {
    TellVisitor(*to, TwinOutgoing(kTwinQuestionType, {.age = {}, .other = *other}));
  }
}

void Sockets::TakeTwinMessage(const env::Message& message) {
  const std::optional<TwinMessage> twin = DecodeTwinMessage(message.header);
  if (router_ == nullptr || !IsNode(message.from) || !twin.has_value()) {
    switchboard_->Count(&BusStats::malformed);
    return;
  }
  const ProcessAge own{started_millis_, session_};
  if (message.type == kTwinQuestionType) {
    SendOwn(message.from, env::Lane::kControl,
            TwinOutgoing(kTwinAnswerType, {.age = own, .other = twin->other}));
  } else if (message.type == kTwinAnswerType && SessionOf(twin->other, message.from).has_value()) {
    const std::lock_guard lock(router_->mutex);
    TellVisitor(twin->other, TwinOutgoing(kTwinNewsType, *twin));
    LeaveInput(router_);
  } else if (message.type == kTwinNewsType && twin->age < own &&
             switchboard_->MaySpeakOfOthers(message.from) &&
             SessionOf(twin->other, options_.self) == session_) {
    twin_witness_ = message.from;
    switchboard_->SetPaused(true);
    FollowPause();
    if (options_.warn) {
      options_.warn("node " + std::to_string(message.from) +
                    " is in contact with another process that runs as this node, so one of the two "
                    "data directories is a copy; this one started later, and has stopped syncing");
    }
  }
}

}  // namespace kvfs::transport
