// The bus's own messages that find *twins*: two processes that run as one node at the same time,
// because its disk was copied (doc/formats/wire.md). Pure functions.
//
// A node that hears another process of a peer than before is the *witness*. It asks each of the two
// for its age, and passes the answer on to the other. A process that gets one thus knows that its
// twin is alive, and the younger of them stops. After a mere restart, one question stays
// unanswered.
#pragma once

#include <cstdint>
#include <optional>

#include "kvcore/base/bytes.h"
#include "kvcore/env/message_bus.h"

namespace kvfs::transport {

inline constexpr uint16_t kTwinQuestionType = 256;  // from the witness; the age is unused
inline constexpr uint16_t kTwinAnswerType = 257;
inline constexpr uint16_t kTwinNewsType = 258;  // the answer, from the witness to the other process

constexpr bool IsAboutTwins(uint16_t type) {
  return type >= kTwinQuestionType && type <= kTwinNewsType;
}

// Orders all processes in the same way, whatever their clocks say.
struct ProcessAge {
  int64_t started_millis = 0;
  uint64_t session = 0;

  auto operator<=>(const ProcessAge&) const = default;
};

struct TwinMessage {
  ProcessAge age;  // of the process that answers
  Bytes other;     // the routing id of the other process at the witness
};

Bytes EncodeTwinMessage(const TwinMessage& message);
std::optional<TwinMessage> DecodeTwinMessage(ByteView body);

// Returns the session in a routing id, if that is from MakeRoutingId() for `node`.
std::optional<uint64_t> SessionOf(ByteView routing_id, env::NodeId node);

}  // namespace kvfs::transport
