// Sockets: what a bus owns of ZeroMQ, and the threads that wait for it. Any thread sends, by itself
// and at once; one that waits for messages carries out what it has received, so that on its way a
// message wakes nobody but ZeroMQ's own thread and one here. doc/design/transport.md.
//
// ZeroMQ lets a socket go from thread to thread if there is a fence in between: each has a mutex,
// held for one sending or receiving that never blocks. Its descriptor tells only of changes that
// nobody has seen yet, and sending sees them too: so whoever has used a socket looks whether there
// is something to receive.
#pragma once

#include <array>
#include <atomic>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <thread>
#include <vector>
#include <zmq.hpp>

#include "kvcore/base/log_limiter.h"
#include "kvcore/env/clock.h"
#include "transport/connection_guard.h"
#include "transport/inbox.h"
#include "transport/listener.h"
#include "transport/other_versions.h"
#include "transport/path_finder.h"
#include "transport/refusal_monitor.h"
#include "transport/relay.h"
#include "transport/switchboard.h"
#include "transport/twins.h"

namespace kvfs::transport {

class Sockets {
 public:
  Sockets(const BusOptions& options, Switchboard* switchboard, std::shared_ptr<Inbox> inbox,
          env::Clock* clock, uint64_t session);
  Sockets(const Sockets&) = delete;
  Sockets& operator=(const Sockets&) = delete;
  ~Sockets();

  // Makes the sockets, listens, starts the threads. kBusy: the address is in use; kInvalidArgument:
  // it is none; kIoError.
  Status Start();
  // Peers came, went or moved: from now on they are reached where they are. From any thread, like
  // the next.
  void Follow();
  // The same after Switchboard::SetPaused().
  void FollowPause();
  // The same after Switchboard::SetAllowed().
  void FollowAllowed();
  // There is something to send on this lane: sends what finds room.
  void Send(const LinkKey& key, env::Lane lane);
  // As in ZmqMessageBus.
  std::set<env::NodeId> RefusingNodes();
  const OtherVersions& other_versions() const { return other_versions_; }
  env::NodeId twin_witness() const { return twin_witness_; }
  void ForgetTwin() { twin_witness_ = 0; }
  const Listener& listener() const { return listener_; }
  // Returns the links to nodes, or none while the bus is paused.
  std::vector<LinkState> Links();
  PathFinder* path_finder() { return finder_.get(); }  // null unless PathOptions::is_on

 private:
  struct Line {
    std::mutex mutex;  // guards the socket, and the rest of what changes
    zmq::socket_t socket;
    std::optional<RefusalMonitor> refusals;  // of a node's control DEALER, with keys
    bool is_router = false;
    LinkKey key;  // of a DEALER
    PublicKey server_key{};
    env::Lane lane = env::Lane::kControl;
    bool blocked = false;  // has something to send, and the socket will say when there is room
    bool is_up = false;    // of a control DEALER, as last reported
    std::shared_ptr<std::atomic<uint64_t>> outages;  // of a DEALER; shared by the lanes of a link
    LaneWatch watch;
    bool is_left = false;  // among left_, and a thread is woken for it
  };
  struct Link {
    uint64_t generation = 0;
    std::string endpoint;     // the numeric address that it connects to; empty while none is known
    bool is_resting = false;  // then it lacks some lines
    std::array<std::shared_ptr<Line>, env::kLaneCount> lines;
  };

  Status Listen();
  // These two throw zmq::error_t, for example when the process is out of descriptors.
  zmq::socket_t NewSocket(zmq::socket_type type, const std::string& address);
  zmq::socket_t NewDealer(const Switchboard::Connection& connection, const std::string& endpoint,
                          env::Lane lane);
  // Has the threads wait for it. Returns false if the kernel refuses; errno then says why.
  [[nodiscard]] bool Add(std::shared_ptr<Line> line) noexcept;
  // Returns the link, which closes its sockets when it is destroyed. Requires mutex_.
  Link TakeLink(const LinkKey& key);
  std::shared_ptr<Line> FindLine(uint64_t number);
  void Connect(const LinkKey& key, const Switchboard::Connection& connection);
  void Loop();
  void Wake();  // one of the threads
  void Follow(const LinkKey& key);
  // Returns the DEALER of a link, or null if there is none.
  std::shared_ptr<Line> LineOf(const LinkKey& key, env::Lane lane);
  // Sends what is queued for `key` over `line`. If that is null or not connected, sends it over
  // the peer's connection to the ROUTER, or else through a relay.
  void SendOver(const std::shared_ptr<Line>& line, const LinkKey& key);
  // Something has come, or there is room: on a thread that has nothing else to do.
  void Serve(Line* line);
  void ServeLeft();
  void RetryFull();
  // The five below: REQUIRES the line's mutex. What has come, at most a burst; false: that was all.
  bool Receive(Line* line, std::vector<env::Message>* messages);
  void Flush(Line* line);
  bool FlushVisitor(const LinkKey& key);  // false: the peer has no connection to the ROUTER
  // Whether something has come, or there is room again.
  bool HasNews(Line* line) const;
  // For whoever has used a socket and has other things to do: a thread here sees to its news.
  void LeaveInput(const std::shared_ptr<Line>& line);
  std::optional<env::Message> Understand(std::vector<zmq::message_t> parts, Line* line);
  bool MaySpeakOn(const Line& dealer, env::NodeId sender) const;
  env::Message ToMessage(const FrameHeader& header, const std::vector<ByteView>& parts) const;
  void RefuseVersion(const Bytes& routing_id);
  // Records which peer has sent a frame of another version over `line`.
  void NoteOtherVersion(const Line& line, const Bytes& routing_id, zmq::message_t* part,
                        uint16_t version);
  // Sends on one connection to the ROUTER, if that exists and has room. Requires the ROUTER's
  // mutex.
  void TellVisitor(const Bytes& routing_id, Outgoing message);
  bool MayWarnAbout(const Bytes& subject);
  ConnectionGuard::Parts GuardParts();
  std::optional<Bytes> Admit(const Bytes& address, const PublicKey& key);  // a ZapJudge
  int64_t WallMillis() const { return clock_->WallNanos() / 1'000'000; }
  // Logs that `part` is dropped because of its sender's key; `problem` follows the key.
  void WarnOfDroppedMessage(zmq::message_t* part, const std::string& problem);
  void Deliver(env::Message message, Inbox::Where where);

