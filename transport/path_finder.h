// PathFinder: looks for the nearest path to each peer (doc/design/members.md). It collects
// candidate addresses and tries them on spare sockets. A link moves only after the peer has proved
// its key there, so no candidate can harm a link that works. It has a thread of its own.
// Thread-safe.
#pragma once

#include <atomic>
#include <functional>
#include <map>
#include <mutex>
#include <thread>
#include <zmq.hpp>

#include "transport/beacon_socket.h"
#include "transport/zmq_message_bus.h"

namespace kvfs::transport {

class PathFinder {
 public:
  struct Parts {
    const BusOptions* options = nullptr;
    env::Clock* clock = nullptr;
    std::string port;                               // on which this node listens
    std::function<std::vector<LinkState>()> links;  // none while the bus is paused
    // Returns a socket that has room once its handshake has succeeded. Throws zmq::error_t.
    std::function<zmq::socket_t(const std::string& endpoint, const PublicKey& key)> probe;
    std::function<void(env::NodeId, const std::string& endpoint)> move;
    std::function<void(env::NodeId, Bytes body)> tell;  // sends a message of kAddressesType
  };

  explicit PathFinder(Parts parts);
  PathFinder(const PathFinder&) = delete;
  PathFinder& operator=(const PathFinder&) = delete;
  ~PathFinder();

  Status Start();
  // Nothing of Parts is called afterwards.
  void Stop();

  // Says that a link may have changed.
  void Wake() const;
  // As in ZmqMessageBus.
  void NoteNetworkChange();
  void SetTunnels(AddressesByNode tunnels);
  void NoteNewSlot();
  void TakeMessage(env::NodeId from, ByteView body);

 private:
  using Target = std::pair<env::NodeId, std::string>;
  struct Probe {
    zmq::socket_t socket;
    int64_t expires_micros = 0;
  };
  // What other threads hand over.
  struct Input {
    bool has_network_changed = false;
    bool has_new_slot = false;
    std::optional<AddressesByNode> tunnels;
    std::map<env::NodeId, AddressNews> news;
  };
  struct Peer {
    std::vector<std::string> heard;  // from beacons, the latest last
    uint64_t told_connection = 0;    // over which it has got this node's addresses
    PathKind kind = PathKind::kNone;
  };

  void Run();
  // Returns how many milliseconds it may wait, or -1.
  int64_t Step();
  void TakeInput(const std::vector<LinkState>& links);
  void TakeBeacons(const std::vector<LinkState>& links);
  void FollowLinks(const std::vector<LinkState>& links);
  std::map<Target, const LinkState*> ChooseTargets(const std::vector<LinkState>& links);
  void FinishProbes(const std::map<Target, const LinkState*>& targets);
  void RunRound(const std::map<Target, const LinkState*>& targets, bool sends_beacons);
  void Tell(env::NodeId node, bool wants_reply) const;
  // Begins the rounds anew, after something has changed.
  void Hurry();
  int64_t Now() const { return parts_.clock->MonotonicMicros(); }

  const Parts parts_;
  int wake_fd_ = -1;
  std::atomic<bool> is_stopping_{false};
  std::mutex mutex_;  // guards input_
  Input input_;
  std::thread thread_;

  // Only the thread uses the rest.
  std::optional<BeaconSocket> beacons_;
  std::vector<Lan> lans_;
  std::vector<std::string> own_addresses_;
  AddressesByNode told_;
  AddressesByNode tunnels_;
  std::map<env::NodeId, Peer> peers_;
  std::map<Target, Probe> probes_;
  int64_t doubtful_until_micros_ = 0;
  int64_t round_micros_ = 0;  // when the next one is due
  int64_t pause_micros_ = 0;  // after that one
  uint64_t rounds_ = 0;       // since the latest change
};

}  // namespace kvfs::transport
