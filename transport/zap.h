// The answers to ZeroMQ's questions who may connect (ZAP, rfc.zeromq.org/spec/27). Without
// somebody who answers, libzmq would let in every key.
#pragma once

#include <functional>
#include <zmq.hpp>

#include "transport/switchboard.h"

namespace kvfs::transport {

inline constexpr char kZapEndpoint[] = "inproc://zeromq.zap.01";
inline constexpr char kZapDomain[] = "kvfs";

// Returns the user id for a peer with this address and CURVE key, or nullopt to refuse it.
using ZapJudge = std::function<std::optional<Bytes>(const Bytes& address, const PublicKey& key)>;

// Answers all questions that wait on the REP socket, and counts the refusals. Without keys everyone
// is allowed. Nobody is while the process is short of file descriptors.
void AnswerZap(zmq::socket_ref socket, bool has_keys, Switchboard* switchboard,
               const ZapJudge& judge) noexcept;

// Whether who was let in with this user id may send as `sender`: as the node whose key he has, or
// with one of the client numbers of that key.
bool MaySpeakFor(ByteView user_id, env::NodeId sender);

}  // namespace kvfs::transport
