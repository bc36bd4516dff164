#include "transport/zmq_message_bus.h"

#include <algorithm>
#include <cstdio>
#include <cstring>
#include <utility>

#include "transport/sockets.h"

namespace kvfs::transport {
namespace {

Status Invalid(const std::string& what) { return Status::InvalidArgument("transport: " + what); }

[[noreturn]] void DieWithoutCurve() {
  std::fputs("kvfs: libzmq cannot make CURVE keys; install one that is built with libsodium\n",
             stderr);
  std::abort();
}

Status Check(const BusOptions& options) {
  const auto is_size = [](size_t bytes) { return bytes >= (64u << 10) && bytes <= (1u << 30); };
  if (options.self == 0) {
    return Invalid("the node id must not be 0");
  }
  if (!is_size(options.max_message_bytes) || !is_size(options.inbox_bytes) ||
      !std::all_of(options.outbox_bytes.begin(), options.outbox_bytes.end(), is_size)) {
    return Invalid("message and queue sizes must be between 64 KiB and 1 GiB");
  }
  if (options.high_water_mark < 1 || options.high_water_mark > 1000) {
    return Invalid("the high-water mark must be between 1 and 1,000");
  }
  if (options.send_micros < 10'000 || options.send_micros > 600'000'000) {
    return Invalid("the send timeout must be between 10 ms and 10 minutes");
  }
  if (options.reconnect_millis < 1 || options.most_reconnect_millis < options.reconnect_millis ||
      options.most_reconnect_millis > 60'000) {
    return Invalid("the reconnect interval must be between 1 ms and 1 minute");
  }
  if (options.threads < 1 || options.threads > 64) {
    return Invalid("the number of threads must be between 1 and 64");
  }
  if (options.max_visitors < 1 || options.max_visitors > 100'000) {
    return Invalid("the limit on clients must be between 1 and 100,000");
  }
  return CheckExposure(options.listen, options.keys != nullptr, options.insecure);
}

}  // namespace

Status CheckExposure(const std::string& listen, bool has_keys, bool insecure) {
  if (!listen.empty() && !has_keys && !insecure && !IsLoopback(listen)) {
    return Status::InvalidArgument(
        listen +
        " is reachable from other machines; pass --key and --allow, or --insecure on a "
        "trusted network");
  }
  return Status::Ok();
}

KeyPair NewKeyPair() {
  char public_text[41];
  char secret_text[41];
  KeyPair keys;
  if (zmq_curve_keypair(public_text, secret_text) != 0 ||
      zmq_z85_decode(keys.public_key.data(), public_text) == nullptr ||
      zmq_z85_decode(keys.secret_key.data(), secret_text) == nullptr) {
    DieWithoutCurve();
  }
  return keys;
}

KeyPair KeyPairOf(const std::array<uint8_t, 32>& secret_key) {
  std::array<char, 41> public_text{};
  std::array<char, 41> secret_text{};
  KeyPair keys{.secret_key = secret_key};
  if (zmq_z85_encode(secret_text.data(), secret_key.data(), secret_key.size()) == nullptr ||
      zmq_curve_public(public_text.data(), secret_text.data()) != 0 ||
      zmq_z85_decode(keys.public_key.data(), public_text.data()) == nullptr) {
    DieWithoutCurve();
  }
  return keys;
}

env::NodeId ClientNumber(const PublicKey& key, uint64_t random) {
  constexpr int kHalf = 32;
  uint32_t of_key = 0;
  std::memcpy(&of_key, key.data(), sizeof(of_key));
  return ClientNumber(uint64_t{of_key} << kHalf | random >> kHalf);
}

class ZmqMessageBus::Core {
 public:
  Core(BusOptions options, const env::Env& env)
      : options_(std::move(options)),
        clock_(env.clock),
        switchboard_(options_),
        inbox_(std::make_shared<Inbox>(env.scheduler, options_.inbox_bytes)),
        sockets_(options_, &switchboard_, inbox_, env.clock, env.random->Next()) {}
  ~Core() { inbox_->SetHandler({}); }

  Status Start() { return sockets_.Start(); }
  Inbox* inbox() { return inbox_.get(); }
  Switchboard* switchboard() { return &switchboard_; }
  Sockets* sockets() { return &sockets_; }
  const BusOptions& options() const { return options_; }

  void SetPartner(const Core& other) {
    const std::lock_guard lock(partner_mutex_);
    partner_ = other.options_.self;
    partner_inbox_ = other.inbox_;
  }
  // Returns null unless `node` is the paired bus.
  std::shared_ptr<Inbox> InboxOf(env::NodeId node) {
    const std::lock_guard lock(partner_mutex_);
    return node == partner_ ? partner_inbox_ : nullptr;
  }

  // Checks, encodes and sends on the caller's thread.
  template <typename Push>
  Status Send(const LinkKey& to, env::Message message, const Push& push) {
    size_t bytes = kHeaderBytes + message.header.size();
    for (const Bytes& part : message.data) {
      bytes += part.size();
    }
    if (message.data.size() >= kMaxDataFrames || bytes > options_.max_message_bytes) {
      return Invalid("a message of " + std::to_string(bytes) + " bytes in " +
                     std::to_string(message.data.size()) + " frames is too large");
    }
    if (const std::shared_ptr<Inbox> inbox = InboxOf(to.node)) {
      message.from = options_.self;
      message.storage_epoch = options_.storage_epoch;
      // Not on this thread: the sender may hold a lock that the reply needs.
      return inbox->Deliver(std::move(message), Inbox::Where::kElsewhere)
                 ? Status::Ok()
                 : Status::Unavailable("the send queue for the peer is full");
    }
    const int64_t now = clock_->MonotonicMicros();
    Outgoing out;
    out.header = EncodeHeader({.lane = message.lane,
                               .type = message.type,
                               .cluster = options_.cluster,
                               .sender = options_.self,
                               .storage_epoch = options_.storage_epoch,
                               .request_id = message.request_id,
                               .layout_number = message.layout_number,
                               .remaining_millis = message.remaining_millis},
                              message.header, message.data);
    out.expires_micros =
        now + (message.remaining_millis == 0 ? options_.send_micros
                                             : int64_t{message.remaining_millis} * 1000);
    out.body = std::move(message.header);
    out.data = std::move(message.data);
    const Status status = push(message.lane, std::move(out), now);
    if (status.ok()) {
      sockets_.Send(to, message.lane);
    }
    return status;
  }

