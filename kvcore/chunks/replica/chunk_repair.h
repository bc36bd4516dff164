// ChunkRepair: brings a home a chunk that it has missed while it was away. It compares what it has
// of it with what the other homes have, and takes over what a majority of the homes holds without
// it: that is every chunk that was put and acknowledged, and not what one home has forgotten to
// drop. Which chunks to look at is found by kvcore/chunks/repair.
//
// Owned by the node; borrowed parts. Thread-safe.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <vector>

#include "kvcore/model/peers.h"
#include "kvcore/proto/storage.pb.h"
#include "kvcore/chunks/replica/chunk_home.h"
#include "kvcore/replication/quorum/placement.h"

namespace kvfs::replication {

struct ChunkRepairOptions {
  env::NodeId self = 0;
  uint32_t partition_bits = 8;
  int64_t call_micros = 5'000'000;
  // Who is believed to be there; the others are not asked. Empty: all are.
  std::function<bool(env::NodeId)> is_alive{};
  // Whether to take a reference over. Empty: all are taken.
  std::function<Result<bool>(const ChunkId&, const ChunkRef&)> is_wanted{};
};

// Which references to take over: those that so many homes hold without this one.
enum class Takes : uint8_t {
  kMajority,  // that of a majority of all homes
  kAny,       // one
};

// Which homes have to answer.
enum class Hears : uint8_t {
  kAny,
  kMajority,
  kAllAlive,  // and a majority
};

// What is missing here: for each chunk the references, by stamp.
using MissedChunks = std::map<ChunkId, std::map<PkState, std::vector<ChunkRef>>>;

// Of references held by at least `majority` of `others`, those that are not in `own`, or with an
// older stamp; only of chunks with an id up to `last`. A reference that the others hold with
// several stamps has the latest. Pure.
MissedChunks FindMissed(const std::vector<pb::ListChunksReply>& others,
                        const pb::ListChunksReply& own, size_t majority, const ChunkId& last);

class ChunkRepair {
 public:
  ChunkRepair(const ChunkRepairOptions& options, const Placement* placement, Peers* peers,
              ChunkHome* home)
      : options_(options), placement_(placement), peers_(peers), home_(home) {}

  // Takes over what this home lacks of the chunk. Whether anything was. In a transition it is the
  // homes of the old layout that are asked. kUnavailable: one would be enough (kAny), and it may be
  // one that is alive and has not answered.
  Task<Result<bool>> RepairChunk(ChunkId id, Takes takes);
  // Brings the bytes of a chunk that are damaged or missing here from another home. False: they are
  // neither. kUnavailable: nobody who answers has them whole.
  Task<Result<bool>> MendChunk(ChunkId id);
  struct MissedPage {
    MissedChunks chunks;  // of which this home lacks something that any other has
    std::vector<env::NodeId> holders;
    std::optional<ChunkId> last;  // of this page, if more follow
  };
  // Compares the chunks of the partition after `after`. kUnavailable: too few homes answer.
  Task<Result<MissedPage>> Missed(uint32_t partition, std::optional<ChunkId> after, Hears hears);
  // Stores the bytes with these references. kInvalidArgument: they do not have the hash.
  Task<Status> Store(ChunkId id, Bytes bytes, const MissedChunks::mapped_type* refs);
  // Of a node that is no home of the chunk any more: sees to it that each of the homes has
  // all that is here of it. They may have changed while nobody else had it. kUnavailable.
  Task<Status> HandOver(ChunkId id);

 private:
  // Those of the homes to ask.
  std::vector<env::NodeId> Living(std::vector<env::NodeId> homes) const;
  Result<MissedChunks> OnlyWanted(MissedChunks missed) const;
  // One page.
  Task<Result<pb::ListChunksReply>> List(env::NodeId home, pb::ListChunksRequest request);
  // What a home has of the chunk; nothing but that, or nothing.
  Task<Result<pb::ListChunksReply>> ListAt(env::NodeId home, ChunkId id);
  // The bytes from the first of them that has them whole. kUnavailable.
  Task<Result<Bytes>> Fetch(const std::vector<env::NodeId>* holders, ChunkId id);

  const ChunkRepairOptions options_;
  const Placement* const placement_;
  Peers* const peers_;
  ChunkHome* const home_;
};

}  // namespace kvfs::replication
