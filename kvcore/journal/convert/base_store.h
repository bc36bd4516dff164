// BaseStore: the *base* of a derived tree, which is what the members held before they converted
// (doc/design/converting.md). It joins parts of other bases into the stored one, and gives the tree
// the difference. Once all members have the same base it is *retired*, and only its digest stays.
//
// Borrows the journal. Thread-safe.
#pragma once

#include <mutex>
#include <vector>

#include "kvcore/journal/convert/old_key.h"
#include "kvcore/journal/log/journal.h"

namespace kvfs::journal {

class BaseStore {
 public:
  explicit BaseStore(Journal* journal) : journal_(journal) {}

  // Call it after Journal::Load().
  Status Load();

  // What peers are told. The digest also covers the old records, which are the journal's floor.
  pb::BaseState state() const;
  bool is_retired() const { return is_retired_; }
  bool is_erased() const;
  // Whether the peer is known to have all of this base.
  bool IsSharedWith(env::NodeId peer) const;
  // Stores a peer's digest. Returns whether it has changed.
  Result<bool> NoteDigest(env::NodeId peer, uint64_t digest);

  // Returns an empty message for a key that is not known.
  Result<pb::BaseKey> KeyOf(ByteView pk) const;
  Result<pb::BasePage> ReadPage(const pb::BaseRequest& request, size_t max_bytes) const;

  // ---- These require the journal's write lock ----

  // Applies the parts in one batch. A key's knowledge changes with its last part.
  Status Join(const std::vector<BasePart>& parts);
  // Switches the journal to the tree, in one batch.
  Status Switch();
  Status Retire(uint64_t digest);
  Status MarkErased();

 private:
  // The items of one call of Join() that have changed, as they are to be stored.
  using Joined = std::map<std::pair<Bytes, Bytes>, pb::BaseItem>;

  Result<pb::BaseItem> ItemOf(ByteView pk, ByteView ck) const;
  Status JoinPart(const BasePart& part, const pb::BaseKey& own, Joined* joined) const;
  Result<TreePlan> PlanTree(const Joined& joined);
  // Requires mutex_.
  Status Save(const pb::BaseState& next);

  Journal* const journal_;
  std::atomic<bool> is_retired_{false};
  std::atomic<uint64_t> keys_digest_{0};  // the sum over the keys
  uint64_t imports_ = 0;                  // guarded by the journal's write lock

  mutable std::mutex mutex_;  // guards stored_
  pb::BaseState stored_;      // with a digest only once it is retired
};

}  // namespace kvfs::journal
