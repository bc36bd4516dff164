#include "kvcore/node/access/read_only_rule.h"

#include <algorithm>
#include <cstdint>
#include <utility>

#include "kvcore/model/ping.h"
#include "kvcore/proto/admin.pb.h"
#include "kvcore/proto/tree.pb.h"

namespace kvfs::node::read_only {
namespace {

using replication::Method;

// Far below what a list may hold, so that the other members can still raise a claimed version.
constexpr uint64_t kMaxClaimedVersion = UINT32_MAX;

// The report is a node's line in `kvfs status`.
bool IsPingOrReport(ByteView body) {
  admin::AdminRequest request;
  return replication::IsPing(Method::kAdmin, body) ||
         (request.ParseFromString(Bytes(body)) && request.has_report());
}

// A request for history can also keep moments, or free them to make room.
bool IsReadOfPresent(ByteView body) {
  replication::pb::TreeReadRequest request;
  return request.ParseFromString(Bytes(body)) && !request.has_history();
}

}  // namespace

bool MayRequest(Method method, ByteView body) {
  switch (method) {
    case Method::kJournalFetch:
    case Method::kJournalProgress:
    case Method::kJournalChunk:
    case Method::kRead:
    case Method::kReadChunk:
    case Method::kChunkInfo:
    case Method::kSpace:
    case Method::kMembers:
    case Method::kTransfers:
    case Method::kAccess:  // its keys go through AcceptedKeys()
      return true;
    case Method::kTreeRead:
      return IsReadOfPresent(body);
    case Method::kAdmin:
      return IsPingOrReport(body);
    default:
      return false;
  }
}

bool MayRequestAsClient(Method method) {
  return method == Method::kMembers || method == Method::kChunkInfo;
}

bool MayBeAsked(Method method, ByteView body) {
  switch (method) {
    case Method::kJournalProgress:  // the stream takes only the report from the reply
    case Method::kTransfers:        // shown, and counted only for the nodes of a layout
    case Method::kAccess:
      return true;
    case Method::kAdmin:
      return IsPingOrReport(body);
    default:
      return false;
  }
}

pb::RpcHeader AcceptedHeader(const pb::RpcHeader& header) {
  pb::RpcHeader accepted;
  accepted.set_number(header.number());
  accepted.set_sender_life(header.sender_life());
  accepted.set_receiver_life(header.receiver_life());
  accepted.set_method(header.method());
  accepted.set_is_reply(header.is_reply());
  accepted.set_is_notice(header.is_notice());
  accepted.set_is_compressed(header.is_compressed());
  accepted.set_wrong_life(header.wrong_life());
  accepted.set_code(header.code());
  accepted.set_message(header.message());
  accepted.set_request(header.request());
  accepted.set_durable_position(header.durable_position());
  accepted.set_roster_digest(header.roster_digest());
  accepted.set_roster(header.roster());  // goes through AcceptedKeys()
  return accepted;
}

std::vector<Grant> AcceptedKeys(const AccessList& list, env::NodeId member,
                                const std::vector<Grant>& told) {
  std::vector<Grant> accepted;
  for (Grant known : list.Shared()) {
    if (known.node != member) {
      continue;
    }
    const auto claim = std::ranges::find(told, known.key, &Grant::key);
    if (claim == told.end()) {
      continue;
    }
    // An unlisted machine would be no member any more.
    if (claim->storage != journal::Storage::kUnlisted &&
        claim->storage_version <= kMaxClaimedVersion) {
      known.storage = claim->storage;
      known.storage_version = claim->storage_version;
    }
    if (claim->machine_version <= kMaxClaimedVersion) {
      known.machine = claim->machine;
      known.machine_version = claim->machine_version;
    }
    accepted.push_back(std::move(known));
  }
  return accepted;
}

bool RestrictGossip(const membership::View& view, membership::Message* message) {
  using Kind = membership::Message::Kind;
  using membership::State;
  const env::NodeId member = message->sender.node;
  std::vector<membership::Rumor> accepted;
  for (const membership::Rumor& rumor : message->rumors) {
    const membership::PeerStatus* const known = view.Find(rumor.peer.node);
    // A death needs two confirmers, so without this one a machine that is off could stay suspect.
    const bool confirms = rumor.state == State::kSuspect &&
                          std::ranges::contains(rumor.confirmers, member) && known != nullptr &&
                          known->state == State::kSuspect && known->peer == rumor.peer;
    if (rumor.peer.node == member && rumor.confirmers.empty()) {
      accepted.push_back(rumor);
    } else if (confirms) {
      accepted.push_back({.peer = known->peer, .state = State::kSuspect, .confirmers = {member}});
    }
  }
  message->rumors = std::move(accepted);
  const bool vouches_for_another = message->kind == Kind::kAck && message->subject != member;
  return !vouches_for_another;
}

}  // namespace kvfs::node::read_only
