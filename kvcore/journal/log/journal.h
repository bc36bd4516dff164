// Journal: the records that this node holds, and the tree that follows from them. It adds each
// record in one batch of the local store (doc/design/local-first.md). It sends no messages.
//
// Borrows its parts. Thread-safe. Lock order: the write lock, chunks, the tree.
#pragma once

#include <atomic>
#include <functional>
#include <mutex>
#include <shared_mutex>
#include <vector>

#include "kvcore/chunks/replica/chunk_home.h"
#include "kvcore/env/clock.h"
#include "kvcore/journal/log/burst.h"
#include "kvcore/journal/log/burst_steps.h"
#include "kvcore/journal/log/journal_state.h"
#include "kvcore/journal/log/late_seal.h"
#include "kvcore/journal/log/record.h"
#include "kvcore/journal/log/tree_store.h"
#include "kvcore/versioning/hybrid_clock.h"

namespace kvfs::journal {

// What the journal does about chunks that the record puts and this node lacks.
enum class MissingChunks : uint8_t {
  kFail,  // with kNotFound
  kNote,  // for ChunkFetcher::FetchMissing
  kSkip,  // on a thin member, and for a record that came with a copy of the tree
};

// The error of a node that has no current tree.
Status CopyingError();

class Journal {
 public:
  struct Parts {
    uint64_t self = 0;
    replication::LocalStore* store = nullptr;
    replication::ChunkHome* chunks = nullptr;
    versioning::HybridClock* hybrid_clock = nullptr;
    env::Clock* clock = nullptr;
    env::Scheduler* scheduler = nullptr;
    const client::TreeRules* rules = nullptr;     // may be null while the journal is not enabled
    replication::TreeHistory* history = nullptr;  // null if `rules` is
    // Told of the items that change. `own` is the commit of this node's mount that has changed
    // them, or null. It must not wait.
    std::function<void(const TreePlan&, uint64_t session, const replication::Commit* own)>
        on_items{};
    std::function<void()> on_finished{};  // is_unfinished() has become false; it must not wait
  };

  // The records that the journal holds.
  struct Extent {
    Frontier applied;
    Frontier floor;      // that this node no longer offers to its peers, or never had
    uint64_t order = 0;  // Lamport clock
    uint64_t own_bytes = 0;
  };

  // From the first commit of a burst to its last.
  static constexpr int64_t kMaxBurstMicros = 200'000;

  // `actor` must never have been used before. Reusing one after a restart would repeat dots if the
  // store was rolled back.
  Journal(uint64_t actor, const Parts& parts);

  // Reads the state of the journal from the store. Call it first.
  Status Load();
  // Durably marks the store as one with a journal.
  Task<Status> Enable();

  uint64_t actor() const { return actor_; }
  bool is_enabled() const { return state_.is_enabled(); }
  // False until the store is converted. No record is added before.
  bool is_derived() const { return state_.is_derived(); }
  // Whether the node has caught up with a majority since it got its tree.
  bool is_complete() const { return state_.is_complete(); }
  Extent extent() const;
  uint64_t own_bytes() const;
  uint64_t own_records() const;
  bool HasApplied(const Frontier& records) const;
  replication::LocalStore* store() const { return store_; }
  replication::TreeHistory* history() const { return parts_.history; }

  // ---- Adding records ----

  // Checks the commit and stores it: in the burst if it can wait there, and else as a record of
  // this actor. Does not sync. Fails as Client::Submit does.
  Task<replication::CommitResult> Append(const replication::Commit* commit,
                                         MissingChunks missing = MissingChunks::kFail,
                                         Author author = {});
  // As Append(), but only makes the record `dot` of another actor, for Apply(). It stays without an
  // actor if the commit changes nothing.
  Task<replication::CommitResult> Draft(const replication::Commit* commit, Author author, Dot dot,
                                        pb::Record* record);

  // Adds another actor's record. Returns false if the journal has it already. Fails with kConflict
  // if a record that precedes it is missing. `follows_at_once` is as in TreeChange.
  Task<Result<bool>> Apply(const pb::Record* record, MissingChunks missing,
                           const replication::Commit* own = nullptr, bool follows_at_once = false);

  // ---- The burst ----

