// How far each member is behind this node's journal, for status output and `kvfs sync`.
#pragma once

#include <deque>
#include <map>
#include <mutex>
#include <optional>
#include <set>
#include <vector>

#include "kvcore/chunks/replica/transfer_meter.h"
#include "kvcore/journal/state/shared.h"

namespace kvfs::journal {

struct Lag {
  uint64_t changes = 0;      // commits
  uint64_t bytes = 0;        // of the records and their new chunks
  int64_t since_millis = 0;  // wall time of the oldest of them; 0 if unknown
};

// The content that has lately passed between this node and a peer.
struct Transfer {
  replication::TransferDirection direction = replication::TransferDirection::kSending;
  replication::ChunkRef latest{};
  double chunks_per_second = 0;
};

struct PeerLag {
  env::NodeId node = 0;
  bool is_reachable = false;
  Lag behind;                     // what this node has and the peer lacks, as of its last report
  uint64_t ahead = 0;             // commits that the peer has and this node lacks
  uint64_t bytes_per_second = 0;  // at which it has lately received what it lacks
  int64_t last_seen_millis = 0;   // wall time; 0 if unknown
  uint64_t held_bytes = 0;  // about what this node keeps until it returns, if it is unreachable
  std::optional<Transfer> transfer{};
};

// Thread-safe.
class LagMeter {
 public:
  explicit LagMeter(const Shared& shared) : shared_(shared) {}

  // Loads what Update() has saved, so that a node that restarts offline still knows its peers.
  Status Load();
  // Samples the peers' progress, and saves what has changed. One task calls it, every second or so.
  Status Update();
  // Returns one entry for each other member.
  std::vector<PeerLag> Measure() const;

 private:
  struct Sample {
    int64_t micros = 0;
    uint64_t received_bytes = 0;  // in total
  };
  struct ChunkCounts {
    int64_t micros = 0;
    uint64_t sent = 0;
    uint64_t received = 0;
  };
  struct Peer {
    int64_t saved_seen_millis = 0;
    Frontier target;             // this node's records at the last sample
    uint64_t lacked_bytes = 0;   // of these, at that time
    std::deque<Sample> samples;  // empty unless it is reachable and behind
    std::deque<ChunkCounts> chunk_counts;
  };

  Frontier HeldBy(env::NodeId node, const Frontier& floor) const;
  void FollowRemovals(const Frontier& floor);
  ChunkCounts CountChunks(env::NodeId node) const;
  std::optional<Transfer> TransferOf(const PeerLag& lag, const Peer& peer) const;
  void AddSample(env::NodeId node, const Journal::Extent& extent, Peer* peer) const;

  const Shared shared_;
  mutable std::mutex mutex_;  // guards the next
  std::map<env::NodeId, Peer> peers_;
  mutable std::mutex removed_mutex_;    // guards the next; taken after mutex_
  std::set<env::NodeId> were_removed_;  // and have not caught up since
};

}  // namespace kvfs::journal
