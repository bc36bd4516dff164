// Progress: how far this node and each peer are with the journal, and which peers are reachable.
// Nodes exchange their tables as deltas, so an actor that has stopped writing costs no traffic.
//
// Borrows its constructor arguments. Thread-safe.
#pragma once

#include <array>
#include <atomic>
#include <functional>
#include <map>
#include <mutex>
#include <optional>
#include <set>
#include <vector>

#include "kvcore/journal/log/frontier.h"
#include "kvcore/journal/state/link_table.h"
#include "kvcore/journal/state/members.h"
#include "kvcore/proto/journal.pb.h"

namespace kvfs::journal {

// The stages that a record goes through on a node.
enum class Stage : uint8_t {
  kDurable,  // on this node's disk; only such records are sent
  kMerged,   // on the disks of a majority; the same for the whole cluster
  kFloor,    // settled (see Settlement), and no longer sent
};

// By member: the records that it is known to have, as Settlement counts them.
using Acknowledgements = std::map<env::NodeId, Frontier>;

// What a member has last written to a vault. It has no session, since the member may be off.
struct StoredReport {
  int64_t millis = 0;  // by the member's clock
  Frontier durable;
  Frontier floor;
  Acknowledgements passed_on;
  bool lacks_content = false;
};

class Progress {
 public:
  // `on_change` is called after every change; it must not wait. `lacks_content` tells what
  // pb::ProgressReport says by that name.
  Progress(env::NodeId self, uint64_t session, const Members* members,
           std::function<void()> on_change, std::function<bool()> lacks_content, env::Clock* clock)
      : self_(self),
        session_(session),
        members_(members),
        on_change_(std::move(on_change)),
        check_content_(std::move(lacks_content)),
        clock_(clock),
        contact_micros_(clock->MonotonicMicros()) {}

  env::NodeId self() const { return self_; }

  // ---- This node ----

  // See pb::ProgressReport. Call it before the first exchange.
  void set_store_id(uint64_t id) { store_id_ = id; }
  Frontier Own(Stage stage) const;
  void Advance(Stage stage, const Frontier& frontier, uint64_t order = 0);
  // Follows the fetching of content.
  void CheckContent();
  // Notes that a program waits for peers to have this node's records, and is likely to do so again.
  void NoteUrgency() { urgent_until_ = clock_->MonotonicMicros() + 1'000'000; }
  bool is_urgent() const { return clock_->MonotonicMicros() < urgent_until_; }

  // ---- Exchange ----

  pb::ProgressReport ReportFor(env::NodeId peer);
  // Returns false if the report is a delta to a table that this node does not have. Of a read-only
  // member it takes only what that says it has.
  bool Take(env::NodeId peer, const pb::ProgressReport& told);
  bool HasNewsFor(env::NodeId peer) const;
  // Counts a request of the peer. Both return how many it has sent.
  uint64_t CountRequest(env::NodeId peer);
  uint64_t RequestsOf(env::NodeId peer) const;
  // Seeds OfPeer(peer, kDurable) with what an earlier process knew, until the peer reports.
  void Remember(env::NodeId peer, Frontier durable);
  // Has the peers told what the unreachable members have acknowledged.
  void PassOn(Acknowledgements acknowledged);
  Acknowledgements acknowledged() const;
  // Keeps the report, unless it has a later one.
  void TakeStored(env::NodeId peer, StoredReport report);
  // Notes that records leave for a vault, which ends AloneSince() as a peer's report does.
  void NoteContact();

  // ---- Peers ----

