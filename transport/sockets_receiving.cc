// The part of Sockets that receives frames, checks them and delivers their messages
// (doc/design/transport.md).
#include <utility>

#include "kvcore/base/hash.h"
#include "transport/nonblocking.h"
#include "transport/sockets.h"
#include "transport/zap.h"

namespace kvfs::transport {
namespace {

// Messages taken from one socket before another thread may use it.
constexpr int kBurst = 64;

// Returns a property of the connection that `part` came over, or "" if there is none.
Bytes ConnectionProperty(zmq::message_t* part, const char* name) {
  try {
    return part->gets(name);
  } catch (const zmq::error_t&) {
    return {};
  }
}

// Returns the user id that ZAP gave the sender, or "" if there is none.
Bytes SenderUserId(zmq::message_t* part) { return ConnectionProperty(part, "User-Id"); }

}  // namespace

void Sockets::Serve(Line* line) {
  if (line == zap_.get()) {
    const std::lock_guard lock(line->mutex);
    AnswerZap(line->socket, options_.keys != nullptr, switchboard_,
              [this](const Bytes& address, const PublicKey& key) { return Admit(address, key); });
    return;
  }
  bool more = true;
  while (more) {
    std::vector<env::Message> messages;
    {
      const std::lock_guard lock(line->mutex);
      more = Receive(line, &messages);
      const bool was_blocked = line->blocked;
      if (was_blocked && IsReady(line->socket, ZMQ_POLLOUT)) {
        Flush(line);
      }
      if (was_blocked || (line->key.node != 0 && line->lane == env::Lane::kControl)) {
        more = more || HasNews(line);
      }
    }
    for (size_t i = 0; i < messages.size(); ++i) {
      // Only the last message is handled on this thread, so that none waits behind it, and only
      // while another thread stays free to receive.
      const bool is_last = !more && i + 1 == messages.size();
      const bool here = is_last && ++busy_ < options_.threads;
      Deliver(std::move(messages[i]), here ? Inbox::Where::kHere : Inbox::Where::kElsewhere);
      busy_ -= is_last ? 1 : 0;
    }
  }
}

// Polling the socket consumes the edge that its descriptor would have signalled. So this must be
// the last use of the socket, and the caller must handle all that it reports, including room to
// send.
bool Sockets::HasNews(Line* line) const {
  const int events = ReadyEvents(line->socket);
  const bool has_room = (events & ZMQ_POLLOUT) != 0;
  if (line->key.node != 0 && line->lane == env::Lane::kControl &&
      std::exchange(line->is_up, has_room) != has_room) {
    *line->outages += has_room ? 0 : 1;
    if (options_.on_link_change) {
      options_.on_link_change();  // see IsConnected()
    }
    if (finder_ != nullptr) {
      finder_->Wake();
    }
  }
  return (events & ZMQ_POLLIN) != 0 || (line->blocked && has_room);
}

void Sockets::LeaveInput(const std::shared_ptr<Line>& line) {
  if (!line->is_left && HasNews(line.get())) {
    line->is_left = true;
    {
      const std::lock_guard lock(mutex_);
      left_.push_back(line);
    }
    Wake();
  }
}

void Sockets::ServeLeft() {
  std::vector<std::shared_ptr<Line>> left;
  {
    const std::lock_guard lock(mutex_);
    left.swap(left_);
  }
  for (const auto& line : left) {
    {
      const std::lock_guard lock(line->mutex);
      line->is_left = false;
    }
    Serve(line.get());
  }
}

void Sockets::Deliver(env::Message message, Inbox::Where where) {
  if (switchboard_->is_paused() && IsNode(message.from)) {
    return;
  }
  if (IsAboutTwins(message.type)) {
    TakeTwinMessage(message);
    return;
  }
  if (message.type == kRelayOfferType) {
    TakeRelayOffer(message);
    return;
  }
  if (message.type == kRelayedType) {
    std::optional<env::Message> inner = TakeRelayedMessage(std::move(message));
    if (!inner.has_value()) {
      return;
    }
    message = std::move(*inner);
  }
  if (message.type == kAddressesType) {
    if (finder_ != nullptr && IsNode(message.from)) {
      finder_->TakeMessage(message.from, message.header);
    }
    return;
  }
  switchboard_->Count(inbox_->Deliver(std::move(message), where) ? &BusStats::received
                                                                 : &BusStats::overload);
}

bool Sockets::Receive(Line* line, std::vector<env::Message>* messages) {
  for (int i = 0; i < kBurst; ++i) {
    std::vector<zmq::message_t> parts;
    size_t bytes = 0;
    bool too_large = false;
    bool more = true;
    while (more) {
      zmq::message_t part;
      if (!TryReceive(line->socket, &part)) {
        return false;
      }
      more = part.more();
      bytes += part.size();
      too_large =
          too_large || bytes > options_.max_message_bytes || parts.size() > 3 + kMaxDataFrames;
      if (!too_large) {
        parts.push_back(std::move(part));
      }
    }
    if (too_large) {
      switchboard_->Count(&BusStats::oversized);
    } else if (auto message = Understand(std::move(parts), line)) {
      messages->push_back(std::move(*message));
    }
  }
  return true;
}

// Returns nullopt if the message is dropped, and counts the reason.
std::optional<env::Message> Sockets::Understand(std::vector<zmq::message_t> parts, Line* line) {
  const auto drop = [this](uint64_t BusStats::* why) {
    switchboard_->Count(why);
    return std::nullopt;
  };
  Bytes routing_id;
  if (line->is_router) {
    routing_id = parts.front().to_string_view();
    parts.erase(parts.begin());
  }
  std::vector<ByteView> views;
  views.reserve(parts.size());
  size_t bytes = 0;
  for (const auto& part : parts) {
    views.push_back(part.to_string_view());
    bytes += part.size();
  }
  if (views.size() == 1) {
    auto unpacked = Unpack(views.front());
    if (!unpacked.ok()) {
      return drop(&BusStats::malformed);
    }
    views = std::move(*unpacked);
  }
  const auto header = DecodeHeader(views, options_.cluster);
  if (!header.ok()) {
    switch (header.error()) {
      case FrameError::kMalformed:
        return drop(&BusStats::malformed);
      case FrameError::kChecksum:
        return drop(&BusStats::bad_checksum);
      case FrameError::kOtherCluster:
        return drop(&BusStats::other_cluster);
      case FrameError::kVersion:
        if (line->is_router) {
          RefuseVersion(routing_id);
        }
        NoteOtherVersion(*line, routing_id, &parts.front(), VersionOfHeader(views.front()));
        return drop(&BusStats::other_version);
    }
  }
  if (line->is_router && options_.keys != nullptr) {
    const Bytes user_id = SenderUserId(&parts.front());
    if (!MaySpeakFor(user_id, header->sender)) {
      WarnOfDroppedMessage(&parts.front(),
                           "is not the key of node " + std::to_string(header->sender) +
                               "; check the peer's node id and key against `kvfs-admin keys list`");
      return drop(&BusStats::impostors);
    }
    if (switchboard_->IsRevoked(user_id)) {
      WarnOfDroppedMessage(&parts.front(),
                           "has been removed; stop the peer, or allow it again with `kvfs remove "
                           "--undo` or on a server `kvfs-admin keys add`");
      return drop(&BusStats::unauthorized);
    }
    if (!switchboard_->ChargeGuest(user_id, bytes, WallMillis())) {
      return drop(&BusStats::unauthorized);
    }
  }
  if (line->is_router) {
    switchboard_->Visited(header->sender, routing_id, clock_->MonotonicMicros());
    if (!IsAboutTwins(header->type)) {  // else the answers would bring new questions
      LookForTwin(header->sender, routing_id);
    }
  } else if (MaySpeakOn(*line, header->sender)) {
    switchboard_->Heard(line->key);
  } else {
    return drop(&BusStats::impostors);
  }
  other_versions_.Forget(header->sender);
  return ToMessage(*header, views);
}

bool Sockets::MaySpeakOn(const Line& dealer, env::NodeId sender) const {
  if (options_.keys == nullptr || dealer.key.node != 0) {
    return options_.keys == nullptr || sender == dealer.key.node;
  }
  // A client learns from the first reply which node has the key.
  return router_ == nullptr || switchboard_->NodeOfKey(dealer.server_key) == sender;
}

env::Message Sockets::ToMessage(const FrameHeader& header,
                                const std::vector<ByteView>& parts) const {
  env::Message message;
  message.from = header.sender;
  message.to = options_.self;
  message.header = Bytes(parts[1]);
  for (size_t i = 2; i < parts.size(); ++i) {
    message.data.emplace_back(parts[i]);
  }
  message.lane = header.lane;
  message.type = header.type;
  message.request_id = header.request_id;
  message.layout_number = header.layout_number;
  message.remaining_millis = header.remaining_millis;
  message.storage_epoch = header.storage_epoch;
  return message;
}

void Sockets::WarnOfDroppedMessage(zmq::message_t* part, const std::string& problem) {
  const Bytes user_id = SenderUserId(part);
  if (MayWarnAbout(user_id)) {
    const auto key = switchboard_->KeyOfUser(user_id);
    options_.warn("dropping messages from " + ConnectionProperty(part, "Peer-Address") + ": key " +
                  (key ? ToHex(AsBytes(*key)) : "(unknown)") + " " + problem);
  }
}

// The header of the answer tells the peer this program's version.
void Sockets::RefuseVersion(const Bytes& routing_id) {
  Outgoing answer;
  answer.header = EncodeHeader(OwnHeader(env::Lane::kControl, env::kVersionRefused), "", {});
  TellVisitor(routing_id, std::move(answer));
}

// Nothing in such a frame can be read, so the connection has to say who sent it.
void Sockets::NoteOtherVersion(const Line& line, const Bytes& routing_id, zmq::message_t* part,
                               uint16_t version) {
  const env::NodeId node = line.is_router ? SenderOfRoutingId(routing_id) : line.key.node;
  if (line.is_router) {
    const bool is_authentic = options_.keys == nullptr || MaySpeakFor(SenderUserId(part), node);
    // Only known nodes, so that strangers cannot make the table grow.
    if (!is_authentic || !IsNode(node) || !switchboard_->ConnectionOf({node, {}}).has_value()) {
      return;
    }
  }
  if (other_versions_.Note(node, version) && node != 0 && options_.warn) {
    options_.warn("node " + std::to_string(node) + " runs " +
                  (version < kProtocolVersion ? "an older" : "a newer") +
                  " kvfs, and is refused until both have the same version");
  }
}

}  // namespace kvfs::transport
