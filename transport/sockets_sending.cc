// The part of Sockets that sends the queued messages (doc/design/transport.md).
#include <utility>

#include "transport/nonblocking.h"
#include "transport/sockets.h"

namespace kvfs::transport {
namespace {

// Up to here it is cheaper to copy the parts into one.
constexpr size_t kPackedBytes = 16u << 10;

// Answers are one part: libzmq 4.3.4 aborts a process whose DEALER is in the midst of one that has
// several when the connection is replaced.
enum class Packed : bool { kNo, kYes };
Packed IsPacked(const Outgoing& message) { return Packed{message.Size() <= kPackedBytes}; }

// Hands the bytes to libzmq without copying them.
zmq::message_t ZeroCopyPart(Bytes bytes) {
  auto* const owned = new Bytes(std::move(bytes));
  return {owned->data(), owned->size(), [](void*, void* hint) { delete static_cast<Bytes*>(hint); },
          owned};
}

// The data leave `message` only if the result is kSent. Running out of memory ends the process.
SendResult SendParts(zmq::socket_ref socket, const Bytes* routing_id, Outgoing* message,
                     Packed packed) noexcept {
  if (routing_id != nullptr) {
    const SendResult routed = TrySend(socket, zmq::message_t(*routing_id), true);
    if (routed != SendResult::kSent) {
      return routed;
    }
  }
  if (packed == Packed::kYes) {
    std::vector<ByteView> parts = {message->header, message->body};
    parts.insert(parts.end(), message->data.begin(), message->data.end());
    return TrySend(socket, ZeroCopyPart(Pack(parts)), false);
  }
  const SendResult header = TrySend(socket, zmq::message_t(message->header), true);
  if (header != SendResult::kSent) {
    return header;
  }
  // Once the first part is taken the rest is, or the connection went away and libzmq drops it.
  const size_t count = message->data.size();
  TrySend(socket, ZeroCopyPart(std::move(message->body)), count > 0);
  for (size_t i = 0; i < count; ++i) {
    TrySend(socket, ZeroCopyPart(std::move(message->data[i])), i + 1 < count);
  }
  return SendResult::kSent;
}

}  // namespace

std::shared_ptr<Sockets::Line> Sockets::LineOf(const LinkKey& key, env::Lane lane) {
  const std::lock_guard lock(mutex_);
  const auto at = links_.find(key);
  return at == links_.end() ? nullptr : at->second.lines[Index(lane)];
}

void Sockets::Send(const LinkKey& key, env::Lane lane) {
  ResumeTicks();
  std::shared_ptr<Line> line;
  bool retry = false;
  {
    const std::lock_guard lock(mutex_);
    const auto at = links_.find(key);
    line = at == links_.end() ? nullptr : at->second.lines[Index(lane)];
    retry = at == links_.end() ? unconnected_.contains(key) : at->second.is_resting;
  }
  if (retry) {
    const std::lock_guard lock(following_);
    Follow(key);
  } else {
    SendOver(line, key);
  }
}

void Sockets::SendOver(const std::shared_ptr<Line>& line, const LinkKey& key) {
  if (line != nullptr) {
    const std::lock_guard lock(line->mutex);
    Flush(line.get());
    LeaveInput(line);
    if (!line->blocked) {
      return;
    }
  }
  // Flush() takes a message off the queue while it tries to send it. If the connection was replaced
  // at that moment, the new one has seen an empty queue and will not look again, so flush it too.
  if (const auto current = line != nullptr ? LineOf(key, line->lane) : nullptr;
      current != nullptr && current != line) {
    SendOver(current, key);
    return;
  }
  if (key.node == 0 || (line != nullptr && IsConnected(key))) {
    return;
  }
  if (router_ != nullptr) {
    const std::lock_guard lock(router_->mutex);
    const bool is_visiting = FlushVisitor(key);
    LeaveInput(router_);
    if (is_visiting) {
      return;
    }
  }
  FlushThroughRelay(key);
}

void Sockets::Flush(Line* line) {
  while (auto message = switchboard_->Pop(line->key, line->lane, clock_->MonotonicMicros())) {
    line->blocked =
        SendParts(line->socket, nullptr, &*message, IsPacked(*message)) != SendResult::kSent;
    if (line->blocked) {
      switchboard_->PutBack(line->key, line->lane, std::move(*message));
      return;
    }
    line->watch.OnRoom(*line->outages);
    switchboard_->Count(&BusStats::sent);
  }
  line->blocked = false;
}

// Sends to a peer over its connection to the ROUTER. A burst of replies is more than libzmq takes
// at a time, and the ROUTER does not say when there is room again, so RetryFull() polls.
bool Sockets::FlushVisitor(const LinkKey& key) {
  bool is_full = false;
  std::optional<Bytes> latest = switchboard_->RoutingId(key.node);
  for (int i = 0; i < env::kLaneCount && latest.has_value(); ++i) {
    const auto lane = static_cast<env::Lane>(i);
    while (auto message = switchboard_->Pop(key, lane, clock_->MonotonicMicros())) {
      const Bytes routing_id = OnLane(*latest, lane);
      SendResult result = SendParts(router_->socket, &routing_id, &*message, Packed::kYes);
      if (result == SendResult::kFailed) {  // that lane may not have connected yet
        result = SendParts(router_->socket, &*latest, &*message, Packed::kYes);
      }
      if (result == SendResult::kFailed && switchboard_->ForgetVisit(key.node, *latest)) {
        latest.reset();
      }
      if (result == SendResult::kFull || !latest.has_value()) {
        switchboard_->PutBack(key, lane, std::move(*message));
        is_full = latest.has_value();
        break;
      }
      switchboard_->Count(result == SendResult::kSent ? &BusStats::sent : &BusStats::undeliverable);
    }
  }
  if (!is_full) {
    full_visitors_.erase(key);
  } else if (full_visitors_.insert(key).second) {
    any_full_ = true;
    Wake();  // a thread that tries again
  }
  return latest.has_value();
}

void Sockets::RetryFull() {
  const std::lock_guard lock(router_->mutex);
  const std::set<LinkKey> full = full_visitors_;
  for (const LinkKey& key : full) {
    FlushVisitor(key);
  }
  any_full_ = !full_visitors_.empty();
  LeaveInput(router_);
}

void Sockets::TellVisitor(const Bytes& routing_id, Outgoing message) {
  (void)SendParts(router_->socket, &routing_id, &message, Packed::kYes);
}

}  // namespace kvfs::transport
