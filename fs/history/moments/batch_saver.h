// BatchSaver: adds to one batch the rows that save what it replaces. Nothing else may change the
// items or take a moment from Examine() until the batch is applied. Borrows its arguments.
#pragma once

#include <map>
#include <unordered_map>

#include "fs/history/moments/recent_steps.h"
#include "fs/history/moments/rows.h"
#include "kvcore/model/handovers.h"

namespace kvfs::fs::moments {

// The items that have changed since the latest moment, by subject. Each has a row with its tag, so
// further changes need neither a read nor a row.
struct ChangedItem {
  int64_t at = 0;          // of the last change
  uint64_t author = 0;     // the same
  int64_t resumed_at = 0;  // the same
  StepId step = 0;         // the same
  bool was_absent = false;
  bool has_later = false;  // its row stands for several steps
};
using ChangedItems = std::unordered_map<Bytes, ChangedItem>;

class BatchSaver {
 public:
  // `at` and `wall_at` are the time of the change, and `resumed_at` is as in pb::SavedItem.
  BatchSaver(const Rows* rows, ChangedItems* changed, const replication::TreeChange* change,
             const Writes* batch, int64_t at, int64_t wall_at, int64_t resumed_at);

  // Finds the step of each item. Call it first.
  Status Attribute();
  // Whether the batch replaces a value that no moment has seen although it has rested.
  bool ReplacesRestedValue() const;
  // Whether it changes a name or a file that another machine or step has changed since the latest
  // moment.
  bool ReplacesOthersValue(replication::Handovers* handovers) const;
  // Returns whether the batch changes what programs see. Unless `is_exact`, an item in `changed`
  // counts without being read. The caller may take a moment before Save() only if `is_exact`.
  Result<bool> Examine(bool is_exact);
  // Saves for the moment with that tag, and those before it.
  Status Save(int64_t tag);
  // Completes the batch, which must be the constructor's. Returns what the rows add.
  pb::MomentUsage Finish(Writes* batch);

  // These two follow Save().
  const std::vector<DisplacedFile>& displaced() const { return displaced_; }
  // Whether a row stands for more steps than it can name.
  bool merges_steps() const { return merges_steps_; }

 private:
  struct Item {
    Subject subject;
    ByteView stored;  // the new value; empty if it is erased
    bool is_read = false;
    std::optional<Bytes> before{};
    bool is_visible = false;
    const Step* step = nullptr;  // the first that has changed it
    std::vector<const Step*> later_steps{};
  };
  // An inode's record around the batch, if it is shown.
  struct Owner {
    std::optional<pb::Inode> before{};
    std::optional<pb::Inode> after{};

    bool is_shown() const { return before.has_value() || after.has_value(); }
  };

  Status ReadBefore(Item* item) const;
  // Returns the inode that the item is part of, or that it names.
  Result<Ino> InodeOf(Item* item) const;
  bool IsSameWork(const ChangedItem& changed, const Step& step) const;
  Result<const Owner*> OwnerOf(InodeRef ref);
  Result<bool> IsVisible(Item* item);
  bool ChangesEntriesOf(Ino directory) const;
  Result<pb::HistoryEntry::Cause> CauseOf(const Item& item);
  // Adds a change to the item's row, unless an undo would take it back together with the last one.
  Status SaveIfLater(const Bytes& subject, const Step& step, int64_t tag);
  Status SaveFirst(const Bytes& subject, const Item& item, int64_t tag);
  Status SaveVisible(const Bytes& subject, const Item& item, int64_t tag);
  // Returns the tag of the last moment at which an inode that is not shown had a name, or 0.
  Result<int64_t> LastShown(InodeRef ref) const;
  // Saves the subject for that tag, which may be 0, unless a row does so already.
  Result<bool> SaveOnce(const Bytes& subject, int64_t tag,
                        const std::optional<pb::SavedItem>& saved, bool is_erased);
  Status SaveNewChunk(const client::ChunkDrop& chunk, int64_t tag);
  Status SaveDrop(const client::ChunkDrop& chunk, int64_t tag);
  pb::SavedItem Saved(const Step& step = {}) const;
  void Put(Bytes key, const std::optional<pb::SavedItem>& saved);

  const Rows* const rows_;
  ChangedItems* const changed_;
  const replication::TreeChange& change_;
  const int64_t at_;
  const int64_t wall_at_;
  const int64_t resumed_at_;
  std::map<Bytes, Item> items_;  // by subject
  std::map<Ino, Owner> owners_;
  std::map<Bytes, bool> chunk_data_;  // whether the batch puts or deletes it, by key
  std::map<Bytes, std::optional<Bytes>> added_;
  pb::MomentUsage usage_;
  std::vector<DisplacedFile> displaced_;
  bool merges_steps_ = false;
};

}  // namespace kvfs::fs::moments
