// Rpc: requests and replies between nodes, on a message bus that may lose, repeat and
// reorder. A request is carried out at most once: it names the life of the node it is meant
// for, and numbers that come again are dropped. Nothing is sent a second time by itself.
//
// Owned by the node. Thread-safe; the handler is called as a foreground task, for calls to
// the node itself inline.
#pragma once

#include <atomic>
#include <functional>
#include <map>
#include <mutex>
#include <optional>
#include <set>
#include <vector>

#include "kvcore/env/completion.h"
#include "kvcore/env/env.h"
#include "kvcore/env/task_set.h"
#include "kvcore/model/peers.h"
#include "kvcore/node/rpc/once.h"
#include "kvcore/node/rpc/round_trips.h"
#include "kvcore/proto/rpc.pb.h"
#include "kvcore/ring/ring_view.h"

namespace kvfs::node {

class Rpc final : public replication::Peers {
 public:
  using Method = replication::Method;
  using Handler = std::function<Task<Result<Bytes>>(env::NodeId from, Method method, Bytes body)>;
  // Of what is told one way. Must not wait.
  using Notices = std::function<void(env::NodeId from, Method method, Bytes body)>;

  // `life` is greater than every earlier one of this node, and durably so; at least 1. Where that
  // cannot be, as the store is new and the clock behind, a peer says so, and a greater one is
  // taken.
  Rpc(env::Env env, env::NodeId self, uint64_t life);
  ~Rpc() override;

  // By which layouts this node chooses whom it asks; set when they count for that already. From now
  // on requests and replies say so. Requests that were chosen by others are refused:
  // kInvalidArgument where the cluster's members were told differently, kBusy where one of the two
  // has not heard of a change yet. An answer by others than the request was sent by is
  // kOutcomeUnknown: it must not be counted.
  void SetLayout(const ring::LayoutStage& layout);
  // Told who goes by newer layouts, whenever a message says so. Must not wait. Before Start.
  using Newer = std::function<void(env::NodeId from)>;
  void OnNewerLayout(Newer newer) { newer_ = std::move(newer); }
  // Sees the headers of all requests and replies. Must neither wait nor call back.
  class Inspector {
   public:
    virtual ~Inspector() = default;
    virtual void OnSend(env::NodeId to, pb::RpcHeader* header) = 0;
    // Returns why a call to another node must not be made, if so.
    virtual Status CheckCall(env::NodeId /*to*/, Method /*method*/, ByteView /*body*/) const {
      return Status::Ok();
    }
    // Clears the fields that the sender has no right to set, before anything reads them.
    virtual void Restrict(env::NodeId /*from*/, pb::RpcHeader* /*header*/) const {}
    // Returns false to have the message dropped.
    virtual bool OnReceive(env::NodeId from, const pb::RpcHeader& header) = 0;
  };
  // Before Start and the first call. The inspector outlives this object's Close().
  void AddInspector(Inspector* inspector) { inspectors_.push_back(inspector); }
  // Whether anybody has been heard who goes by the layouts of this node.
  bool HasMetSame();
  // Requests are taken from now on; what is told one way is dropped where there is no `notices`.
  void Start(Handler handler, Notices notices = {});
  // Tells a node something, which may be lost, come twice or late. kUnavailable: it was not sent.
  Status Tell(env::NodeId to, Method method, Bytes body);
  Task<Result<Bytes>> Call(env::NodeId to, Method method, Bytes body,
                           int64_t timeout_micros) override;
  void GiveUp(env::NodeId to) override;
  int64_t RoundTripTo(env::NodeId node) override;
  int64_t LongestRoundTrip();
  bool derives_tree() const override { return derives_tree_; }
  // From then on each message says so.
  void NoteDerivedTree() { derives_tree_ = true; }
  // No request is taken any more, no call waits any longer. Returns when no handler runs and every
  // call has returned; so a handler must not wait for it.
  Task<void> Close();

 private:
  struct Pending {
    env::NodeId to = 0;
    Method method{};
    Bytes body;  // kept while the peer's life is not sure
    env::Completion<Result<Bytes>> done;
    env::Scheduler::TimerId timer = 0;
    uint64_t life = 0;  // of the peer that it was sent for; 0: that nobody has
    int64_t deadline_micros = 0;
    uint64_t layout = 0;   // the version it was sent by; 0: none
    uint64_t request = 0;  // that it is for (env::RequestScope)
    bool can_resend = true;  // false: `body` has gone to the bus
    bool is_compressed = false;
  };

  // What a call is for: the request that the caller works for. What nobody asked for, like repair,
  // gets a number of its own.
  uint64_t RequestOfCaller();
  // Sends what is pending under this number.
  Status Send(uint64_t number, Pending* pending);
  void Receive(env::Message message);
  void ReceiveReply(env::NodeId from, const pb::RpcHeader& header, Bytes body);
  Task<void> Serve(env::NodeId from, pb::RpcHeader header, Bytes body);
  void Reply(env::NodeId to, const pb::RpcHeader& request, pb::RpcHeader reply, Bytes body);
  // Whether a request may be carried out here. REQUIRES: mutex_ held.
  Status CheckLayout(env::NodeId from, const pb::RpcHeader& header) const;
  // Adds what all requests and replies say, and the fields of the inspectors.
  void Stamp(env::NodeId to, pb::RpcHeader* header) const;
  // The own layouts, as a message says them. REQUIRES: mutex_ held.
  void SayLayout(pb::RpcHeader* header) const;
  // Whether the sender goes by newer ones than this node. REQUIRES: mutex_ held.
  bool IsNewer(const pb::RpcHeader& header) const;
  // A call is over. REQUIRES: mutex_ held.
  void Leave();
  Task<Result<Bytes>> CallHandler(Method method, Bytes body);
  Task<void> CallSelf(Task<Result<Bytes>> task, env::Completion<Result<Bytes>> done);
  env::Scheduler::TimerId StartTimer(env::NodeId to, env::Completion<Result<Bytes>> done,
                                     int64_t micros);

  const env::Env env_;
  const env::NodeId self_;
  std::atomic<uint64_t> life_;
  std::atomic<bool> derives_tree_{false};
  std::vector<Inspector*> inspectors_;  // set before anything is received
  const uint64_t numbers_;          // env::RequestNumber's source
  std::atomic<uint32_t> begun_{0};  // calls that were for no request
  Handler handler_;                 // set once, before anything is received
  Newer newer_;                     // the same
  Notices notices_;                 // the same
  std::mutex mutex_;                // guards the rest
  bool closing_ = false;
  ring::LayoutStage layout_;           // hash 0: none
  bool has_met_same_ = false;          // somebody by that, or by one that was before it
  uint64_t calls_ = 0;                 // under way
  env::Completion<bool> calls_ended_;  // none is, and none will be
  uint64_t last_number_ = 0;
  std::map<uint64_t, Pending> pending_;
  std::map<env::NodeId, uint64_t> lives_;  // of peers, the latest known
  RoundTrips round_trips_;
  Once once_;
  env::TaskSet tasks_;
};

}  // namespace kvfs::node
