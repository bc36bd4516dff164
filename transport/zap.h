// The answers to ZeroMQ's questions who may connect (ZAP, rfc.zeromq.org/spec/27). Without
// somebody who answers, libzmq would let in every key.
#pragma once

#include <functional>
#include <zmq.hpp>

#include "transport/switchboard.h"

namespace kvfs::transport {

inline constexpr char kZapEndpoint[] = "inproc://zeromq.zap.01";
inline constexpr char kZapDomain[] = "kvfs";

// Answers all questions that wait on the REP socket. A client is allowed if its CURVE key is; its
// user id is then the number of its node. Counts those that are not, and passes their
// address and key to `refused`. Without keys everyone is allowed. Nobody is while the process is
// short of file descriptors.
void AnswerZap(zmq::socket_ref socket, bool has_keys, Switchboard* switchboard,
               const std::function<void(const Bytes& address, const Bytes& key)>& refused) noexcept;

// Whether who was let in with this user id may send as `sender`: as the node whose key he has, or
// with one of the client numbers of that key.
bool MaySpeakFor(ByteView user_id, env::NodeId sender);

}  // namespace kvfs::transport
