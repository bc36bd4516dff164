// The ping: the one request that only asks whether a node answers (doc/formats/wire.md).
//
// On the wire it is an administration request with an empty body. A node answers that at once,
// ahead of the sender's queued requests.
#pragma once

#include <cstdint>

#include "kvcore/base/bytes.h"
#include "kvcore/base/status.h"
#include "kvcore/base/task.h"
#include "kvcore/model/peers.h"

namespace kvfs::replication {

inline bool IsPing(Method method, ByteView body) {
  return method == Method::kAdmin && body.empty();
}

// Whether a ping that ended with `status` was answered. A refusal is an answer too.
inline bool IsPingAnswered(const Status& status) {
  return status.code() != Code::kOutcomeUnknown && status.code() != Code::kUnavailable;
}

// Returns OK if `node` answers in time, kOutcomeUnknown if it does not, and kUnavailable if the
// ping could not be sent.
Task<Status> Ping(Peers* peers, env::NodeId node, int64_t timeout_micros);

}  // namespace kvfs::replication
