// Pusher: brings the questions and transactions of a primary to all homes of a partition. A
// transaction is sent to each home again and again until a majority has applied it, or one
// home has promised a higher epoch; a home that missed earlier ones is told to take the pk over.
//
// Owned by the primary; what it is built from is borrowed. Thread-safe.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <vector>

#include "kvcore/env/task_set.h"
#include "kvcore/model/peers.h"
#include "kvcore/replication/quorum/round.h"
#include "kvcore/replication/quorum/site_relay.h"

namespace kvfs::replication {

struct PusherOptions {
  int64_t call_timeout_micros = 300'000;  // of one question to one home
  int64_t install_timeout_micros =
      1'000'000;                  // a home that needs longer goes on, and is asked again
  int64_t retry_micros = 50'000;  // between two attempts at one home
};

// Under which epoch a primary asks.
struct Reign {
  uint32_t partition = 0;
  Epoch epoch;
};

class Pusher {
 public:
  using Entry = std::shared_ptr<const pb::ApplyRequest>;
  // A home has promised a higher epoch; told whenever that is learnt, also when a majority has
  // answered already: such a home takes nothing more under the old one.
  using Denied = std::function<void(const Reign& reign, const Epoch& promised)>;
  // A majority has a transaction of the pk, and this home did not take it in time.
  using Missed = std::function<void(env::NodeId home, const Bytes& pk)>;
  // Whether it is known by now that no majority of the partition's homes answers. A push ends
  // then: who waits for it can be told, and whoever settles the pk next takes it up.
  using Hopeless = std::function<bool(uint32_t partition)>;
  // A home has taken a transaction; whether it has only its reserve left.
  using Taken = std::function<void(env::NodeId home, bool is_full)>;

  Pusher(const PusherOptions& options, env::NodeId self, Peers* peers, env::Scheduler* scheduler,
         Denied denied, Missed missed = {}, Hopeless hopeless = {}, Taken taken = {});

  // One question, once to each home. Every answer that is no HomeReply is a failure.
  Task<Quorum::Verdict> Ask(std::vector<env::NodeId> homes, Reign reign, Method method, Bytes body,
                            std::shared_ptr<Round> round);
  // The transaction, which this node has applied already; one message to each group of homes.
  // kOpen: given up, while closing or as hopeless.
  Task<Quorum::Verdict> Push(std::vector<std::vector<env::NodeId>> groups, Reign reign, Entry entry,
                             std::shared_ptr<Round> round);
  // Gives the pk, which is in the decided state `state` here, to those of the homes that are
  // behind. Each once; one that does not answer stays as it is. Ends when `are_homes` says that
  // they are those of the partition no more.
  Task<pb::RepairReply::Outcome> Repair(std::vector<env::NodeId> homes, Reign reign, Bytes pk,
                                        PkState state, std::function<bool()> are_homes);
  // Gives up every push; returns when nothing runs.
  Task<void> Close();

 private:
  Task<void> AskOne(env::NodeId home, Reign reign, Method method, std::shared_ptr<const Bytes> body,
                    std::shared_ptr<Round> round);
  // `body` is `entry`, encoded once for all replicas.
  Task<void> PushTo(env::NodeId home, Reign reign, Entry entry, std::shared_ptr<const Bytes> body,
                    std::shared_ptr<Round> round);
  Task<void> PushToSite(std::vector<env::NodeId> homes, Reign reign, Entry entry,
                        std::shared_ptr<const Bytes> body, std::shared_ptr<Round> round);
  // A large one, as of a merge, takes its time.
  int64_t ApplyMicros(const pb::ApplyRequest& entry, const Bytes& body) const;
  void Answer(env::NodeId home, const Reign& reign, const pb::HomeReply& reply, Round* round);
  Task<Result<pb::HomeReply>> Call(env::NodeId home, Method method, Bytes body, int64_t timeout);
  Task<Result<pb::HomeReply>> Install(env::NodeId home, const Reign& reign, const Bytes& pk,
                                      const PkState& state, bool sync);

  const PusherOptions options_;
  const env::NodeId self_;
  Peers* const peers_;
  env::Scheduler* const scheduler_;
  SiteRelay relay_;
  const Denied denied_;
  const Missed missed_;
  const Hopeless hopeless_;
  const Taken taken_;
  std::mutex mutex_;  // guards the three below
  bool closing_ = false;
  uint64_t last_push_ = 0;
  std::map<uint64_t, std::shared_ptr<Round>> rounds_;  // of pushes, in the order they began
  env::TaskSet tasks_;
};

}  // namespace kvfs::replication
