#include "transport/path_finder.h"

#include <sys/eventfd.h>
#include <sys/random.h>
#include <unistd.h>

#include <algorithm>
#include <utility>

#include "transport/nonblocking.h"

namespace kvfs::transport {
namespace {

// The pause between two rounds doubles from the first of these to the second.
constexpr int64_t kFirstRoundMicros = 1'000'000;
constexpr int64_t kLastRoundMicros = 60'000'000;
// Outlasts a handshake on a satellite link.
constexpr int64_t kProbeLifeMicros = 6'000'000;
// For so long after an address has gone, a dead connection can still look alive.
constexpr int64_t kDoubtMicros = 10'000'000;
constexpr size_t kMaxHeardAddresses = 4;

}  // namespace

PathFinder::PathFinder(Parts parts) : parts_(std::move(parts)), told_(parts_.options->paths.known) {
  input_.has_network_changed = true;
}

PathFinder::~PathFinder() {
  Stop();
  if (wake_fd_ >= 0) {
    close(wake_fd_);
  }
}

Status PathFinder::Start() {
  wake_fd_ = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
  if (wake_fd_ < 0) {
    return Status::IoError("cannot set up sockets: too many files are open");
  }
  if (parts_.options->paths.uses_beacons && IsWildcard(parts_.options->listen) &&
      beacons_.emplace().fd() < 0) {
    beacons_.reset();
    if (parts_.options->warn) {
      parts_.options->warn("cannot use UDP port " + std::to_string(kBeaconPort) +
                           ", so machines whose addresses change may not find this one");
    }
  }
  thread_ = std::thread([this] { Run(); });
  return Status::Ok();
}

void PathFinder::Stop() {
  is_stopping_ = true;
  if (thread_.joinable()) {
    Wake();
    thread_.join();
  }
}

void PathFinder::Wake() const { eventfd_write(wake_fd_, 1); }

void PathFinder::NoteNetworkChange() {
  const std::lock_guard lock(mutex_);
  input_.has_network_changed = true;
  Wake();
}

void PathFinder::SetTunnels(AddressesByNode tunnels) {
  const std::lock_guard lock(mutex_);
  input_.tunnels = std::move(tunnels);
  Wake();
}

void PathFinder::NoteNewSlot() {
  const std::lock_guard lock(mutex_);
  input_.has_new_slot = true;
  Wake();
}

void PathFinder::TakeMessage(env::NodeId from, ByteView body) {
  AddressNews news = DecodeAddresses(body);
  const std::lock_guard lock(mutex_);
  news.wants_reply |= input_.news[from].wants_reply;
  input_.news[from] = std::move(news);
  Wake();
}

void PathFinder::Run() {
  while (!is_stopping_) {
    const int64_t millis = Step();
    std::vector<zmq_pollitem_t> items{{nullptr, wake_fd_, ZMQ_POLLIN, 0}};
    if (beacons_.has_value()) {
      items.push_back({nullptr, beacons_->fd(), ZMQ_POLLIN, 0});
    }
    for (auto& [target, probe] : probes_) {
      items.push_back({probe.socket.handle(), 0, ZMQ_POLLOUT, 0});
    }
    zmq_poll(items.data(), static_cast<int>(items.size()), millis);  // a failure is an early end
    eventfd_t count = 0;
    eventfd_read(wake_fd_, &count);
  }
  probes_.clear();
}

int64_t PathFinder::Step() {
  const std::vector<LinkState> links = parts_.links();
  TakeInput(links);
  TakeBeacons(links);
  FollowLinks(links);
  const auto targets = ChooseTargets(links);
  FinishProbes(targets);
  const bool sends_beacons =
      beacons_.has_value() && std::ranges::any_of(links, [this](const LinkState& link) {
        return peers_[link.node].kind != PathKind::kLan || Now() < doubtful_until_micros_;
      });
  if (targets.empty() && !sends_beacons) {
    return -1;
  }
  if (Now() >= round_micros_) {
    RunRound(targets, sends_beacons);
  }
  int64_t next = round_micros_;
  for (const auto& [target, probe] : probes_) {
    next = std::min(next, probe.expires_micros);
  }
  return std::max<int64_t>(next - Now(), 0) / 1000 + 1;
}

void PathFinder::Hurry() {
  round_micros_ = 0;
  pause_micros_ = kFirstRoundMicros;
  rounds_ = 0;
}

void PathFinder::Tell(env::NodeId node, bool wants_reply) const {
  AddressNews news{.wants_reply = wants_reply};
  const std::string& listen = parts_.options->listen;
  for (const std::string& address : own_addresses_) {
    if (IsWildcard(listen) &&
        ArrivesAt(address, listen.substr(0, listen.rfind(':') + 1) + parts_.port, own_addresses_)) {
      news.addresses.push_back(address);
    }
  }
  parts_.tell(node, EncodeAddresses(news));
}

void PathFinder::TakeInput(const std::vector<LinkState>& links) {
  std::unique_lock lock(mutex_);
  Input input = std::exchange(input_, {});
  lock.unlock();
  if (input.has_network_changed) {
    lans_ = OwnLans();
    const auto before = std::exchange(own_addresses_, OwnAddresses(parts_.port));
    if (std::ranges::any_of(before, [this](const std::string& address) {
          return !std::ranges::contains(own_addresses_, address);
        })) {
      doubtful_until_micros_ = Now() + kDoubtMicros;
      // A connection from the lost address is dead, which the peer's new ones would hide.
      for (const LinkState& link : links) {
        if (!link.endpoint.empty()) {
          parts_.move(link.node, link.endpoint);
        }
      }
    }
    probes_.clear();
    Hurry();
    for (const LinkState& link : links) {
      if (before != own_addresses_ && KindOfLink(link, lans_) != PathKind::kNone) {
        Tell(link.node, /*wants_reply=*/false);
      }
    }
  }
  if (input.tunnels.has_value()) {
    tunnels_ = std::move(*input.tunnels);
    probes_.clear();
    Hurry();
  }
  if (input.has_new_slot) {  // the peers may have stopped looking, and the request restarts that
    Hurry();
    for (const LinkState& link : links) {
      if (KindOfLink(link, lans_) != PathKind::kNone) {
        Tell(link.node, /*wants_reply=*/true);
      }
    }
  }
  for (auto& [node, news] : input.news) {
    if (news.wants_reply) {
      Tell(node, /*wants_reply=*/false);
      Hurry();  // what has made the peer dial again may have broken our link too
    }
    if (told_[node] != news.addresses) {
      told_[node] = std::move(news.addresses);
      Hurry();
      if (parts_.options->paths.on_known) {
        parts_.options->paths.on_known(told_);
      }
    }
  }
}

void PathFinder::TakeBeacons(const std::vector<LinkState>& links) {
  constexpr int kMaxPerStep = 64;  // so that a flood cannot keep the thread from its other work
  for (int i = 0; beacons_.has_value() && i < kMaxPerStep; ++i) {
    const std::optional<BeaconSocket::Datagram> datagram = beacons_->Receive();
    if (!datagram.has_value()) {
      return;
    }
    for (const LinkState& link : links) {
      const std::optional<uint16_t> port =
          DecodeBeacon(link.key, datagram->bytes, datagram->source);
      const std::string address = datagram->host + ":" + std::to_string(port.value_or(0));
      if (!port.has_value() || KindOfEndpoint(address, lans_) != PathKind::kLan) {
        continue;
      }
      std::vector<std::string>& heard = peers_[link.node].heard;
      // Only news may begin a round, or two nodes would keep answering each other's beacons.
      if (std::erase(heard, address) == 0) {
        Hurry();
      }
      heard.push_back(address);
      if (heard.size() > kMaxHeardAddresses) {
        heard.erase(heard.begin());
      }
    }
  }
}

void PathFinder::FollowLinks(const std::vector<LinkState>& links) {
  for (const LinkState& link : links) {
    Peer& peer = peers_[link.node];
    const PathKind kind = KindOfLink(link, lans_);
    if (std::exchange(peer.kind, kind) != kind) {
      peer.heard.resize(kind == PathKind::kLan ? 0 : peer.heard.size());  // its return is news
      Hurry();
    }
    if (!link.endpoint.empty() &&
        std::exchange(peer.told_connection, link.connection) != link.connection) {
      Tell(link.node, /*wants_reply=*/true);
    }
  }
}

std::map<PathFinder::Target, const LinkState*> PathFinder::ChooseTargets(
    const std::vector<LinkState>& links) {
  std::map<Target, const LinkState*> targets;
  for (const LinkState& link : links) {
    const std::array<const std::vector<std::string>*, 4> sources{
        &peers_[link.node].heard, &told_[link.node], &tunnels_[link.node], &link.dialled};
    for (const auto* const candidates : sources) {
      for (const std::string& address : *candidates) {
        // Two machines can have the same private address.
        if (!std::ranges::contains(own_addresses_, address) &&
            IsBetter(address, link, lans_, Now() < doubtful_until_micros_)) {
          targets[{link.node, address}] = &link;
        }
      }
    }
  }
  return targets;
}

void PathFinder::FinishProbes(const std::map<Target, const LinkState*>& targets) {
  std::erase_if(probes_, [&](const auto& one) {
    return !targets.contains(one.first) || Now() >= one.second.expires_micros;
  });
  std::map<env::NodeId, std::string> best;
  for (auto& [target, probe] : probes_) {
    if (IsReady(probe.socket, ZMQ_POLLOUT)) {
      std::string& address = best.insert(target).first->second;
      if (KindOfEndpoint(target.second, lans_) < KindOfEndpoint(address, lans_)) {
        address = target.second;
      }
    }
  }
  std::erase_if(probes_, [&best](const auto& one) { return best.contains(one.first.first); });
  for (const auto& [node, address] : best) {
    parts_.move(node, address);
    round_micros_ = std::max(round_micros_, Now() + kProbeLifeMicros);  // `targets` is outdated
  }
}

void PathFinder::RunRound(const std::map<Target, const LinkState*>& targets, bool sends_beacons) {
  round_micros_ = Now() + pause_micros_;
  pause_micros_ = std::min(2 * pause_micros_, kLastRoundMicros);
  for (const Lan& lan : sends_beacons ? lans_ : std::vector<Lan>()) {
    Bytes nonce(kBeaconNonceBytes, '\0');
    if (beacons_.has_value() && getentropy(nonce.data(), nonce.size()) == 0) {
      beacons_->Send(lan, EncodeBeacon(parts_.options->keys->public_key, nonce, lan.own_address,
                                       static_cast<uint16_t>(std::stoi(parts_.port))));
    }
  }
  const bool tries_tunnel = TriesTunnelIn(rounds_++);
  for (const auto& [target, link] : targets) {
    if (!tries_tunnel && KindOfEndpoint(target.second, lans_) == PathKind::kTunnel) {
      continue;
    }
    try {
      if (!probes_.contains(target)) {
        probes_[target] = {parts_.probe(target.second, link->key), Now() + kProbeLifeMicros};
      }
    } catch (const zmq::error_t&) {
      return;  // out of descriptors; the next round tries again
    }
  }
}

}  // namespace kvfs::transport
