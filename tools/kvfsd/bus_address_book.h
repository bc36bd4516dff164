// BusAddressBook: the AddressBook of a node whose bus is a ZmqMessageBus. Knows the keys of the
// others, where there are some, and has the bus let in who is let into the cluster. Borrows the
// bus; thread-safe.
#pragma once

#include <map>
#include <mutex>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "kvcore/node/access/access_list.h"
#include "kvcore/node/access/cluster_guard.h"
#include "kvcore/node/rpc/address_book.h"
#include "transport/zmq_message_bus.h"

namespace kvfs::tools {

class BusAddressBook final : public node::AddressBook {
 public:
  // Before anything else is called. `seeds`: which nodes are at addresses, for their keys.
  void Set(transport::ZmqMessageBus* bus, const node::ClusterGuard* guard, bool has_keys,
           const std::vector<node::Grant>& allowed, std::map<std::string, env::NodeId> seeds) {
    bus_ = bus;
    guard_ = guard;
    has_keys_ = has_keys;
    seeds_ = std::move(seeds);
    keys_ = KeysOfNodes(allowed);
    MarkReadOnly(allowed);
  }

  static std::map<transport::PublicKey, env::NodeId> ForBus(
      const std::vector<node::Grant>& allowed) {
    std::map<transport::PublicKey, env::NodeId> keys;
    for (const node::Grant& grant : allowed) {
      if (!grant.is_guest) {
        keys[grant.key] = grant.role == node::Role::kNode ? grant.node : transport::kClientKey;
      }
    }
    return keys;
  }

  // Who is let in from now on.
  void SetAllowed(const std::vector<node::Grant>& allowed) {
    MarkReadOnly(allowed);
    bus_->SetAllowed(ForBus(allowed));
    std::map<transport::PublicKey, int64_t> guests;
    for (const node::Grant& grant : allowed) {
      if (grant.is_guest) {
        guests[grant.key] = grant.guest_until_millis;
      }
    }
    bus_->AdmitGuests(guests);
    std::map<env::NodeId, std::string> addresses;
    {
      const std::lock_guard lock(mutex_);
      keys_ = KeysOfNodes(allowed);
      addresses = addresses_;
    }
    for (const auto& [node, address] : addresses) {
      Reach(node, address);
    }
  }

  void SetPeer(env::NodeId node, const std::string& address) override {
    {
      const std::lock_guard lock(mutex_);
      addresses_[node] = address;
    }
    Reach(node, address);
  }
  Status SendTo(const std::string& address, env::Message message) override {
    const auto seed = seeds_.find(address);
    const auto key = KeyOf(seed == seeds_.end() ? 0 : seed->second);
    if (!key) {
      return Status::Unavailable("the key of the node at " + address + " is unknown");
    }
    guard_->Stamp(&message);
    return bus_->SendTo({.address = address, .public_key = *key}, std::move(message));
  }

  static std::map<env::NodeId, transport::PublicKey> KeysOfNodes(
      const std::vector<node::Grant>& allowed) {
    std::map<env::NodeId, transport::PublicKey> keys;
    for (const node::Grant& grant : allowed) {
      if (grant.role == node::Role::kNode) {
        keys[grant.node] = grant.key;
      }
    }
    return keys;
  }

 private:
  void MarkReadOnly(const std::vector<node::Grant>& allowed) {
    for (const node::Grant& grant : allowed) {
      if (grant.role == node::Role::kNode && grant.is_read_only) {
        bus_->MarkReadOnly(grant.node);
      }
    }
  }

  // One whose key is not known, or was taken back, is not spoken to.
  void Reach(env::NodeId node, const std::string& address) {
    if (const auto key = KeyOf(node)) {
      transport::PeerAddress peer{.address = address, .public_key = *key};
      for (const auto& [seed, its_node] : seeds_) {  // it may know itself by an address behind NAT
        if (its_node == node && seed != address &&
            transport::HostOf(seed) != transport::kTunnelHost) {
          peer.alternatives.push_back(seed);
        }
      }
      bus_->SetPeer(node, std::move(peer));
    } else {
      bus_->RemovePeer(node);
    }
  }

  // Nothing: with keys, one that is not known cannot be spoken to.
  std::optional<transport::PublicKey> KeyOf(env::NodeId node) const {
    if (!has_keys_) {
      return transport::PublicKey{};
    }
    const std::lock_guard lock(mutex_);
    const auto found = keys_.find(node);
    return found == keys_.end() ? std::nullopt : std::optional(found->second);
  }

  transport::ZmqMessageBus* bus_ = nullptr;
  const node::ClusterGuard* guard_ = nullptr;
  bool has_keys_ = false;
  std::map<std::string, env::NodeId> seeds_;
  mutable std::mutex mutex_;  // guards the two below
  std::map<env::NodeId, transport::PublicKey> keys_;
  std::map<env::NodeId, std::string> addresses_;  // last told
};

}  // namespace kvfs::tools