  // Returns what the peer has passed on. Read its durable records afterwards.
  Acknowledgements PassedOnBy(env::NodeId peer) const;
  Frontier OfPeer(env::NodeId peer, Stage stage) const;
  std::optional<StoredReport> StoredBy(env::NodeId peer) const;
  bool LacksContent(env::NodeId peer) const;
  void SetReachable(env::NodeId peer, bool is_reachable);
  // A peer is stalled while it answers but its records do not arrive.
  void SetStalled(env::NodeId peer, bool is_stalled);
  bool IsStalled(env::NodeId peer) const;
  // A node is full while it has no room for the records of others. Nothing waits for it then.
  void SetFull(env::NodeId node, bool is_full);
  bool IsFull(env::NodeId node) const;
  bool IsAnyFull() const;  // of the reachable members
  // Whether a majority is reachable and has room for this node's records.
  bool MajorityReceives() const;
  void SetMayForward(env::NodeId peer, bool may_forward);
  // Whether the peer is reachable, sends its records, and offers to pass on those of others.
  bool MayForward(env::NodeId peer) const;
  // Notes from which node the peer's own records are to be fetched; 0 means the peer.
  void SetForwarder(env::NodeId peer, env::NodeId forwarder);
  // Whether the peer answers.
  bool IsConnected(env::NodeId peer) const;
  // The same, but two thin members reach each other only through a full one. This node counts as
  // reachable.
  bool IsReachable(env::NodeId node) const;
  // Whether this node or a connected peer reaches the node.
  bool IsHeardOf(env::NodeId node) const;
  // Returns 0 until the peer has reported it.
  uint64_t StoreIdOf(env::NodeId peer) const;
  std::vector<env::NodeId> ReachableMembers() const;
  bool ReachesMajority() const;
  bool ReachesAll() const;
  // The monotonic time since which no node that may write has been reachable or has reported, if
  // that is so.
  std::optional<int64_t> AloneSince() const;
  // As in LinkTable.
  std::vector<env::NodeId> HubsFirst(std::vector<env::NodeId> members) const;
  // The wall time of the peer's last report to this process, or 0.
  int64_t LastReportOf(env::NodeId peer) const;
  // Returns the actor under which a peer writes now, or 0 if it has not reported yet.
  uint64_t ActorOf(env::NodeId peer) const;
  // Returns the actors of the peers other than `except` whose records do not come from that one.
  std::vector<uint64_t> LiveActors(env::NodeId except) const;
  // Changes whenever a peer that may write becomes reachable or unreachable. Never 0.
  uint64_t connectivity() const;

  // Whether a reachable node has the records on its disk.
  bool Holds(env::NodeId node, const Frontier& records) const;
  bool MajorityHolds(const Frontier& records) const;
  // Leaves out the peers that are full.
  bool AllReachableHold(const Frontier& records) const;
  // Returns this node's durable records that a reachable majority holds.
  Frontier HeldByMajority() const;

 private:
  using Stages = std::array<Frontier, 3>;  // by Stage

  struct Peer {
    uint64_t session = 0;
    uint64_t version = 0;       // of its table, as far as `stages` reflects it
    uint64_t acknowledged = 0;  // version of this node's table that it has
    uint64_t store_id = 0;
    int64_t reported_millis = 0;
    bool is_reachable = false;
    bool is_stalled = false;
    bool may_forward = false;
    bool lacks_content = false;
    env::NodeId forwarder = 0;
    Stages stages;
    Acknowledgements passed_on;
  };

  // These require mutex_.
  bool AdvanceLocked(Stage stage, uint64_t actor, uint64_t counter);
  void ShareBase(Stages* stages) const;
  // Returns null if the node is unreachable.
  const Stages* StagesOf(env::NodeId node) const;

  const env::NodeId self_;
  const uint64_t session_;
  const Members* const members_;
  const std::function<void()> on_change_;
  const std::function<bool()> check_content_;
  std::mutex checking_;  // held while that is called, so that no older answer follows a newer one
  env::Clock* const clock_;
  uint64_t store_id_ = 0;
  std::atomic<int64_t> urgent_until_{0};

  mutable std::mutex mutex_;  // guards the rest
  Stages own_;
  uint64_t order_ = 0;
  bool lacks_content_ = false;
  uint64_t version_ = 1;
  std::map<uint64_t, uint64_t> changed_in_;  // actor -> version of its latest change
  std::map<uint64_t, uint64_t> changes_;     // the reverse
  Acknowledgements acknowledged_;
  uint64_t acknowledged_in_ = 0;  // version at which those of the unreachable members last changed
  uint64_t connectivity_ = 1;
  int64_t contact_micros_;  // of the start, the last report, or the last change of connectivity
  std::map<env::NodeId, Peer> peers_;
  std::map<env::NodeId, StoredReport> stored_;
  std::map<env::NodeId, uint64_t> requests_;
  std::set<env::NodeId> full_;
  LinkTable links_;
};

}  // namespace kvfs::journal