 private:
  const BusOptions options_;
  env::Clock* const clock_;
  Switchboard switchboard_;
  const std::shared_ptr<Inbox> inbox_;
  std::mutex partner_mutex_;  // guards the next two
  env::NodeId partner_ = 0;
  std::shared_ptr<Inbox> partner_inbox_;
  Sockets sockets_;  // last: its threads end first
};

ZmqMessageBus::ZmqMessageBus(std::unique_ptr<Core> core) : core_(std::move(core)) {}
ZmqMessageBus::~ZmqMessageBus() = default;

Result<std::unique_ptr<ZmqMessageBus>> ZmqMessageBus::Open(BusOptions options,
                                                           const env::Env& env) {
  KVFS_RETURN_IF_ERROR(Check(options));
  auto core = std::make_unique<Core>(std::move(options), env);
  KVFS_RETURN_IF_ERROR(core->Start());
  return std::unique_ptr<ZmqMessageBus>(new ZmqMessageBus(std::move(core)));
}

void ZmqMessageBus::SetHandler(env::NodeId self, Handler handler) {
  if (self == core_->options().self) {
    core_->inbox()->SetHandler(std::move(handler));
  }
}

Status ZmqMessageBus::Send(env::Message message) {
  const env::NodeId to = message.to;
  return core_->Send({.node = to, .address = {}}, std::move(message),
                     [&](env::Lane lane, Outgoing out, int64_t now) {
                       return core_->switchboard()->Push(to, lane, std::move(out), now);
                     });
}

Status ZmqMessageBus::SendTo(const PeerAddress& peer, env::Message message) {
  const LinkKey to{.node = 0, .address = peer.address};
  return core_->Send(to, std::move(message), [&](env::Lane lane, Outgoing out, int64_t now) {
    bool is_new = false;
    const Status status = core_->switchboard()->PushTo(peer, lane, std::move(out), now, &is_new);
    if (is_new) {
      core_->sockets()->Follow();
    }
    return status;
  });
}

void ZmqMessageBus::PairWith(ZmqMessageBus* other) {
  other->core_->SetPartner(*core_);
  core_->SetPartner(*other->core_);
}

env::NodeId ZmqMessageBus::self() const { return core_->options().self; }

void ZmqMessageBus::SetPeer(env::NodeId node, PeerAddress address) {
  core_->switchboard()->SetPeer(node, std::move(address));
  core_->sockets()->Follow();
}

void ZmqMessageBus::RemovePeer(env::NodeId node) {
  core_->switchboard()->RemovePeer(node);
  core_->sockets()->Follow();
}

void ZmqMessageBus::NoteNetworkChange() {
  if (PathFinder* const finder = core_->sockets()->path_finder()) {
    finder->NoteNetworkChange();
  }
}

void ZmqMessageBus::NoteNewSlot() {
  if (PathFinder* const finder = core_->sockets()->path_finder()) {
    finder->NoteNewSlot();
  }
}

void ZmqMessageBus::SetTunnels(AddressesByNode tunnels) {
  if (PathFinder* const finder = core_->sockets()->path_finder()) {
    finder->SetTunnels(std::move(tunnels));
  }
}

std::vector<LinkState> ZmqMessageBus::Links() const { return core_->sockets()->Links(); }

void ZmqMessageBus::SetPaused(bool is_paused) {
  core_->sockets()->ForgetTwin();
  core_->switchboard()->SetPaused(is_paused);
  core_->sockets()->FollowPause();
  NoteNetworkChange();
}

env::NodeId ZmqMessageBus::TwinWitness() const { return core_->sockets()->twin_witness(); }

void ZmqMessageBus::SetAllowed(std::map<PublicKey, env::NodeId> allowed) {
  core_->switchboard()->SetAllowed(std::move(allowed));
  core_->sockets()->FollowAllowed();
}

void ZmqMessageBus::MarkReadOnly(env::NodeId node) { core_->switchboard()->MarkReadOnly(node); }

void ZmqMessageBus::SetRemoved(const std::vector<PublicKey>& keys) {
  core_->switchboard()->SetRemoved(keys);
}

std::set<env::NodeId> ZmqMessageBus::RefusingNodes() const {
  return core_->sockets()->RefusingNodes();
}

std::map<env::NodeId, uint16_t> ZmqMessageBus::NodesOfOtherVersions() const {
  return core_->sockets()->other_versions().Get();
}

void ZmqMessageBus::AdmitGuests(const std::map<PublicKey, int64_t>& until_millis) {
  core_->switchboard()->AdmitGuests(until_millis);
}

const std::string& ZmqMessageBus::listen_address() const {
  return core_->sockets()->listener().address();
}

const std::string& ZmqMessageBus::local_address() const {
  return core_->sockets()->listener().local_address();
}

BusStats ZmqMessageBus::GetStats() const { return core_->switchboard()->GetStats(); }

}  // namespace kvfs::transport