  // ---- sockets_routes.cc; these require that no line's mutex is held ----
  std::vector<std::string> EndpointsOf(const PeerAddress& peer) const;
  // Returns "" if the peer has no usable address. Also has the peer's names looked up again.
  std::string ChooseEndpoint(const Switchboard::Connection& connection);
  bool IsConnected(const LinkKey& key);
  // Ticks the watches of the link's lanes. Returns whether one of them asks for a redial.
  bool TickLanes(const LinkKey& key, bool is_connected);
  std::map<LinkKey, std::string> DialledEndpoints();
  PathFinder::Parts FinderParts();
  // Redials the links whose names have new addresses.
  void DialResolved();
  void Tick();
  void TakeRefusals(const LinkKey& key);
  void SetTickSeconds(int seconds) const;
  void ResumeTicks();
  FrameHeader OwnHeader(env::Lane lane, uint16_t type) const;
  void SendOwn(env::NodeId to, env::Lane lane, Outgoing message);
  void OfferRelay(const std::vector<DirectPeer>& peers);
  // Returns a connected node that may forward a client's messages to `node`, or 0.
  env::NodeId ChooseProxy(env::NodeId node);
  void FlushThroughRelay(const LinkKey& key);
  void TakeRelayOffer(const env::Message& message);
  // Returns the message inside, if it is for this process.
  std::optional<env::Message> TakeRelayedMessage(env::Message message);

  // ---- sockets_twins.cc ----
  Outgoing TwinOutgoing(uint16_t type, const TwinMessage& message) const;
  // Follows each message to the ROUTER, and requires its mutex.
  void LookForTwin(env::NodeId node, const Bytes& routing_id);
  // Requires that no line's mutex is held.
  void TakeTwinMessage(const env::Message& message);

  const BusOptions options_;
  Switchboard* const switchboard_;
  const std::shared_ptr<Inbox> inbox_;
  env::Clock* const clock_;
  const uint64_t session_;  // told apart from an earlier life of this node by its peers' ROUTERs
  const int64_t started_millis_ = WallMillis();
  std::atomic<env::NodeId> twin_witness_{0};

  std::optional<zmq::context_t> context_;  // declared before the sockets, which must close first
  int wake_fd_ = -1;
  int tick_fd_ = -1;
  int epoll_fd_ = -1;
  std::atomic<bool> stopping_{false};
  std::atomic<int> busy_{0};  // threads that carry something out
  std::atomic<bool> has_resolved_{false};
  std::atomic<size_t> proxy_turn_{0};
  std::mutex ticking_;                        // held while the tick changes its pace; innermost
  std::atomic<bool> may_tick_slowly_{false};  // nothing was sent since the last tick began
  bool ticks_slowly_ = false;
  Resolver resolver_;
  Listener listener_;  // guarded by the ROUTER's mutex
  LogLimiter refusals_;
  OtherVersions other_versions_;
  std::shared_ptr<Line> zap_;               // null unless it listens
  std::unique_ptr<ConnectionGuard> guard_;  // likewise
  std::shared_ptr<Line> router_;            // null for a client
  std::unique_ptr<PathFinder> finder_;
  // Nodes whose answers found no room; a ROUTER does not say when there is some. Guarded by its
  // mutex.
  std::set<LinkKey> full_visitors_;
  std::map<env::NodeId, Bytes> last_visits_;  // routing ids of nodes; guarded likewise
  std::atomic<bool> any_full_{false};

  std::mutex following_;  // held while links come and go; before mutex_
  std::mutex mutex_;      // guards the rest; held for a few instructions
  std::map<LinkKey, Link> links_;
  std::set<env::NodeId> refusing_;
  std::set<LinkKey> unconnected_;  // their sockets could not be created; the next Send tries again
  std::map<uint64_t, std::shared_ptr<Line>> lines_;  // by the number that epoll tells
  uint64_t last_line_ = 0;                           // 0: wake_fd_
  std::vector<std::shared_ptr<Line>> left_;          // where something was seen to have come
  std::vector<std::thread> threads_;
};

}  // namespace kvfs::transport
