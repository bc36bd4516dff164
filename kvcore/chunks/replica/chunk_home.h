// ChunkHome: what a node does as one of the homes of a chunk: keeps the bytes as long as it
// holds a reference. Chunks never change and are named by their hash, so homes need no order
// among themselves: every put and drop stands for itself and may come twice.
//
// A reference carries a stamp: in which state the partition key of its owner was when the commit
// that put it began. A drop carries one too, and takes no reference away that has a later one: so
// a drop that was under way for long takes nothing away that a later commit has put again.
//
// Owned by the node; what it is built from is borrowed. Thread-safe. One lock per stripe of chunks,
// held over reads and one Apply of the store.
#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <vector>

#include "kvcore/chunks/replica/transfer_meter.h"
#include "kvcore/env/async_mutex.h"
#include "kvcore/model/chunk_plan.h"
#include "kvcore/model/epoch.h"
#include "kvcore/model/local_store.h"
#include "kvcore/model/number_source.h"
#include "kvcore/model/types.h"
#include "kvcore/proto/storage.pb.h"

namespace kvfs::replication {

struct ChunkHomeOptions {
  // Limit on the chunks that have a hint of their own. 1 .. 2^32.
  uint64_t max_hints = 1u << 18;
  // Returns the chunk's partition if one hint for all of it may replace the chunk's own past that
  // limit. Otherwise the put is refused (kNoSpace). Must not wait.
  std::function<std::optional<uint32_t>(const ChunkId&)> partition_to_hint = [](const ChunkId&) {
    return std::optional<uint32_t>();
  };
  // Told of chunks that are referred to here and whose bytes cannot be read, or are not there, when
  // somebody asks for them. Must not wait. May be empty.
  std::function<void(const ChunkId&)> on_damage{};
  // Whether the journal has yet to carry out its drop of the reference. Must not wait.
  std::function<Result<bool>(const ChunkId&, const ChunkRef&)> is_drop_queued =
      [](const ChunkId&, const ChunkRef&) { return false; };
};

// Adds writes of its own to each batch that puts or drops references, with the chunk locked.
class ReferenceObserver {
 public:
  virtual ~ReferenceObserver() = default;
  // `record` is the journal record that puts them, if one does.
  virtual Status OnPut(const ChunkChange& change, std::optional<versioning::Dot> record,
                       std::vector<StoreWrite>* writes) = 0;
  virtual void OnDrop(const ChunkChange& change, std::vector<StoreWrite>* writes) = 0;
};

class ChunkHome {
 public:
  // `dots` counts the dots of `storage_epoch`.
  ChunkHome(uint64_t storage_epoch, LocalStore* store, NumberSource* dots,
            env::Scheduler* scheduler, const ChunkHomeOptions& options = {});

  // kInvalidArgument: not a request of ours, or bytes that are not what their name says.
  // `record` is the journal record that puts the references, if one does.
  Task<Result<pb::PutChunkReply>> Put(pb::PutChunkRequest request,
                                      std::optional<versioning::Dot> record = std::nullopt);
  Task<Status> Drop(pb::DropChunkRequest request);

  // Returns the dot of a reference, if it exists: that of the journal record which put it, or else
  // one of this store.
  Result<std::optional<versioning::Dot>> DotOf(const ChunkId& id, const ChunkRef& ref);
  // Returns a counter that separates this store's dots of earlier references from later ones.
  Task<Result<uint64_t>> Mark();
  // The observer is borrowed, and may be null.
  void SetObserver(ReferenceObserver* observer) { observer_ = observer; }
  TransferMeter* transfers() { return &transfers_; }