  // The items as this node's mount sees them. Requires the write lock or that of the tree.
  const Burst* burst() const { return &burst_; }
  // Whether it has commits or held files.
  bool has_unsealed() const { return has_unsealed_; }
  // Appends the burst as one record, without the held files, and releases the files whose holds
  // have ended. Does not sync. A failure loses no change.
  Task<Status> Seal();
  // The same for the holder of the write lock, before it changes the tree. It ends all holds.
  Task<Status> SealLocked();
  // Seals if the burst changes jobs, which only the tree lists.
  Task<Status> SealJobs();
  // Whether a late seal has turned out to be a repeat, and has not been taken back yet.
  bool has_repeat() const;
  // Forgets the late seals that are decided, and unless it `only_discards` appends the records that
  // take back the repeats among them. Returns whether there was any. Does not sync.
  Task<Result<bool>> DecideLateSeals(bool only_discards);

  // ---- Holds ----

  // As in LocalReplica. The next seal releases the file.
  Task<Status> BeginHold(client::ChunkRef file, std::optional<client::ItemKey> entry);
  void EndHold(uint64_t ino);
  void EndHolds();
  // Returns about how many bytes of the held files no record has yet.
  uint64_t held_bytes() const { return held_bytes_; }
  // Appends a record that has only chunks of held files, and returns its dot, or nullopt if none
  // are left. Does not sync.
  Task<Result<std::optional<Dot>>> SendAhead(size_t max_chunks);

  // ---- The tree ----

  const TreeStore* tree() const { return &tree_; }
  // Whether the key refuses all use without a majority.
  Result<bool> IsStrong(ByteView pk) const;
  bool may_have_strong_keys() const { return may_have_strong_keys_; }
  // Keeps records from changing the tree. The holder must not wait.
  std::shared_lock<std::shared_mutex> LockTree() { return std::shared_lock(tree_mutex_); }
  // Calls `read` under that lock. Fails with kUnavailable unless the tree is current.
  template <typename Read>
  std::invoke_result_t<Read> ReadTree(Read read) {
    const auto lock = LockTree();
    return is_tree_current() ? read() : CopyingError();
  }
  // Whether the items have only some effects of the latest record, and so are no tree. It changes
  // under the lock of the tree.
  bool is_unfinished() const { return state_.is_unfinished(); }
  uint64_t part_count() const { return part_count_; }  // of such records, since the start
  // Applies the rest of that record, after a restart or a failure. Each new record does so first.
  Task<Status> FinishRecord();
  // Gives the tree the effects of all records and commits, but for the held files. Requires the
  // write lock.
  Task<Status> CompleteTree();
  // False from DiscardTree() to AdoptTree(), also across a restart. No record is added meanwhile.
  bool has_tree() const { return state_.has_tree(); }
  // Whether the journal also has all records that the tree holds.
  bool is_tree_current() const { return state_.is_tree_current(); }
  // These three require the write lock. The copy comes from the node `source`, which is 0 for a
  // vault. History sees it as one change, unless it replaces a conversion.
  Status DiscardTree(uint64_t source);
  Status WriteCopy(std::vector<replication::StoreWrite> writes);
  // The copy holds `records`; the journal skips those of `floor`, and takes the others without
  // applying them again.
  Status AdoptTree(const Frontier& records, const Frontier& floor, uint64_t order);
  // Takes the bytes that the tree does not have out of a record that came with a copy. Returns
  // whether it is one whose chunks are left to the content jobs. Call it before storing the record.
  Task<Result<bool>> TrimIfCopied(pb::Record* record);
  // Stores a peer's TreeStore::InlineBytes(), as far as the file lacks them. `id` is new.
  Task<Status> RestoreBytes(client::ChunkRef file, Bytes supplied, uint64_t id);
  // From now on, Apply() lists the files that earlier records change in Table::kLateFile.
  void SetJoinedAt(int64_t millis) { joined_millis_ = millis; }
  bool IsBeforeJoin(client::HybridTime time) const;
  uint64_t late_count() const { return late_count_; }  // of such records, since the start
  // Withholds the inline bytes of a deleted file, past history. Follows CompleteTree(). `id` is
  // new.
  Status WithholdBytes(const client::ChunkRef& file, uint64_t id);
  // Whether the tree may lack the content of a file that a record here has kept alive. No chunk
  // may be dropped meanwhile.
  bool has_salvage() const { return has_salvage_; }
  // Appends the records that state that content again, once the tree is current, or with
  // `only_discards` forgets it. Does not sync.
  Task<Status> RestateSalvage(bool only_discards);
  // Changes with each new content job.
  uint64_t content_job_count() const { return content_job_count_; }
  void NoteContentJobs() { ++content_job_count_; }
  // Has the queue of drops looked at again.
  void NoteDrops() { ++drop_count_; }

