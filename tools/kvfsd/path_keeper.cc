#include "tools/kvfsd/path_keeper.h"

#include <spdlog/spdlog.h>

#include <sstream>

#include "kvcore/env/posix/held_directory.h"
#include "tools/common/os/durable_files.h"
#include "transport/beacon_socket.h"

namespace kvfs::tools {

PathKeeper::PathKeeper(const std::string& data_directory, std::string destination, bool is_paused)
    : file_(data_directory + "/addresses"),
      destination_(std::move(destination)),
      is_paused_(is_paused) {}

// The file has a line for each node: its id, and the body of its latest message.
transport::PathOptions PathKeeper::BusOptions(bool uses_beacons) const {
  transport::PathOptions options{.is_on = true, .uses_beacons = uses_beacons};
  const Result<std::string> text = ReadWholeFile(file_);  // without it, the peers tell them again
  std::istringstream lines(text.ok() ? *text : "");
  std::string body;
  for (env::NodeId node = 0; lines >> node && std::getline(lines, body);) {
    options.known[node] = transport::DecodeAddresses(body).addresses;
  }
  options.on_known = [file = file_](const transport::AddressesByNode& known) {
    std::string all;
    for (const auto& [node, addresses] : known) {
      all +=
          std::to_string(node) + " " + transport::EncodeAddresses({.addresses = addresses}) + "\n";
    }
    const Status saved = ReplaceFile(env::posix::HeldDirectory::Follow(file), all, 0600);
    if (!saved.ok()) {
      spdlog::warn("the other machines' addresses will not outlast a restart: {}", saved.message());
    }
  };
  return options;
}

void PathKeeper::RestartDialler() {
  dialler_.reset();
  const bool is_wanted = !destination_.empty() && !is_paused_ && !peers_.empty();
  transport::AddressesByNode tunnels;
  std::vector<std::string> options;
  for (const auto& [node, key] : is_wanted ? peers_ : Keys()) {
    tunnels[node] = TunnelEndpoints(key);
    std::ranges::move(DialOptions(key), std::back_inserter(options));
  }
  const auto tell_bus = [bus = bus_, tunnels] {
    if (bus != nullptr) {
      bus->SetTunnels(tunnels);
    }
  };
  if (is_wanted) {
    dialler_ = std::make_shared<SshForwarder>(
        destination_, [options](size_t /*attempt*/) { return options; }, tell_bus);
  } else {
    tell_bus();
  }
}

void PathKeeper::RestartListener() {
  listener_.reset();
  if (!destination_.empty() && !is_paused_ && bus_ != nullptr) {
    const auto options = [key = own_key_, address = bus_->local_address()](size_t attempt) {
      return ListenOptions(key, attempt, address);
    };
    listener_ =
        std::make_shared<SshForwarder>(destination_, options, [bus = bus_] { bus->NoteNewSlot(); });
  }
}

void PathKeeper::SetKeys(const transport::PublicKey& own, Keys keys) {
  std::erase_if(keys, [&own](const auto& node) { return node.second == own; });
  const std::lock_guard lock(mutex_);
  own_key_ = own;
  if (std::exchange(peers_, keys) != keys) {
    RestartDialler();
  }
}

void PathKeeper::SetBus(transport::ZmqMessageBus* bus) {
  const std::lock_guard lock(mutex_);
  bus_ = bus;
  RestartDialler();
  RestartListener();
}

void PathKeeper::SetPaused(bool is_paused) {
  const std::lock_guard lock(mutex_);
  if (std::exchange(is_paused_, is_paused) != is_paused) {
    RestartDialler();
    RestartListener();
  }
}

void PathKeeper::NoteNetworkChange() {
  const std::lock_guard lock(mutex_);
  RestartDialler();
  RestartListener();
}

Status PathKeeper::SetTunnel(const std::string& destination) {
  std::unique_lock lock(mutex_);
  if (is_paused_ && !destination.empty()) {
    return Status::Busy("sync is paused; run `kvfs resume` first");
  }
  const std::string former = std::exchange(destination_, destination);
  RestartDialler();
  RestartListener();
  std::shared_ptr<SshForwarder> listener = listener_;
  lock.unlock();
  Status up = listener != nullptr ? listener->AwaitUp() : Status::Ok();
  listener.reset();
  if (!up.ok()) {
    lock.lock();
    destination_ = former;
    RestartDialler();
    RestartListener();
  }
  return up;
}

void PathKeeper::Stop() {
  const std::lock_guard lock(mutex_);
  is_paused_ = true;
  bus_ = nullptr;
  dialler_.reset();
  listener_.reset();
}

Task<Status> PathKeeper::Contribute(admin::StatusResponse* status) {
  const std::lock_guard lock(mutex_);
  if (bus_ == nullptr || !status->has_journal()) {
    co_return Status::Ok();
  }
  const std::vector<transport::Lan> lans = transport::OwnLans();
  for (const transport::LinkState& link : bus_->Links()) {
    const transport::PathKind kind = transport::KindOfLink(link, lans);
    for (admin::JournalPeer& peer : *status->mutable_journal()->mutable_peers()) {
      if (peer.node_id() == link.node && peer.is_reachable()) {
        peer.set_path(transport::NameOf(kind));
        peer.set_path_address(kind == transport::PathKind::kTunnel ? destination_ : link.endpoint);
      }
    }
  }
  if (const Status failure = listener_ != nullptr ? listener_->failure() : Status::Ok();
      !failure.ok()) {
    admin::Warning* const warning = status->mutable_cluster()->add_warnings();
    warning->set_kind("tunnel");
    warning->set_is_note(true);  // a laptop is often offline
    warning->set_message("No tunnel: " + failure.message() +
                         (failure.message().ends_with('.') ? "" : "."));
    warning->set_advice(
        "It is tried again each minute; `kvfs tunnel off` ends that. If the server limits the key, "
        "update that from `kvfs tunnel --key-options`.");
  }
  co_return Status::Ok();
}

}  // namespace kvfs::tools
