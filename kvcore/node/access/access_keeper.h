// AccessKeeper: a node's part in the list of keys that are let into its cluster. It keeps the
// shared part (access_list.h) on its disk, tells all others of a change at once, and compares with
// one of them now and then, so that who was away learns of it too.
//
// The roster travels faster: each message carries it until its receiver has it. So no node gets
// data from one that has heard of a removal or a new member without having heard of it first.
//
// Owned by the node; what it is built from is borrowed. Thread-safe.
#pragma once

#include <atomic>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <set>
#include <string>
#include <vector>

#include "kvcore/base/log_limiter.h"
#include "kvcore/base/status.h"
#include "kvcore/env/async_mutex.h"
#include "kvcore/env/background_job.h"
#include "kvcore/env/env.h"
#include "kvcore/model/local_store.h"
#include "kvcore/model/peers.h"
#include "kvcore/node/access/access_list.h"
#include "kvcore/node/rpc/rpc.h"

namespace kvfs::node {

struct AccessOptions {
  // Whether there are keys at all; without them everybody may do everything.
  bool is_on = false;
  std::vector<Grant> own;  // from this node's file
  uint64_t machine = 0;    // see Grant::machine
  // The upper half of the numbers that the client with this key has.
  std::function<env::NodeId(const AccessKey&)> client_number{};
  // Told who is let in: at the start, and when that has changed. Must not wait. May be empty.
  std::function<void(const std::vector<Grant>&)> changed{};
  // The same for the keys of removed machines.
  std::function<void(const std::vector<AccessKey>&)> leaving_changed{};
  // Receives a log line when a key's role forbids a request, at a limited rate. May be empty.
  std::function<void(const std::string&)> warn{};
  int64_t compare_micros = 5'000'000;  // with one other node
};

// Returns the shared part of the list, as a node has stored it.
Result<std::vector<Grant>> LoadGrants(replication::LocalStore* store);

class AccessKeeper final : public Rpc::Inspector {
 public:
  struct Parts {
    env::NodeId self = 0;
    replication::LocalStore* store = nullptr;
    replication::Peers* peers = nullptr;
    env::Clock* clock = nullptr;
    env::Scheduler* scheduler = nullptr;
    std::function<std::vector<env::NodeId>()> others{};  // nodes that may be there
    // Told of each change after the start, before it counts for any message. May be empty.
    std::function<void(journal::Roster)> roster_changed{};
    env::JobBoard* jobs = nullptr;  // may be null
  };
  // kCorruption: the note in the store.
  static Result<std::unique_ptr<AccessKeeper>> Open(AccessOptions options, Parts parts);

  void Start() { job_.Start(); }
  Task<void> Close() { return job_.Stop(); }

  std::vector<Grant> Allowed() const;  // without guests
  // These three are as in AccessList.
  std::vector<Grant> Leaving() const;
  std::vector<Grant> Suspended() const;
  journal::Roster roster() const;
  // As in the roster, but true already before the bus lets the node's key in.
  bool IsReadOnly(env::NodeId node) const;
  AccessList list() const;
  // Has an entry for each node with a key; the name may be empty.
  std::map<env::NodeId, std::string> NodeNames() const;
  // Durable here, in force, and told to the others when it is done: those that did not answer, who
  // learn of it when they do. kReadOnly: this node is a read-only member.
  Task<Result<std::vector<env::NodeId>>> Add(Grant grant);
  Task<Result<std::vector<env::NodeId>>> Remove(AccessKey key, bool is_leaving = false);
  // Durable here and in force when it is done. The next messages tell the others.
  Task<Status> SetStorage(env::NodeId node, journal::Storage storage);
  // The same for AccessOptions::machine. Add() does it too, for a node that has been alone.
  Task<Status> RecordMachine();

  // Puts these guests in force in place of the earlier ones. They are neither stored nor shared.
  Task<void> SetGuests(std::vector<Grant> guests);

  // What another node says of its list.
  Task<Result<Bytes>> Handle(env::NodeId from, Bytes body);

  Status CheckCall(env::NodeId to, replication::Method method, ByteView body) const override;
  void Restrict(env::NodeId from, pb::RpcHeader* header) const override;
  void OnSend(env::NodeId to, pb::RpcHeader* header) override;
  bool OnReceive(env::NodeId from, const pb::RpcHeader& header) override;

  // Whether `from` may have this carried out, and what it may be about. kInvalidArgument;
  // kReadOnly: it may only read.
  Result<replication::Realm> Check(env::NodeId from, replication::Method method,
                                   ByteView body = {}) const;
  // Returns when a node first got its key, in milliseconds since 1970. Returns 0 for a client, and
  // for a key from a file or from before 0.6.
  int64_t JoinedAt(env::NodeId node) const;

 private:
  using Clients = std::map<env::NodeId, Grant>;
  struct RosterKeys {
    uint64_t digest = 0;  // 0: there are none
    Bytes encoded;
    journal::Roster roster;
  };

  AccessKeeper(AccessOptions options, Parts parts);
  Task<Result<std::vector<env::NodeId>>> Change(const std::function<Status(AccessList*)>& change);
  Task<Status> ChangeHere(const std::function<Status(AccessList*)>& change);
  // Decodes the keys that `from` has sent, and leaves out what it has no right to say.
  Result<ToldGrants> DecodeFrom(env::NodeId from, ByteView bytes) const;
  // Stores what is new, and returns whether there was any. Nothing that is stored later outlasts it
  // in a power loss, because the store has one log.
  enum class Effect : uint8_t { kStored, kInForce };
  Result<bool> Merge(const std::vector<Grant>& told, Effect effect);
  // Makes what is new durable, then has it in force.
  Task<Status> Take(std::vector<Grant> told);
  void Publish(const AccessList& list);
  Task<Status> Exchange(env::NodeId with);
  env::BackgroundJob::Spec JobSpec();
  Task<env::PassResult> Compare();
  // Logs that a request made with this key is refused, and returns `refusal`.
  Status Refuse(const Grant& grant, Status refusal) const;

  const AccessOptions options_;
  const Parts parts_;
  mutable LogLimiter refusals_;
  std::atomic<bool> has_unsynced_{false};  // changes that came with a message
  env::AsyncMutex changing_;  // one change at a time, until it is durable
  std::mutex publishing_;     // held from reading the list until its successor is in force
  mutable std::mutex mutex_;  // guards the five below
  AccessList list_;
  std::set<env::NodeId> read_only_;
  std::shared_ptr<const Clients> clients_;
  RosterKeys roster_;
  // By node: its incarnation, and the digest of the roster that this has reported.
  std::map<env::NodeId, std::pair<uint64_t, uint64_t>> reported_;
  size_t next_ = 0;  // whom to compare with
  env::BackgroundJob job_{parts_.scheduler, parts_.jobs, JobSpec()};
};

}  // namespace kvfs::node
