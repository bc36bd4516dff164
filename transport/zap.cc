#include "transport/zap.h"

#include <algorithm>
#include <array>
#include <cstring>

#include "transport/descriptor_budget.h"
#include "transport/nonblocking.h"

namespace kvfs::transport {
namespace {

// The parts of one question; empty: none waits.
std::vector<Bytes> ReceiveAll(zmq::socket_ref socket) {
  std::vector<Bytes> parts;
  zmq::message_t part;
  do {
    if (!TryReceive(socket, &part)) {
      return parts;
    }
    parts.emplace_back(part.to_string_view());
  } while (part.more());
  return parts;
}

// version, request id, domain, address, identity, mechanism, credentials...
// The user id of who may come.
std::optional<Bytes> Judge(const std::vector<Bytes>& question, const ZapJudge& judge) {
  PublicKey key;
  if (question.size() != 7 || question[0] != "1.0" || question[2] != kZapDomain ||
      question[5] != "CURVE" || question[6].size() != key.size()) {
    return std::nullopt;
  }
  std::memcpy(key.data(), question[6].data(), key.size());
  return judge(question[3], key);
}

}  // namespace

bool MaySpeakFor(ByteView user_id, env::NodeId sender) {
  const size_t colon = user_id.find(':');
  if (colon == ByteView::npos) {
    return false;
  }
  const bool is_client = sender >> 63 != 0;
  return is_client ? user_id.substr(colon + 1) == std::to_string(sender & ~uint64_t{UINT32_MAX})
                   : user_id.substr(0, colon) == std::to_string(sender);
}

void AnswerZap(zmq::socket_ref socket, bool has_keys, Switchboard* switchboard,
               const ZapJudge& judge) noexcept {
  for (auto question = ReceiveAll(socket); !question.empty(); question = ReceiveAll(socket)) {
    const auto user = has_keys ? Judge(question, judge) : Bytes();
    if (!user) {
      switchboard->Count(&BusStats::unauthorized);
    }
    const Bytes request_id = question.size() > 1 ? question[1] : Bytes();
    std::array<Bytes, 6> answer = {
        "1.0",
        request_id,
        user ? "200" : "300",  // "later": so that who is allowed later gets in
        user ? "" : "not allowed",
        user.value_or(""),
        ""};
    if (user && IsOverDescriptorBudget()) {
      answer[2] = "500";  // unlike 300, this ends the connection at once
    } else if (!user && question.size() == 7 && switchboard->IsRemoved(question[6])) {
      answer[2] = "400";  // see RefusalMonitor
    }
    for (size_t i = 0; i < answer.size(); ++i) {
      if (TrySend(socket, zmq::message_t(answer[i]), i + 1 < answer.size()) != SendResult::kSent) {
        return;
      }
    }
  }
}

}  // namespace kvfs::transport