  // ---- Converting; these require the write lock ----

  // As in TreeStore. `id` is new.
  Result<TreePlan> PlanImport(const std::vector<client::ItemKey>& changed,
                              const client::OldItems& before, const client::OldItems& after,
                              uint64_t id) const;
  Status ApplyImport(TreePlan plan);
  // From then on records change the tree. The base stands for all earlier ones, so they become the
  // floor. `writes` go into the same batch.
  Status BeginDeriving(std::vector<replication::StoreWrite> writes);
  // Adds the earlier records of a peer whose base has been joined.
  Status SkipOldRecords(const Frontier& records, uint64_t order);

  // ---- Upkeep ----

  // `settled` must be among the applied records.
  Task<Status> RaiseFloor(Frontier settled);
  // Completing fails with kConflict if the floor has skipped records beyond `caught_up`.
  Task<Status> SetComplete(bool is_complete, Frontier caught_up = {});

  // Holds off new records.
  auto LockWrites() { return write_lock_.Lock(); }
  // Counts the records with drops that were added since the start.
  uint64_t drop_count() const { return drop_count_; }
  // Counts the records that were added without some of their chunks since the start.
  uint64_t missing_count() const { return missing_count_; }

 private:
  using Writes = std::vector<replication::StoreWrite>;
  using Guards = std::vector<env::AsyncMutex::Guard>;

  Result<TreePlan> PlanCommit(const replication::Commit& commit, const Author& author,
                              pb::Record* record, replication::CommitResult* result);
  Status AppendLocked(const replication::Commit& commit, const Author& author,
                      std::vector<replication::ChunkChange>* chunks,
                      replication::CommitResult* result);
  // Returns whether the commit is to join the burst. Seals that first where the commit needs it.
  Task<Result<bool>> ChoosePath(const replication::Commit* commit, bool may_wait, bool is_small);
  Result<bool> JoinsBurst(const replication::Commit& commit, bool is_held);
  Status AddToBurst(const replication::Commit& commit,
                    std::vector<replication::ChunkChange>* chunks,
                    replication::CommitResult* result);
  // The same as Seal(). It and the rest of this group require the write lock.
  Task<Status> SealUnheld();
  Task<Status> SealBurst();
  // Stores a record of acknowledged commits, whose chunks are here. `puts_again` tells the index of
  // the cache that their record is this one. `finish` is as in Store().
  Task<Status> StoreSeal(pb::Record* record, TreePlan* plan, bool puts_again,
                         const std::function<void()>* finish);
  template <typename References>
  uint64_t BytesOfNewChunks(const References& puts) const {
    uint64_t bytes = 0;
    for (const pb::Reference& put : puts) {
      bytes += put.is_new() ? BytesOfChunk(put) : 0;
    }
    return bytes;
  }
  uint64_t BytesOfChunk(const pb::Reference& put) const;
  // Whether the transactions change nothing but one held file.
  bool IsWithinHold(const std::vector<client::Txn>& txns) const;
  void EndHoldsChangedBy(const std::vector<client::Txn>& txns);
  // Releases the files that another actor's record changes. The burst must be empty.
  Task<Status> ReleaseBefore(const pb::Record* record);
  std::vector<client::Hold> HoldsToKeep() const;
  // Returns a held file whose hold has ended.
  std::optional<uint64_t> FirstToRelease() const;
  Task<Status> ReleaseNext(uint64_t ino);