  // For a caller that writes chunks in a batch of its own. PlanPut() requires the chunk's lock, and
  // fails like PlanChunk().
  Task<std::vector<env::AsyncMutex::Guard>> Lock(const std::vector<ChunkChange>* changes);
  Task<env::AsyncMutex::Guard> Lock(ChunkId id) { co_return co_await StripeOf(id).Lock(); }
  Status PlanPut(const PkState& stamp, const versioning::Dot& dot, ChunkChange* change,
                 std::vector<StoreWrite>* writes);
  // As they lie here, checked by the store's checksums; whoever asked checks the hash. `size` 0:
  // the whole chunk, else bytes [offset, offset + size) of it.
  Task<Result<pb::ReadChunkReply>> Read(ChunkId id, uint32_t offset = 0, uint32_t size = 0);
  // Puts these bytes, which have the chunk's hash, in the place of what is damaged or missing here.
  // False: nothing is, or nothing refers to the chunk.
  Task<Result<bool>> Mend(ChunkId id, Bytes bytes);

  // ---- hints: chunks put where no majority of their homes answered ----------

  struct Hint {
    ChunkId id{};
    uint64_t number = 0;  // of its last put
  };
  // Behind `after` (all zero: from the first), in order, at most `limit`.
  Result<std::vector<Hint>> Hints(const ChunkId& after, size_t limit);
  // Returns the number of chunks with a hint, but at least 1 while a partition has one: 0 means
  // that nothing is left to hand over.
  Result<uint64_t> HintCount();
  uint64_t max_hints() const { return max_hints_; }
  // Hints beyond a lowered limit stay until they are handed over.
  void set_max_hints(uint64_t max_hints) { max_hints_ = max_hints; }
  // What to send to the other homes, by stamps. None: nothing refers to the chunk any more.
  Result<std::vector<pb::PutChunkRequest>> PutsOf(const ChunkId& id);
  Result<bool> HasHint(const ChunkId& id);
  // The other homes have it, unless it was put again since.
  Task<Status> ForgetHint(Hint hint);

  // Says that other replicas may lack any chunk of the partition.
  struct PartitionHint {
    uint32_t partition = 0;
    uint64_t number = 0;  // of the last put that it stands for
  };
  Result<std::vector<PartitionHint>> PartitionHints();
  // Deletes the hint, unless a later put has renewed it.
  Task<Status> ForgetPartitionHint(PartitionHint hint);

  // Takes the chunk away with all references to it, where this node keeps its partition no more;
  // `is_foreign`, asked with the chunk locked, says whether that is still so. False: it is not, or
  // others are still to be handed the chunk.
  Task<Result<bool>> Discard(ChunkId id, std::function<bool()> is_foreign);

  // What is here of a partition, for a home that looks for what it has missed.
  Result<pb::ListChunksReply> List(const pb::ListChunksRequest& request, uint32_t partition_bits);

 private:
  env::AsyncMutex& StripeOf(const ChunkId& id) { return *stripes_[id[0] % stripes_.size()]; }
  // Of `refs`, those that are not here with a later stamp, or (`or_equal`) the same one.
  Result<std::vector<ChunkRef>> WithoutLater(const ChunkId& id, const std::vector<ChunkRef>& refs,
                                             const PkState& stamp, bool or_equal);

  Result<bool> IsReferredTo(const ChunkId& id);
  Result<uint64_t> ChunkHintCount();
  // Returns the write of a hint for the chunk or, past the limit, for its partition. kNoSpace.
  Result<StoreWrite> NoteHint(const ChunkId& id, uint64_t number);

  const ChunkHomeOptions options_;
  const uint64_t storage_epoch_;
  LocalStore* const store_;
  NumberSource* const dots_;
  std::atomic<ReferenceObserver*> observer_{nullptr};
  std::atomic<uint64_t> max_hints_{options_.max_hints};
  TransferMeter transfers_;
  std::mutex hints_mutex_;              // guards the next
  std::optional<uint64_t> hint_count_;  // counted when first asked for; no less than there are
  std::vector<std::unique_ptr<env::AsyncMutex>> stripes_;
};

// Of a stored reference. kCorruption.
Result<PkState> StampOf(ByteView stored);
pb::ChunkRef ToProto(const ChunkRef& ref);
// kInvalidArgument.
Result<ChunkId> ChunkIdOf(ByteView bytes);
Result<std::vector<ChunkRef>> RefsOf(const google::protobuf::RepeatedPtrField<pb::ChunkRef>& refs);

}  // namespace kvfs::replication
