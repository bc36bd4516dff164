// Snapshot: what has been read for one goal. A query for anything else returns a Blocker that asks
// for it. Facts are thus read in the order in which a planner asks, and a precondition on a record
// covers what the planner read after that record. Pure.
#pragma once

#include <map>
#include "fs/model/conflict.h"
#include "fs/resolver/plan.h"

namespace kvfs::fs::resolver {

struct ContentAnswer {
  Errno error{};
  bool holds = false;  // the contents are equal, or all chunks were there
  std::vector<client::ChunkDrop> drops{};
  Bytes bytes{};
  FileBytes file{};
};

// An absent item is null. The pointers are valid until the planner returns.
using ItemPointer = const client::Item*;
using Items = std::vector<client::Item>;

inline client::VersionId VersionOf(ItemPointer item) {
  return item != nullptr ? item->version : client::VersionId{};
}
inline bool HasSiblings(ItemPointer item) { return item != nullptr && item->siblings.size() > 1; }
inline VersionStamp StampOf(const client::Sibling& sibling) {
  return {.time = sibling.time, .dot = sibling.dot};
}

// The items that belong together at one moment: a file's record and inline bytes, or a directory's
// record, liveness mark, times and tombstone.
struct InodeItems {
  ItemPointer record = nullptr;
  ItemPointer content = nullptr;
  ItemPointer alive = nullptr;
  ItemPointer times = nullptr;
  ItemPointer tombstone = nullptr;
};

class Snapshot {
 public:
  struct Context {
    SipHashKey name_hash_key{};
    Ino root = kRootIno;
    bool is_replicated = true;
    bool defers_references = false;  // jobs move them, since chunks may be out of reach
    TimeSpec now{};
    client::HybridTime hybrid_now = 0;
  };

  // ---- For planners ----

  const Context& context() const { return context_; }
  int64_t now_millis() const {
    return context_.now.seconds * 1000 + context_.now.nanos / 1'000'000;
  }
  Bytes EntryKey(ByteView name) const;
  // Adds the new times of a directory whose entries change.
  void Touch(Ino directory, ChangeSet* changes) const {
    changes->TouchDirectory(directory, context_.now, context_.hybrid_now);
  }

  Planned<std::vector<ItemPointer>> GetAll(std::vector<std::pair<Ino, Bytes>> keys) const;
  Planned<ItemPointer> Get(Ino home, Bytes ck) const;
  Planned<const Items*> Scan(Range range) const;
  Planned<InodeItems> ItemsOf(InodeRef ref) const;
  // As LoadInode(), but with nullopt for an absent inode.
  Planned<std::optional<LoadedInode>> Inode(InodeRef ref) const;
  // Whether no replica can bring further changes of these directories. All items in the snapshot
  // were read after that was found out.
  Planned<bool> AreMerged(std::vector<Ino> directories) const;
  Planned<const ContentAnswer*> Ask(ContentQuery query) const;
  // Returns the bytes [begin, end) of a version, cut at its size, or nullopt if they cannot be
  // read.
  Planned<std::optional<Bytes>> Read(const FileBytes& file, uint64_t begin, uint64_t end) const;

  // ---- For the loader ----

  void SetContext(const Context& context) { context_ = context; }
  void AddItem(std::pair<Ino, Bytes> key, std::optional<client::Item> item);
  void AddRange(Range range, Items items);
  // Also forgets all items, which the merge may have changed.
  void AddMerge(Ino directory, bool is_merged);
  void AddAnswer(const ContentQuery& query, ContentAnswer answer);

 private:
  Context context_;
  std::map<std::pair<Ino, Bytes>, std::optional<client::Item>> items_;
  std::map<Range, Items> ranges_;
  std::map<Ino, bool> merges_;
  std::map<Bytes, ContentAnswer> answers_;
};

}  // namespace kvfs::fs::resolver
