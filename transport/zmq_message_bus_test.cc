// Real sockets over loopback. Waits have deadlines.
#include "transport/zmq_message_bus.h"

#include <gtest/gtest.h>
#include <linux/tcp.h>
#include <netinet/in.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <condition_variable>
#include <csignal>
#include <functional>
#include <mutex>
#include <thread>
#include <zmq.hpp>

#include "kvcore/base/hash.h"
#include "kvcore/env/posix/posix_env.h"
#include "transport/relay.h"
#include "transport/switchboard.h"

namespace kvfs::transport {
namespace {

using env::Lane;
using env::Message;
using std::chrono::steady_clock;

constexpr ClusterId kCluster = {'t', 'e', 's', 't'};
constexpr auto kDeadline = std::chrono::seconds(20);

struct World {
  env::posix::PosixEnv posix{4};
  env::Env env() { return posix.env(); }
};

// Until it is so; false if it does not become so in time.
bool Eventually(const std::function<bool()>& condition) {
  const auto end = steady_clock::now() + kDeadline;
  while (!condition()) {
    if (steady_clock::now() > end) {
      return false;
    }
    std::this_thread::yield();
  }
  return true;
}

// A bus and what it received.
class Node {
 public:
  Node(World* world, BusOptions options) {
    options.cluster = options.cluster == ClusterId{} ? kCluster : options.cluster;
    auto bus = ZmqMessageBus::Open(options, world->env());
    EXPECT_TRUE(bus.ok()) << bus.status().ToString();
    bus_ = std::move(*bus);
    bus_->SetHandler(options.self, [this](Message message) {
      const std::lock_guard lock(mutex_);
      received_.push_back(std::move(message));
      changed_.notify_all();
    });
  }
  ~Node() { bus_ = nullptr; }

  ZmqMessageBus* operator->() { return bus_.get(); }
  PeerAddress address(const PublicKey& key = {}) { return {bus_->listen_address(), key}; }
  // The first message received for which it holds.
  std::optional<Message> Wait(const std::function<bool(const Message&)>& wanted) {
    std::unique_lock lock(mutex_);
    std::optional<Message> found;
    changed_.wait_until(lock, steady_clock::now() + kDeadline, [&] {
      const auto at = std::find_if(received_.begin(), received_.end(), wanted);
      if (at != received_.end()) {
        found = *at;
      }
      return found.has_value();
    });
    return found;
  }
  std::optional<Message> WaitFor(uint64_t request_id) {
    return Wait([=](const Message& m) { return m.request_id == request_id; });
  }
  size_t Count() {
    const std::lock_guard lock(mutex_);
    return received_.size();
  }