  std::optional<LateSeal> FirstDecidedSeal() const;
  // Erases its row, in one batch with the record that takes it back if it `retracts`.
  Status EndLateSeal(const LateSeal& seal, bool retracts);
  // Applies `plan` with a record that no commit has caused, and erases the row that asked for it.
  Status StoreFollowUp(pb::Record record, TreePlan plan, const Bytes& row);
  // The same as FinishRecord(). Requires the write lock.
  Task<Status> FinishLocked();
  // Sets who has written the record.
  void NoteAuthor(const pb::Record& record, replication::TreeChange* change) const;
  // Call it after each change of the tree.
  void NotePlan(const TreePlan& plan);
  const Frontier& StatedBy(uint64_t actor) const;
  void NoteDependencies(const pb::Record& record);
  Status LoadStrongKeys();
  Status ListLateFiles(const pb::Record& record, Writes* writes) const;
  // Keeps the salvage for all stored records. A peer may have them, and yet lack their files.
  Status KeepSalvage();
  // Handles the first salvage from `*key` on, and sets `*key` to its key. Clears has_salvage() if
  // there is none.
  Status RestateNext(Bytes* key, bool only_discards);
  // Returns the next record of this actor, without changes.
  pb::Record NewRecord() const { return NewRecord({actor_, own_records() + 1}); }
  pb::Record NewRecord(const Dot& dot) const;
  // Sets the sizes of a new record, or fails if it is too large.
  Status Measure(uint64_t chunk_bytes, pb::Record* record) const;
  // Skips the records of `floor` that the journal lacks; `order` is a Lamport time after them. The
  // journal is then incomplete, unless it `has_effects`. It adds to `writes`, and applies them.
  Status RaiseFloorLocked(const Frontier& floor, uint64_t order, Writes writes,
                          bool has_effects = false);
  // Adds the commit's chunk references to `record`.
  Status AddReferences(const replication::Commit& commit, pb::Record* record, uint64_t* new_bytes);
  Status PlanPuts(const pb::Record& record, std::vector<replication::ChunkChange>* chunks,
                  Writes* writes);
  // Applies the record, its chunks and the plan's writes in one batch. It adds to `change` what the
  // record says. `finish` runs before the next reader sees the tree, and may be null.
  Status Store(const pb::Record& record, std::vector<replication::ChunkChange>* chunks,
               TreePlan* plan, const replication::ApplyOptions& options,
               replication::TreeChange change, const std::function<void()>* finish = nullptr);

  const uint64_t actor_;
  const Parts parts_;
  replication::LocalStore* const store_;
  JournalState state_;
  std::atomic<uint64_t> drop_count_{0};
  std::atomic<uint64_t> missing_count_{0};
  std::atomic<int64_t> joined_millis_{0};
  std::atomic<uint64_t> late_count_{0};

  const TreeStore tree_;
  std::atomic<bool> may_have_strong_keys_{false};
  std::shared_mutex tree_mutex_;
  // Changing its items requires both tree_mutex_ and write_lock_; reading them requires either.
  Burst burst_{&tree_};
  int64_t burst_began_micros_ = 0;  // guarded by write_lock_
  BurstSteps steps_;                // the same
  std::atomic<bool> has_unsealed_{false};
  mutable std::mutex holds_mutex_;       // guards the next; no other lock is taken under it
  HoldSet holds_;                        // that last; the burst has the files with changes
  std::atomic<uint64_t> held_bytes_{0};  // changing it requires write_lock_
  std::atomic<uint64_t> part_count_{0};
  std::atomic<bool> has_salvage_{false};
  std::atomic<uint64_t> content_job_count_{0};

  env::AsyncMutex write_lock_;
  // The next batch of the copy that is being written, if history follows it. Guarded by
  // write_lock_.
  std::optional<replication::TreeChange> copying_;
  Frontier copied_;   // the records that came with a copy of the tree; guarded by write_lock_
  Frontier skipped_;  // the floors that this process has jumped to; guarded by write_lock_
  // By actor: dependencies that its records have named, and that its later ones need not repeat.
  // Otherwise each restart would lengthen all records while a member is away. Guarded by
  // write_lock_.
  std::map<uint64_t, Frontier> stated_;
  // Changing the next two requires both this and write_lock_; reading them requires either.
  mutable std::mutex mutex_;
  Extent extent_;
  std::vector<LateSeal> late_seals_;
};

}  // namespace kvfs::journal
