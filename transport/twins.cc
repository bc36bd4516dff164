#include "transport/twins.h"

#include "kvcore/base/coding.h"

namespace kvfs::transport {

Bytes EncodeTwinMessage(const TwinMessage& message) {
  Bytes body;
  PutFixed64(&body, static_cast<uint64_t>(message.age.started_millis));
  PutFixed64(&body, message.age.session);
  return body + message.other;
}

std::optional<TwinMessage> DecodeTwinMessage(ByteView body) {
  constexpr size_t kMaxRoutingIdBytes = 255;
  uint64_t started = 0;
  uint64_t session = 0;
  if (!GetFixed64(&body, &started) || !GetFixed64(&body, &session) ||
      body.size() > kMaxRoutingIdBytes) {
    return std::nullopt;
  }
  return TwinMessage{.age = {static_cast<int64_t>(started), session}, .other = Bytes(body)};
}

std::optional<uint64_t> SessionOf(ByteView routing_id, env::NodeId node) {
  constexpr ByteView kPrefix = "kvfs";
  if (!routing_id.starts_with(kPrefix)) {
    return std::nullopt;
  }
  routing_id.remove_prefix(kPrefix.size());
  uint64_t owner = 0;
  uint64_t session = 0;
  return GetFixed64(&routing_id, &owner) && GetFixed64(&routing_id, &session) && owner == node
             ? std::optional(session)
             : std::nullopt;
}

}  // namespace kvfs::transport