 private:
  std::mutex mutex_;
  std::condition_variable changed_;
  std::vector<Message> received_;
  std::unique_ptr<ZmqMessageBus> bus_;
};

BusOptions Listening(env::NodeId self) { return {.self = self, .listen = "127.0.0.1:0"}; }

Message To(env::NodeId to, uint64_t request_id, Bytes body = "body", Lane lane = Lane::kRequest) {
  Message message;
  message.to = to;
  message.header = std::move(body);
  message.lane = lane;
  message.type = 7;
  message.request_id = request_id;
  return message;
}

// ---- delivery --------------------------------------------------------------

TEST(ZmqMessageBusTest, YoungerTwinPausesAndARestartDoesNot) {
  World world;
  Node witness(&world, Listening(1));
  uint64_t requests = 0;
  const auto start = [&] {
    const int64_t millis = world.env().clock->WallNanos() / 1'000'000;
    EXPECT_TRUE(Eventually([&] { return world.env().clock->WallNanos() / 1'000'000 > millis; }));
    auto node = std::make_unique<Node>(&world, Listening(2));
    (*node)->SetPeer(1, witness.address());
    EXPECT_TRUE((*node)->Send(To(1, ++requests)).ok());
    EXPECT_TRUE(witness.WaitFor(requests).has_value());
    return node;
  };
  start();
  const auto original = start();
  const auto copy = start();
  ASSERT_TRUE(Eventually([&] { return (*copy)->TwinWitness() == 1; }));
  ASSERT_TRUE((*original)->Send(To(1, ++requests)).ok());
  EXPECT_TRUE(witness.WaitFor(requests).has_value());
  EXPECT_EQ((*original)->TwinWitness(), 0U);
}

TEST(ZmqMessageBus, PairedBusesNeedNoAddressesAndMayEndSeparately) {
  World world;
  Node node(&world, Listening(1));
  {
    Node client(&world, {.self = 2, .storage_epoch = 99});
    client->PairWith(node.operator->());
    ASSERT_TRUE(client->Send(To(1, 10)).ok());
    const auto request = node.WaitFor(10);
    ASSERT_TRUE(request);
    EXPECT_EQ(request->from, 2u);
    EXPECT_EQ(request->storage_epoch, 99u);
    ASSERT_TRUE(node->Send(To(2, 11)).ok());
    EXPECT_TRUE(client.WaitFor(11));
    EXPECT_FALSE(client->Send(To(3, 12)).ok());
  }
  EXPECT_TRUE(node->Send(To(2, 13)).ok()) << "it is lost, as any message may be";
}

TEST(ZmqMessageBus, CarriesEverythingOnEveryLane) {
  World world;
  BusOptions options = Listening(1);
  options.storage_epoch = 99;
  Node a(&world, options);
  Node b(&world, Listening(2));
  a->SetPeer(2, b.address());
  for (int lane = 0; lane < env::kLaneCount; ++lane) {
    Message message = To(2, 10 + static_cast<uint64_t>(lane), "hello", static_cast<Lane>(lane));
    message.data = {Bytes(200'000, 'x'), "", "end"};
    message.layout_number = 5;
    message.remaining_millis = 30'000;
    ASSERT_TRUE(a->Send(message).ok());
    const auto got = b.WaitFor(message.request_id);
    ASSERT_TRUE(got);
    EXPECT_EQ(got->from, 1u);
    EXPECT_EQ(got->to, 2u);
    EXPECT_EQ(got->header, "hello");
    EXPECT_EQ(got->data, message.data);
    EXPECT_EQ(got->lane, static_cast<Lane>(lane));
    EXPECT_EQ(got->type, 7);
    EXPECT_EQ(got->layout_number, 5u);
    EXPECT_EQ(got->remaining_millis, 30'000u);
    EXPECT_EQ(got->storage_epoch, 99u);
  }
}

TEST(ZmqMessageBus, AClientIsAnsweredOnItsOwnConnection) {
  World world;
  Node server(&world, Listening(1));
  Node client(&world, {.self = 50});
  client->SetPeer(1, server.address());
  ASSERT_TRUE(client->Send(To(1, 1)).ok());
  ASSERT_TRUE(server.WaitFor(1));
  ASSERT_TRUE(server->Send(To(50, 2, "answer")).ok());
  const auto answer = client.WaitFor(2);
  ASSERT_TRUE(answer);
  EXPECT_EQ(answer->header, "answer");
  EXPECT_EQ(server->Send(To(51, 3)).code(), Code::kUnavailable) << "never came";
}

// As to a mount that has asked for many things at once.
TEST(ZmqMessageBus, ABurstOfAnswersToAClientArrivesWhole) {
  World world;
  Node server(&world, Listening(1));
  Node client(&world, {.self = 50});
  client->SetPeer(1, server.address());
  ASSERT_TRUE(client->Send(To(1, 1)).ok());
  ASSERT_TRUE(server.WaitFor(1));
  constexpr size_t kAnswers = 200;  // libzmq takes 16 at a time
  for (size_t i = 0; i < kAnswers; ++i) {
    ASSERT_TRUE(server->Send(To(50, 2 + i, Bytes(1000, 'a'))).ok());
  }
  EXPECT_TRUE(Eventually([&] { return client.Count() == kAnswers; })) << client.Count();
  EXPECT_EQ(server->GetStats().undeliverable, 0u);
}

TEST(ZmqMessageBus, AnAddressIsEnough) {
  World world;
  Node a(&world, Listening(1));
  Node b(&world, Listening(2));
  ASSERT_TRUE(a->SendTo(b.address(), To(0, 5)).ok());
  ASSERT_TRUE(b.WaitFor(5));
  // And whoever came without being known can be answered.
  ASSERT_TRUE(b->Send(To(1, 6)).ok());
  EXPECT_TRUE(a.WaitFor(6));
}

TEST(ZmqMessageBus, APeerThatComesBackElsewhereIsReached) {
  World world;
  Node a(&world, Listening(1));
  {
    Node b(&world, Listening(2));
    a->SetPeer(2, b.address());
    ASSERT_TRUE(a->Send(To(2, 1)).ok());
    ASSERT_TRUE(b.WaitFor(1));
  }
  Node b(&world, Listening(2));
  a->SetPeer(2, b.address());
  ASSERT_TRUE(a->Send(To(2, 2)).ok());
  EXPECT_TRUE(b.WaitFor(2));
}

TEST(ZmqMessageBus, APeerThatRestartsAtItsAddressIsReached) {
  World world;
  Node a(&world, Listening(1));
  auto b = std::make_unique<Node>(&world, Listening(2));
  BusOptions again = Listening(2);
  again.listen = (*b)->listen_address();
  a->SetPeer(2, b->address());
  ASSERT_TRUE(a->Send(To(2, 1)).ok());
  ASSERT_TRUE(b->WaitFor(1));
  b = nullptr;
  b = std::make_unique<Node>(&world, again);
  uint64_t id = 1;
  EXPECT_TRUE(Eventually([&] {
    (void)a->Send(To(2, ++id)).ok();
    return b->Count() > 0;
  }));
}

// ---- nobody waits for a slow one -------------------------------------------

TEST(ZmqMessageBus, AStoppedPeerFillsItsOwnOutboxOnly) {
  World world;
  BusOptions options = Listening(1);
  options.outbox_bytes = {64u << 10, 64u << 10, 1u << 20};
  Node a(&world, options);
  Node b(&world, Listening(2));
  // Listens and never reads: as a process that was stopped.
  zmq::context_t context;
  zmq::socket_t stopped(context, zmq::socket_type::router);
  stopped.set(zmq::sockopt::rcvhwm, 1);
  stopped.set(zmq::sockopt::rcvbuf, 4096);
  stopped.set(zmq::sockopt::linger, 0);
  stopped.bind("tcp://127.0.0.1:*");
  a->SetPeer(3, {stopped.get(zmq::sockopt::last_endpoint).substr(6), {}});
  a->SetPeer(2, b.address());
  Message bulk = To(3, 0, "", Lane::kBulk);
  bulk.data = {Bytes(100'000, 'x')};
  // What the outbox, ZeroMQ and the kernel take is bounded.
  Status status;
  size_t taken = 0;
  ASSERT_TRUE(Eventually([&] {
    status = a->Send(bulk);
    taken += status.ok() ? 1 : 0;
    return !status.ok() && a->GetStats().refused_full > 100;
  }));
  EXPECT_EQ(status.code(), Code::kUnavailable);
  EXPECT_LT(taken, 1000u);
  // Neither others nor its other lanes wait.
  ASSERT_TRUE(a->Send(To(2, 77)).ok());
  EXPECT_TRUE(b.WaitFor(77));
  EXPECT_TRUE(a->Send(To(3, 78, "", Lane::kControl)).ok());
}

// Says hello to whoever listens at the address that it is told, until it hears "end". Returns the
// status that its process ends with.
int RunClient(int address_fd) {
  char address[64] = {};
  if (read(address_fd, address, sizeof(address) - 1) <= 0) {
    return 2;
  }
  World world;
  std::atomic<bool> end{false};
  BusOptions options{.self = ClientNumber(7), .cluster = kCluster};
  auto bus = ZmqMessageBus::Open(options, world.env());
  if (!bus.ok()) {
    return 3;
  }
  (*bus)->SetHandler(options.self,
                     [&](const Message& message) { end = end || message.header == "end"; });
  const auto until = steady_clock::now() + 2 * kDeadline;
  while (!end && steady_clock::now() < until) {
    (void)(*bus)->SendTo({address, {}}, To(0, 1, "hello")).ok();
    std::this_thread::sleep_for(std::chrono::milliseconds(5));
  }
  (*bus)->SetHandler(options.self, {});
  return end ? 0 : 4;
}

// The peer of a process that was stopped goes away and comes back meanwhile, while everything
// between them is full. libzmq 4.3.4 aborted then (its issue 3937).
TEST(ZmqMessageBus, AClientThatWasStoppedWithFullQueuesGoesOn) {
  int address[2];
  ASSERT_EQ(pipe(address), 0);
  const pid_t child = fork();  // before there are threads here
  if (child == 0) {
    _exit(RunClient(address[0]));
  }
  const env::NodeId client = ClientNumber(7);
  World world;
  BusOptions options = Listening(1);
  for (int round = 0; round < 5; ++round) {
    Node node(&world, options);
    options.listen = node.address().address;
    if (round == 0) {
      ASSERT_GT(write(address[1], options.listen.data(), options.listen.size()), 0);
    }
    ASSERT_EQ(kill(child, SIGCONT), 0);
    ASSERT_TRUE(node.Wait([&](const Message& message) { return message.from == client; }));
    Message flood = To(client, 2, "flood");
    flood.data = {Bytes(50'000, 'x')};
    ASSERT_EQ(kill(child, SIGSTOP), 0);
    // In bursts: on a busy machine, one message per time slice expires before the outbox is full.
    EXPECT_TRUE(Eventually([&] {
      int taken = 0;
      while (taken < 1000 && node->Send(flood).ok()) {
        ++taken;
      }
      return taken < 1000;
    }));
    if (round % 2 == 0) {
      ASSERT_EQ(kill(child, SIGCONT), 0);  // it reads while the connection goes
    }
  }
  ASSERT_EQ(kill(child, SIGCONT), 0);
  Node node(&world, options);
  int status = -1;
  EXPECT_TRUE(Eventually([&] {
    (void)node->Send(To(client, 3, "end")).ok();
    return waitpid(child, &status, WNOHANG) == child;
  }));
  EXPECT_TRUE(WIFEXITED(status) && WEXITSTATUS(status) == 0) << status;
  close(address[0]);
  close(address[1]);
}

TEST(ZmqMessageBus, WhatWaitsForAnAbsentPeerExpires) {
  World world;
  BusOptions options = Listening(1);
  options.send_micros = 10'000;
  Node a(&world, options);
  a->SetPeer(2, {"127.0.0.1:1", {}});
  ASSERT_TRUE(a->Send(To(2, 1)).ok());
  EXPECT_TRUE(Eventually([&] {
    (void)a->Send(To(2, 2)).ok();
    return a->GetStats().expired > 0;
  }));
  EXPECT_EQ(a->GetStats().sent, 0u);
}

TEST(ZmqMessageBus, ASenderThatIsTooFastIsDroppedNotHoarded) {
  World world;
  Node a(&world, Listening(1));
  BusOptions options = Listening(2);
  options.cluster = kCluster;
  options.inbox_bytes = 1u << 20;
  std::mutex busy;
  std::atomic<int> handled{0};
  auto b = ZmqMessageBus::Open(options, world.env());
  ASSERT_TRUE(b.ok());
  {
    const std::lock_guard hold(busy);
    (*b)->SetHandler(2, [&](Message) {
      const std::lock_guard lock(busy);
      ++handled;
    });
    a->SetPeer(2, {(*b)->listen_address(), {}});
    Message bulk = To(2, 0, "", Lane::kBulk);
    bulk.data = {Bytes(300'000, 'x')};
    EXPECT_TRUE(Eventually([&] {
      (void)a->Send(bulk).ok();
      return (*b)->GetStats().overload > 0;
    }));
    // What the inbox holds, and what the bus's threads and the scheduler's are at.
    EXPECT_LE((*b)->GetStats().received, 4u + 4u + 4u);
  }
  EXPECT_TRUE(Eventually([&] { return handled > 0; }));
  (*b)->SetHandler(2, {});
}

TEST(ZmqMessageBus, NoHandlerRunsAfterItWasTakenAway) {
  World world;
  Node a(&world, Listening(1));
  BusOptions options = Listening(2);
  options.cluster = kCluster;
  auto b = ZmqMessageBus::Open(options, world.env());
  ASSERT_TRUE(b.ok());
  a->SetPeer(2, {(*b)->listen_address(), {}});
  for (int round = 0; round < 20; ++round) {
    auto alive = std::make_shared<std::atomic<bool>>(true);
    auto count = std::make_shared<std::atomic<int>>(0);
    (*b)->SetHandler(2, [alive, count](Message) {
      EXPECT_TRUE(*alive);
      ++*count;
    });
    ASSERT_TRUE(Eventually([&] {
      (void)a->Send(To(2, 1)).ok();
      return *count > 0;
    }));
    (*b)->SetHandler(2, {});
    *alive = false;
  }
}

// ---- hostile input ---------------------------------------------------------

// A socket that says whatever it likes to a bus.
class Stranger {
 public:
  explicit Stranger(const std::string& address) {
    socket_.set(zmq::sockopt::linger, 0);
    socket_.set(zmq::sockopt::rcvtimeo, 20'000);
    socket_.connect("tcp://" + address);
  }
  void Say(const std::vector<Bytes>& parts) {
    for (size_t i = 0; i < parts.size(); ++i) {
      const auto flags = i + 1 < parts.size() ? zmq::send_flags::sndmore : zmq::send_flags::none;
      // Blocks only until the connection is there.
      ASSERT_TRUE(socket_.send(zmq::buffer(parts[i]), flags));
    }
  }
  std::vector<Bytes> Hear() {
    std::vector<Bytes> parts;
    zmq::message_t part;
    do {
      if (!socket_.recv(part)) {
        return parts;
      }
      parts.push_back(part.to_string());
    } while (part.more());
    return parts;
  }

 private:
  zmq::context_t context_;
  zmq::socket_t socket_{context_, zmq::socket_type::dealer};
};

FrameHeader Header() { return {.type = 7, .cluster = kCluster, .sender = 9, .request_id = 1}; }

TEST(ZmqMessageBus, HostileFramesAreCountedAndDropped) {
  World world;
  BusOptions options = Listening(1);
  options.max_message_bytes = 64u << 10;
  Node a(&world, options);
  Stranger stranger(a->listen_address());
  stranger.Say({"garbage"});
  stranger.Say({"", "", ""});
  stranger.Say({Bytes(kHeaderBytes, '\0'), "body"});
  const Bytes good = EncodeHeader(Header(), "body", {});
  stranger.Say({good.substr(0, 40), "body"});
  stranger.Say({good});
  EXPECT_TRUE(Eventually([&] { return a->GetStats().malformed == 5; }));
  stranger.Say({good, "b0dy"});
  EXPECT_TRUE(Eventually([&] { return a->GetStats().bad_checksum == 1; }));
  FrameHeader other = Header();
  other.cluster[0] = 'x';
  stranger.Say({EncodeHeader(other, "", {}), ""});
  EXPECT_TRUE(Eventually([&] { return a->GetStats().other_cluster == 1; }));
  // Each part small enough, all together too much; then endless parts.
  stranger.Say({good, Bytes(40'000, 'x'), Bytes(40'000, 'x')});
  stranger.Say(std::vector<Bytes>(2000, "x"));
  EXPECT_TRUE(Eventually([&] { return a->GetStats().oversized == 2; }));
  // It goes on working, for this very connection too.
  stranger.Say({good, "body"});
  EXPECT_TRUE(a.WaitFor(1));
  EXPECT_EQ(a.Count(), 1u);
  EXPECT_TRUE(Eventually([&] { return a->GetStats().received == 1; }));  // counted once delivered
}

TEST(ZmqMessageBus, AFrameAboveTheLimitCutsItsConnectionOnly) {
  World world;
  BusOptions options = Listening(1);
  options.max_message_bytes = 64u << 10;
  Node a(&world, options);
  Stranger stranger(a->listen_address());
  stranger.Say({Bytes(1u << 20, 'x')});
  Stranger other(a->listen_address());
  other.Say({EncodeHeader(Header(), "body", {}), "body"});
  EXPECT_TRUE(a.WaitFor(1));
  EXPECT_TRUE(Eventually([&] { return a->GetStats().received == 1; }));  // counted once delivered
}

TEST(ZmqMessageBus, AnotherVersionIsToldSo) {
  World world;
  Node a(&world, Listening(1));
  Stranger stranger(a->listen_address());
  FrameHeader header = Header();
  header.version = kProtocolVersion + 1;
  stranger.Say({EncodeHeader(header, "", {}) + "more of it", "", "and so on"});
  const auto answer = stranger.Hear();
  ASSERT_EQ(answer.size(), 1u);
  const auto decoded = DecodeHeader(Unpack(answer[0]).value(), kCluster);
  ASSERT_TRUE(decoded.ok());
  EXPECT_EQ(decoded->type, env::kVersionRefused);
  EXPECT_TRUE(Eventually([&] { return a->GetStats().other_version == 1; }));
  EXPECT_TRUE(a->NodesOfOtherVersions().empty()) << "a stranger is not recorded";
}

TEST(ZmqMessageBus, KnowsAPeersOtherVersionUntilItIsUpgraded) {
  World world;
  Node a(&world, Listening(1));
  zmq::context_t context;
  zmq::socket_t old(context, zmq::socket_type::router);
  old.set(zmq::sockopt::linger, 0);
  old.set(zmq::sockopt::rcvtimeo, 20'000);
  old.bind("tcp://127.0.0.1:0");
  a->SetPeer(2, {old.get(zmq::sockopt::last_endpoint).substr(sizeof("tcp://") - 1), {}});
  ASSERT_TRUE(a->Send(To(2, 1)).ok());
  zmq::message_t asker;
  ASSERT_TRUE(old.recv(asker).has_value());
  const auto answer = [&](uint16_t version) {
    const Bytes header =
        EncodeHeader({.version = version, .cluster = kCluster, .sender = 2}, "", {});
    old.send(zmq::buffer(asker.to_string_view()), zmq::send_flags::sndmore);
    old.send(zmq::message_t(Pack({header, ""})), zmq::send_flags::none);
  };
  answer(kProtocolVersion - 1);
  const std::map<env::NodeId, uint16_t> expected{{2, kProtocolVersion - 1}};
  EXPECT_TRUE(Eventually([&] { return a->NodesOfOtherVersions() == expected; }));
  EXPECT_EQ(a.Count(), 0u);
  answer(kProtocolVersion);
  EXPECT_TRUE(Eventually([&] { return a->NodesOfOtherVersions().empty(); }));
}

TEST(ZmqMessageBus, RefusesToSendWhatNobodyWouldTake) {
  World world;
  BusOptions options = Listening(1);
  options.max_message_bytes = 64u << 10;
  Node a(&world, options);
  a->SetPeer(2, {"127.0.0.1:1", {}});
  EXPECT_EQ(a->Send(To(2, 1, Bytes(70'000, 'x'))).code(), Code::kInvalidArgument);
  Message many = To(2, 1);
  many.data.resize(kMaxDataFrames);
  EXPECT_EQ(a->Send(many).code(), Code::kInvalidArgument);
  EXPECT_EQ(a->Send(To(3, 1)).code(), Code::kUnavailable);
}

// ---- who may come ----------------------------------------------------------

struct Keyed {
  std::shared_ptr<const KeyPair> keys = std::make_shared<const KeyPair>(NewKeyPair());
  BusOptions Options(env::NodeId self, const std::map<PublicKey, env::NodeId>& allowed) const {
    BusOptions options = Listening(self);
    options.keys = keys;
    options.allowed = allowed;
    return options;
  }
};

TEST(ZmqMessageBus, OnlyAllowedKeysMayCome) {
  World world;
  const Keyed one;
  const Keyed two;
  const Keyed three;
  const std::map<PublicKey, env::NodeId> allowed = {{one.keys->public_key, 1},
                                                    {two.keys->public_key, 2}};
  Node a(&world, one.Options(1, allowed));
  Node b(&world, two.Options(2, allowed));
  Node c(&world, three.Options(3, allowed));
  b->SetPeer(1, a.address(one.keys->public_key));
  ASSERT_TRUE(b->Send(To(1, 1)).ok());
  EXPECT_TRUE(a.WaitFor(1));
  c->SetPeer(1, a.address(one.keys->public_key));
  ASSERT_TRUE(c->Send(To(1, 2)).ok());
  EXPECT_TRUE(Eventually([&] { return a->GetStats().unauthorized > 0; }));
  // Without any keys.
  Stranger stranger(a->listen_address());
  stranger.Say({EncodeHeader(Header(), "body", {}), "body"});
  ASSERT_TRUE(b->Send(To(1, 3)).ok());
  EXPECT_TRUE(a.WaitFor(3));
  EXPECT_EQ(a.Count(), 2u);
  // And with the wrong idea of who listens.
  b->SetPeer(1, a.address(three.keys->public_key));
  ASSERT_TRUE(b->Send(To(1, 4)).ok());
  // Let in later.
  auto more = allowed;
  more[three.keys->public_key] = 3;
  a->SetAllowed(more);
  EXPECT_TRUE(Eventually([&] {
    (void)c->Send(To(1, 5)).ok();
    return a.Count() > 2;
  }));
  EXPECT_EQ(a.WaitFor(5)->from, 3u);
}

TEST(ZmqMessageBus, AKeyThatIsTakenBackIsHeardNoMore) {
  World world;
  const Keyed one;
  const Keyed two;
  const Keyed three;
  const std::map<PublicKey, env::NodeId> allowed = {{one.keys->public_key, 1},
                                                    {two.keys->public_key, kClientKey},
                                                    {three.keys->public_key, kClientKey}};
  Node a(&world, one.Options(1, allowed));
  const auto connect = [&](const Keyed& who) {
    BusOptions options = who.Options(ClientNumber(who.keys->public_key, 5), allowed);
    options.listen = "";
    auto client = std::make_unique<Node>(&world, options);
    (*client)->SetPeer(1, a.address(one.keys->public_key));
    return client;
  };
  const auto removed = connect(two);
  const auto other = connect(three);
  ASSERT_TRUE((*removed)->Send(To(1, 1)).ok());
  ASSERT_TRUE((*other)->Send(To(1, 2)).ok());
  ASSERT_TRUE(a.WaitFor(1) && a.WaitFor(2));
  auto fewer = allowed;
  fewer.erase(two.keys->public_key);
  a->SetAllowed(fewer);
  // Over the connection that it has.
  ASSERT_TRUE((*removed)->Send(To(1, 3)).ok());
  EXPECT_TRUE(Eventually([&] { return a->GetStats().unauthorized > 0; }));
  EXPECT_EQ(a->Send(To(ClientNumber(two.keys->public_key, 5), 4)).code(), Code::kUnavailable);
  EXPECT_TRUE(a->Send(To(ClientNumber(three.keys->public_key, 5), 4)).ok());
  ASSERT_TRUE((*other)->Send(To(1, 5)).ok());
  EXPECT_TRUE(a.WaitFor(5));
  EXPECT_EQ(a.Count(), 3u);
  // And let in again.
  a->SetAllowed(allowed);
  ASSERT_TRUE((*removed)->Send(To(1, 6)).ok());
  EXPECT_TRUE(a.WaitFor(6));
}

class GuestTest : public ::testing::Test {
 protected:
  void AdmitUntil(int64_t millis) { host_->AdmitGuests({{guest_keys_.keys->public_key, millis}}); }

  World world_;
  const Keyed host_keys_;
  const Keyed guest_keys_;
  Node host_{&world_, host_keys_.Options(1, {})};
  Node guest_{&world_,
              {.self = ClientNumber(guest_keys_.keys->public_key, 5), .keys = guest_keys_.keys}};
};

TEST_F(GuestTest, IsHeardUntilItsTimeIsOver) {
  AdmitUntil(INT64_MAX);
  guest_->SetPeer(1, host_.address(host_keys_.keys->public_key));
  ASSERT_TRUE(guest_->Send(To(1, 1)).ok());
  ASSERT_TRUE(host_.WaitFor(1));
  AdmitUntil(1);
  const uint64_t refused = host_->GetStats().unauthorized;
  ASSERT_TRUE(guest_->Send(To(1, 2)).ok());
  EXPECT_TRUE(Eventually([&] { return host_->GetStats().unauthorized > refused; }));
  EXPECT_EQ(host_.Count(), 1u);
}

TEST(Guests, AllowanceCoversAllConnectionsAndIsNotRenewed) {
  const PublicKey key{7};
  Switchboard switchboard({});
  switchboard.AdmitGuests({{key, 100}});
  size_t taken = 0;
  while (switchboard.ChargeGuest(UserIdOf(key, kClientKey), 1, 0)) {
    ++taken;
  }
  EXPECT_EQ(taken, kGuestAllowanceBytes / kGuestMessageBytes);
  switchboard.AdmitGuests({{key, 200}});
  EXPECT_EQ(switchboard.IsGuestAdmitted(key, 0), false);
  PublicKey similar = key;
  similar.back() = 1;
  EXPECT_EQ(switchboard.IsGuestAdmitted(similar, 0), std::nullopt);
}

TEST(ZmqMessageBus, OnlyARemovedKeyLosesItsConnectionOverALargeMessage) {
  World world;
  const Keyed one;
  const Keyed two;
  std::atomic<bool> is_closed = false;
  BusOptions options = one.Options(1, {{two.keys->public_key, 2}});
  options.warn = [&](const std::string& line) {
    is_closed = is_closed || line.find("sent too much") != std::string::npos;
  };
  Node a(&world, options);
  Node b(&world, two.Options(2, {}));
  b->SetPeer(1, a.address(one.keys->public_key));
  ASSERT_TRUE(b->Send(To(1, 1, Bytes(4u << 20, 'x'), Lane::kBulk)).ok());
  ASSERT_TRUE(a.WaitFor(1));
  EXPECT_FALSE(is_closed);
  a->SetAllowed({});
  ASSERT_TRUE(b->Send(To(1, 2, Bytes(1u << 20, 'x'), Lane::kBulk)).ok());
  EXPECT_TRUE(Eventually([&] { return is_closed.load(); }));
}

// Linux resets an idle connection at the first unanswered probe after TCP_USER_TIMEOUT.
TEST(ZmqMessageBus, IdleConnectionsOutliveThreeLostProbesAndNoMore) {
  World world;
  Node a(&world, Listening(1));
  Node b(&world, Listening(2));
  Node client(&world, {.self = ClientNumber(3)});
  uint64_t id = 0;
  for (Node* const dialler : {&b, &client}) {
    (*dialler)->SetPeer(1, a.address());
    for (const Lane lane : {Lane::kControl, Lane::kRequest, Lane::kBulk}) {
      ASSERT_TRUE((*dialler)->Send(To(1, ++id, "body", lane)).ok());
      ASSERT_TRUE(a.WaitFor(id));
    }
  }
  const auto option = [](int fd, int level, int name) {
    int value = 0;
    socklen_t size = sizeof(value);
    return getsockopt(fd, level, name, &value, &size) == 0 ? value : 0;
  };
  std::set<int> idle_seconds;
  for (int fd = 0; fd < 1024; ++fd) {
    const int timeout = option(fd, IPPROTO_TCP, TCP_USER_TIMEOUT);
    if (timeout != 0 && option(fd, SOL_SOCKET, SO_KEEPALIVE) != 0) {
      const int idle = option(fd, IPPROTO_TCP, TCP_KEEPIDLE);
      idle_seconds.insert(idle);
      EXPECT_EQ(timeout / 1000, idle + 4 * option(fd, IPPROTO_TCP, TCP_KEEPINTVL));
    }
  }
  EXPECT_EQ(idle_seconds, (std::set{2, 60, 900}));
}

class RefusedKeyTest : public ::testing::Test {
 protected:
  // Has a peer with the key `peer_` send as node `sender` until `counter` has counted several
  // refusals, and returns what the listener has logged. `revoke` removes the key after first use.
  std::vector<std::string> LogOf(const std::map<PublicKey, env::NodeId>& allowed,
                                 env::NodeId sender, uint64_t BusStats::*counter,
                                 bool revoke = false) {
    std::mutex mutex;
    std::vector<std::string> lines;
    BusOptions options = listener_.Options(1, allowed);
    options.warn = [&](const std::string& line) {
      const std::lock_guard lock(mutex);
      lines.push_back(line);
    };
    {
      Node listener(&world_, options);
      Node peer(&world_, peer_.Options(sender, {}));
      peer->SetPeer(1, listener.address(listener_.keys->public_key));
      if (revoke) {
        // A lane that connected after the removal would be refused with another message.
        for (const Lane lane : {Lane::kControl, Lane::kRequest, Lane::kBulk}) {
          const uint64_t id = 100 + static_cast<uint64_t>(lane);
          EXPECT_TRUE(peer->Send(To(1, id, "body", lane)).ok());
          EXPECT_TRUE(listener.WaitFor(id));
        }
        listener->SetAllowed({});
      }
      for (uint64_t id = 2; id < 5; ++id) {
        EXPECT_TRUE(peer->Send(To(1, id)).ok());
      }
      EXPECT_TRUE(Eventually([&] { return listener->GetStats().*counter >= 3; }));
    }
    return lines;
  }
  std::string AddressAndKey() const {
    return "from 127.0.0.1: key " + ToHex(AsBytes(peer_.keys->public_key));
  }

  World world_;
  const Keyed listener_;
  const Keyed peer_;
};

TEST_F(RefusedKeyTest, UnknownKeyIsLoggedOnce) {
  const auto lines = LogOf({}, 2, &BusStats::unauthorized);
  ASSERT_EQ(lines.size(), 1u);
  EXPECT_NE(lines[0].find(AddressAndKey() + " is not allowed"), std::string::npos) << lines[0];
}

TEST_F(RefusedKeyTest, RemovedKeyIsLoggedOnce) {
  const auto lines = LogOf({{peer_.keys->public_key, 2}}, 2, &BusStats::unauthorized, true);
  ASSERT_EQ(lines.size(), 1u);
  EXPECT_NE(lines[0].find(AddressAndKey() + " has been removed"), std::string::npos) << lines[0];
}

TEST_F(RefusedKeyTest, KeyOfAnotherNodeIsLoggedOnce) {
  const auto lines = LogOf({{peer_.keys->public_key, 2}}, 7, &BusStats::impostors);
  ASSERT_EQ(lines.size(), 1u);
  EXPECT_NE(lines[0].find(AddressAndKey() + " is not the key of node 7"), std::string::npos)
      << lines[0];
}

TEST(ZmqMessageBus, AKeySpeaksForItsOwnNodeOnly) {
  World world;
  const Keyed one;
  const Keyed two;
  const std::map<PublicKey, env::NodeId> allowed = {{one.keys->public_key, 1},
                                                    {two.keys->public_key, 2}};
  Node a(&world, one.Options(1, allowed));
  Node liar(&world, two.Options(7, allowed));
  liar->SetPeer(1, a.address(one.keys->public_key));
  ASSERT_TRUE(liar->Send(To(1, 1)).ok());
  EXPECT_TRUE(Eventually([&] { return a->GetStats().impostors > 0; }));
  EXPECT_EQ(a.Count(), 0u);
}

TEST(ZmqMessageBus, AClientsKeySpeaksForItsOwnNumbersOnly) {
  World world;
  const Keyed one;
  const Keyed two;
  const std::map<PublicKey, env::NodeId> allowed = {{one.keys->public_key, 1},
                                                    {two.keys->public_key, kClientKey}};
  Node a(&world, one.Options(1, allowed));
  const PublicKey& key = two.keys->public_key;
  for (const uint64_t random : {uint64_t{0}, ~uint64_t{0}}) {
    BusOptions options = two.Options(ClientNumber(key, random), allowed);
    options.listen = "";
    Node client(&world, options);
    client->SetPeer(1, a.address(one.keys->public_key));
    ASSERT_TRUE(client->Send(To(1, 1 + (random & 1))).ok());
    EXPECT_TRUE(a.WaitFor(1 + (random & 1)));
  }
  EXPECT_EQ(a->GetStats().impostors, 0u);
  // Neither for a node nor for the clients of other keys.
  for (const env::NodeId number : {env::NodeId{2}, ClientNumber(key, 0) ^ uint64_t{1} << 40}) {
    const uint64_t before = a->GetStats().impostors;
    BusOptions options = two.Options(number, allowed);
    options.listen = "";
    Node liar(&world, options);
    liar->SetPeer(1, a.address(one.keys->public_key));
    ASSERT_TRUE(liar->Send(To(1, 9)).ok());
    EXPECT_TRUE(Eventually([&] { return a->GetStats().impostors > before; }));
  }
}

TEST(ZmqMessageBus, ListensToTheWorldOnlyWithKeysOrWhenToldTo) {
  World world;
  BusOptions options{.self = 1, .cluster = kCluster, .listen = "0.0.0.0:0"};
  EXPECT_EQ(ZmqMessageBus::Open(options, world.env()).status().code(), Code::kInvalidArgument);
  options.insecure = true;
  EXPECT_TRUE(ZmqMessageBus::Open(options, world.env()).ok());
  options.insecure = false;
  options.keys = std::make_shared<const KeyPair>(NewKeyPair());
  EXPECT_TRUE(ZmqMessageBus::Open(options, world.env()).ok());
}

TEST(ZmqMessageBus, SaysWhyItCannotListen) {
  World world;
  Node a(&world, Listening(1));
  BusOptions options{.self = 2, .cluster = kCluster, .listen = a->listen_address()};
  EXPECT_EQ(ZmqMessageBus::Open(options, world.env()).status().code(), Code::kBusy);
  options.listen = "127.0.0.1";
  EXPECT_EQ(ZmqMessageBus::Open(options, world.env()).status().code(), Code::kInvalidArgument);
  options.may_be_away = true;  // which excuses only an address that the machine does not have
  EXPECT_EQ(ZmqMessageBus::Open(options, world.env()).status().code(), Code::kInvalidArgument);
  options.listen = "";
  options.self = 0;
  EXPECT_EQ(ZmqMessageBus::Open(options, world.env()).status().code(), Code::kInvalidArgument);
}

// ---- names, moves and NAT --------------------------------------------------

// A name server whose answers the test sets. Lookups of other names hang until the test ends.
class Names {
 public:
  ~Names() { Set("", {}); }
  void Set(const std::string& name, std::vector<std::string> addresses) {
    const std::lock_guard lock(state_->mutex);
    state_->addresses[name] = std::move(addresses);
    state_->changed.notify_all();
  }
  LookUpFunction LookUp() const {
    return [state = state_](const std::string& name) -> Result<std::vector<std::string>> {
      std::unique_lock lock(state->mutex);
      state->changed.wait(
          lock, [&] { return state->addresses.contains(name) || state->addresses.contains(""); });
      return state->addresses[name];
    };
  }

 private:
  struct State {
    std::mutex mutex;
    std::condition_variable changed;
    std::map<std::string, std::vector<std::string>> addresses;
  };
  const std::shared_ptr<State> state_ = std::make_shared<State>();
};

// Nothing listens there.
constexpr char kNowhere[] = "127.0.0.1:1";

// Sends until the message arrives.
bool Reaches(Node* from, Node* to, const Message& message) {
  const size_t before = to->Count();
  return Eventually([&] {
    (void)(*from)->Send(message).ok();
    std::this_thread::sleep_for(std::chrono::milliseconds(20));
    return to->Count() > before;
  });
}

TEST(ZmqMessageBus, SlowLookupDelaysNeitherOtherPeersNorClosing) {
  World world;
  Names names;
  Node b(&world, Listening(2));
  names.Set("quick:1", {b->listen_address()});
  Node a(&world, {.self = 1, .look_up = names.LookUp()});
  a->SetPeer(3, {"slow:1"});
  ASSERT_TRUE(a->Send(To(3, 1)).ok());
  a->SetPeer(2, {"quick:1"});
  ASSERT_TRUE(a->Send(To(2, 2)).ok());
  EXPECT_TRUE(b.WaitFor(2));
}

TEST(ZmqMessageBus, NameIsLookedUpAgainWhenItsAddressStopsAnswering) {
  World world;
  Names names;
  Node a(&world, {.self = 1, .look_up = names.LookUp()});
  {
    Node before(&world, Listening(2));
    names.Set("peer:1", {before->listen_address()});
    a->SetPeer(2, {"peer:1"});
    ASSERT_TRUE(Reaches(&a, &before, To(2, 1)));
  }
  Node after(&world, {.self = 2, .listen = "127.0.0.2:0"});
  names.Set("peer:1", {after->listen_address()});
  EXPECT_TRUE(Reaches(&a, &after, To(2, 2)));
}

TEST(ZmqMessageBus, AlternativeAddressIsTried) {
  World world;
  Node a(&world, Listening(1));
  Node b(&world, Listening(2));
  a->SetPeer(2, {.address = kNowhere, .alternatives = {b->listen_address()}});
  EXPECT_TRUE(Reaches(&a, &b, To(2, 1)));
}

TEST(ZmqMessageBus, NodeThatListensOnANameDoesNotDialItself) {
  World world;
  Names names;
  names.Set("home:0", {"127.0.0.1:0"});
  Node a(&world, {.self = 1, .listen = "home:0", .look_up = names.LookUp(), .insecure = true});
  Node b(&world, Listening(2));
  a->SetPeer(2, {.address = a->local_address(), .alternatives = {b->listen_address()}});
  EXPECT_TRUE(Reaches(&a, &b, To(2, 1)));
  EXPECT_EQ(a.Count(), 0U);
}

TEST(ZmqMessageBus, OwnNameIsBoundOnceItResolves) {
  World world;
  Names names;
  std::string address;
  {
    Node probe(&world, {.self = 2, .listen = "127.0.0.3:0"});
    address = probe->listen_address();
  }
  names.Set("home:1", {});
  BusOptions options{.self = 2, .listen = "home:1", .look_up = names.LookUp(), .insecure = true};
  EXPECT_EQ(ZmqMessageBus::Open(options, world.env()).status().code(), Code::kInvalidArgument);
  options.may_be_away = true;
  Node b(&world, options);
  Node a(&world, Listening(1));
  a->SetPeer(2, {b->local_address()});
  EXPECT_TRUE(Reaches(&a, &b, To(2, 1)));
  names.Set("home:1", {address});
  Node c(&world, Listening(3));
  c->SetPeer(2, {address});
  ASSERT_TRUE(Eventually([&] {
    (void)c->Send(To(2, 2)).ok();
    std::this_thread::sleep_for(std::chrono::milliseconds(20));
    return c->GetStats().sent > 0;
  }));
  EXPECT_TRUE(b.WaitFor(2));
}

TEST(ZmqMessageBus, DebiansOwnNameListensOnAllAddresses) {
  World world;
  Names names;
  names.Set("desktop:0", {"127.0.1.1:0"});
  const Keyed keyed;
  BusOptions options = keyed.Options(2, {{keyed.keys->public_key, 1}});
  options.listen = "desktop:0";
  options.look_up = names.LookUp();
  Node b(&world, options);
  Node a(&world, keyed.Options(1, {}));
  a->SetPeer(2, {"127.0.0.9:" + PortOf(b->local_address()), keyed.keys->public_key});
  EXPECT_TRUE(Reaches(&a, &b, To(2, 1)));
}

// Nodes 2 and 3 can connect to node 1, and nobody can connect to them.
class BehindNat : public ::testing::Test {
 protected:
  BehindNat() {
    for (env::NodeId id = 1; id <= 3; ++id) {
      allowed_[keys_[id].keys->public_key] = id;
    }
    for (env::NodeId id = 1; id <= 3; ++id) {
      nodes_.try_emplace(id, &world_, keys_[id].Options(id, allowed_));
    }
    for (auto& [id, node] : nodes_) {
      for (auto& [peer, other] : nodes_) {
        if (peer != id) {
          node->SetPeer(
              peer, {peer == 1 ? other->listen_address() : kNowhere, keys_[peer].keys->public_key});
        }
      }
    }
    EXPECT_TRUE(Reaches(&node(2), &node(1), To(1, 0)));
    EXPECT_TRUE(node(3)->Send(To(1, 3)).ok());
    EXPECT_TRUE(node(1).WaitFor(3));
  }
  Node& node(env::NodeId id) { return nodes_.at(id); }

  World world_;
  std::map<env::NodeId, Keyed> keys_;
  std::map<PublicKey, env::NodeId> allowed_;
  std::map<env::NodeId, Node> nodes_;
};

TEST_F(BehindNat, NodeIsReachedOverItsOwnConnections) {
  for (int lane = 0; lane < env::kLaneCount; ++lane) {
    const auto id = 10 + static_cast<uint64_t>(lane);
    ASSERT_TRUE(node(1)->Send(To(2, id, "body", static_cast<Lane>(lane))).ok());
    EXPECT_TRUE(node(2).WaitFor(id));
  }
}

TEST_F(BehindNat, TwoNodesTalkThroughTheThird) {
  Message message = To(3, 7, "hello", Lane::kBulk);
  message.data = {Bytes(200'000, 'x'), "end"};
  ASSERT_TRUE(Reaches(&node(2), &node(3), message));
  const auto got = node(3).WaitFor(7);
  EXPECT_EQ(std::tie(got->from, got->header, got->data, got->lane, got->type),
            std::tuple(2, "hello", message.data, Lane::kBulk, 7));
  EXPECT_TRUE(Reaches(&node(3), &node(2), To(2, 8)));
}

TEST_F(BehindNat, NodeThatIsNotKnownYetIsAnsweredThroughTheRelay) {
  node(3)->RemovePeer(2);
  ASSERT_TRUE(Reaches(&node(2), &node(3), To(3, 7)));
  ASSERT_TRUE(node(3)->Send(To(2, 8)).ok());
  EXPECT_TRUE(node(2).WaitFor(8));
}

TEST_F(BehindNat, RemovedKeyIsNotHeardThroughTheRelay) {
  allowed_.erase(keys_[2].keys->public_key);
  node(3)->SetAllowed(allowed_);
  EXPECT_TRUE(Eventually([&] {
    (void)node(2)->Send(To(3, 7)).ok();
    std::this_thread::sleep_for(std::chrono::milliseconds(20));
    return node(3)->GetStats().impostors > 0;
  }));
  EXPECT_EQ(node(3).Count(), 0);
}

TEST_F(BehindNat, NothingThatAReadOnlyNodeForwardsIsHeard) {
  node(3)->MarkReadOnly(1);
  EXPECT_TRUE(Eventually([&] {
    (void)node(2)->Send(To(3, 7)).ok();
    std::this_thread::sleep_for(std::chrono::milliseconds(20));
    return node(3)->GetStats().impostors > 0;
  }));
  EXPECT_EQ(node(3).Count(), 0);
  EXPECT_TRUE(Reaches(&node(1), &node(3), To(3, 8)));
}

// A client can connect to node 1 alone.
class ThroughProxy : public ::testing::Test {
 protected:
  ThroughProxy() {
    proxy_->SetPeer(2, far_.address(two_.keys->public_key));
    client_->SetPeer(1, proxy_.address(one_.keys->public_key));
    client_->SetPeer(2, {kNowhere, two_.keys->public_key});
  }
  BusOptions ClientOptions() const {
    BusOptions options = user_.Options(number_, {});
    options.listen = "";
    return options;
  }

  World world_;
  const Keyed one_;
  const Keyed two_;
  const Keyed user_;
  std::map<PublicKey, env::NodeId> allowed_{
      {one_.keys->public_key, 1}, {two_.keys->public_key, 2}, {user_.keys->public_key, kClientKey}};
  const env::NodeId number_ = ClientNumber(user_.keys->public_key, 5);
  Node proxy_{&world_, one_.Options(1, allowed_)};
  Node far_{&world_, two_.Options(2, allowed_)};
  Node client_{&world_, ClientOptions()};
};

TEST_F(ThroughProxy, ClientIsHeardUnderItsOwnNumberAndAnswered) {
  far_->SetPeer(1, proxy_.address(one_.keys->public_key));
  ASSERT_TRUE(Reaches(&client_, &far_, To(2, 7)));
  EXPECT_EQ(far_.WaitFor(7)->from, number_);
  ASSERT_TRUE(far_->Send(To(number_, 8)).ok());
  const auto answer = client_.WaitFor(8);
  ASSERT_TRUE(answer);
  EXPECT_EQ(answer->from, 2U);
}

TEST_F(ThroughProxy, RemovedKeyIsNotHeard) {
  allowed_.erase(user_.keys->public_key);
  far_->SetAllowed(allowed_);
  EXPECT_TRUE(Eventually([&] {
    (void)client_->Send(To(2, 7)).ok();
    std::this_thread::sleep_for(std::chrono::milliseconds(20));
    return far_->GetStats().impostors > 0;
  }));
  EXPECT_EQ(far_.Count(), 0);
}

TEST(PlanOffers, ConnectsOnlyPairsWithANodeThatAcceptsNoConnections) {
  using Offers = std::map<env::NodeId, std::vector<env::NodeId>>;
  EXPECT_EQ(PlanOffers({{2, false}, {3, false}}), Offers());
  EXPECT_EQ(PlanOffers({{2, true}, {3, true}}), (Offers{{2, {3}}, {3, {2}}}));
  EXPECT_EQ(PlanOffers({{2, true}, {3, false}, {4, false}}),
            (Offers{{2, {3, 4}}, {3, {2}}, {4, {2}}}));
}

// ---- failures that cppzmq reports by throwing ------------------------------

TEST(ZmqMessageBus, ReplyToDisconnectedClientIsCountedAsUndeliverable) {
  World world;
  Node server(&world, Listening(1));
  {
    Node client(&world, {.self = 50});
    client->SetPeer(1, server.address());
    ASSERT_TRUE(client->Send(To(1, 1)).ok());
    ASSERT_TRUE(server.WaitFor(1));
  }
  EXPECT_TRUE(Eventually([&] {
    (void)server->Send(To(50, 2)).ok();
    return server->GetStats().undeliverable > 0;
  }));
}

TEST(ZmqMessageBus, MessagesToMalformedAddressWaitForAValidOne) {
  World world;
  Node a(&world, Listening(1));
  Node b(&world, Listening(2));
  a->SetPeer(2, {"127.0.0.1", {}});  // no port
  ASSERT_TRUE(a->Send(To(2, 1)).ok());
  EXPECT_EQ(a->GetStats().sent, 0u);
  a->SetPeer(2, b.address());
  EXPECT_TRUE(b.WaitFor(1));
}

// UBSan, which is built together with ASan, needs a descriptor to check a virtual call.
#ifndef __SANITIZE_ADDRESS__
TEST(ZmqMessageBus, PeerIsReachedOnceDescriptorsAreFreeAgain) {
  World world;
  Node a(&world, Listening(1));
  Node b(&world, Listening(2));
  rlimit limit{};
  ASSERT_EQ(getrlimit(RLIMIT_NOFILE, &limit), 0);
  // Not 0: poll() refuses more descriptors than the limit, and libzmq polls one.
  const rlimit exhausted{.rlim_cur = 1, .rlim_max = limit.rlim_max};
  ASSERT_EQ(setrlimit(RLIMIT_NOFILE, &exhausted), 0);
  a->SetPeer(2, b.address());
  const Status opened = ZmqMessageBus::Open(Listening(3), world.env()).status();
  ASSERT_EQ(setrlimit(RLIMIT_NOFILE, &limit), 0);
  EXPECT_EQ(opened.code(), Code::kIoError);

  ASSERT_TRUE(a->Send(To(2, 1)).ok());
  EXPECT_TRUE(b.WaitFor(1));
}
#endif

}  // namespace
}  // namespace kvfs::transport
