// TreeRules: how the items that a mount reads follow from the records of a journal
// (doc/design/local-first.md). The filesystem implements it, and the node that stores the journal
// calls it, so that the store need not know what an inode is.
//
// A record carries *facts*, which only the rules can read. The rules keep them, and whatever else
// they need, in *rows* of the local store. Items that are not derived are *plain*: the store keeps
// their siblings itself.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "kvcore/api/hold.h"
#include "kvcore/api/types.h"
#include "kvcore/model/tree_history.h"

namespace kvfs::client {

// The rows and items before a record. They do not change during a call of TreeRules.
class TreeReader {
 public:
  // Returns false to end the scan.
  using Visit = std::function<bool(ByteView key, ByteView value)>;

  virtual ~TreeReader() = default;

  // Returns the node whose tree this is, or 0 for a tree of no node in particular.
  virtual uint64_t Self() const { return 0; }
  // As in StoreInfo. Fails with kUnavailable until the node has learnt it.
  virtual Result<SipHashKey> NameKey() = 0;
  virtual Result<std::optional<Bytes>> GetRow(ByteView key) = 0;
  virtual Status ScanRows(ByteView prefix, const Visit& visit) = 0;
  // The same, from the key `first` on. This version passes over the earlier rows one by one.
  virtual Status ScanRowsFrom(ByteView prefix, ByteView first, const Visit& visit) {
    return ScanRows(prefix,
                    [&](ByteView key, ByteView value) { return key < first || visit(key, value); });
  }
  virtual Result<std::optional<Bytes>> GetItem(ByteView pk, ByteView ck) = 0;
};

struct RecordId {
  Dot dot;
  HybridTime time = 0;
};

// A file whose references need more than the puts and drops that the record lists.
struct ContentChange {
  uint64_t home = 0;
  // The topmost chunks of contents that are gone. The file may also name chunks without a
  // reference.
  std::vector<ChunkDrop> released;
};

// By inode: the facts that it needs to stay whole, in a form that only the rules can read. A
// machine that returns from the past may have renamed a file that the others have forgotten
// meanwhile.
using Salvage = std::map<uint64_t, Bytes>;

// What a record changes in the local store. nullopt erases.
struct TreeEffects {
  std::map<Bytes, std::optional<Bytes>> rows;
  std::map<std::pair<Bytes, Bytes>, std::optional<Bytes>> items;  // by pk and ck
  std::map<uint64_t, ContentChange> contents;                     // by inode
  Salvage salvage;             // of the inodes that the record forgets although they are in use
  bool is_unfinished = false;  // the items are not to be read until ApplyNextPart() has ended
};

// What takes the inline bytes of a deleted file out of a tree.
struct Withholding {
  TreeEffects effects;
  std::vector<ItemKey> plain_prefixes;  // of the items that have to pass a CopyFilter
};

struct Translation {
  Bytes facts;  // for the record; empty if the commit changes none
  TreeEffects effects;
  std::vector<std::pair<Bytes, WorkKey>> jobs;  // further ones for the record, each with its pk
};

// Returns the values that an item had before the tree was derived, ordered by dot.
using OldItems = std::function<Result<std::vector<Sibling>>(const ItemKey& key)>;

// Takes what deleted files held out of the copy of a tree that a new machine stores. It must be
// given all items in their order, and then all rows. Both calls return what is to be stored, and
// fail with kCorruption if the value is malformed.
class CopyFilter {
 public:
  virtual ~CopyFilter() = default;

  // Returns nullopt for an item that is left out, which is never a plain one.
  virtual Result<std::optional<Bytes>> FilterItem(ByteView pk, ByteView ck, Bytes value) = 0;
  virtual Result<Bytes> FilterRow(ByteView key, Bytes value) = 0;
};

// Decides which commits may form one *burst*: the mount reads their items as they were written, and
// they are translated later, as one commit with the last value of each item. The tree does not
// change during the life of a rule.
class BurstRule {
 public:
  virtual ~BurstRule() = default;

  // Returns whether the commit may follow those that it has admitted. It is not asked again after
  // false. Fails like TreeRules::Translate().
  virtual Result<bool> Admit(const std::vector<Txn>& txns, TreeReader* tree) = 0;
};

// Implementations read no clock, chunk or peer. Thread-safe.
class TreeRules {
 public:
  virtual ~TreeRules() = default;

  virtual bool IsDerived(ByteView pk, ByteView ck) const = 0;
  // Whether the item is a lock, which a majority must decide while there is one.
  virtual bool IsExact(ByteView pk, ByteView ck) const = 0;

  // Turns the writes of a local commit to derived items into facts. The caller has checked the
  // preconditions. Fails with kInvalidArgument if the writes make no sense.
  virtual Result<Translation> Translate(const std::vector<Txn>& txns, const RecordId& record,
                                        TreeReader* tree) const = 0;
  virtual std::unique_ptr<BurstRule> NewBurstRule() const = 0;
  // Returns the inodes whose names, content or attributes a commit changes. That leaves out a
  // directory in which it only changes names.
  virtual std::vector<uint64_t> InodesChangedBy(const std::vector<Txn>& txns) const = 0;
  // Returns the hold of a file, without its entry.
  virtual Hold HoldOf(const ChunkRef& file) const = 0;
  // Whether the two values of an item differ in more than what reading a file or a sweep changes.
  virtual bool IsNoticeable(ByteView ck, ByteView before, ByteView after) const = 0;

  // Returns the effects of another machine's record, which must follow all records that its author
  // had. Fails with kCorruption if the facts are malformed.
  virtual Result<TreeEffects> Apply(ByteView facts, const RecordId& record,
                                    TreeReader* tree) const = 0;

  // Returns more effects of a record that changes too many items for one batch.
  virtual Result<TreeEffects> ApplyNextPart(TreeReader* tree) const = 0;

  // Returns the salvage of the inodes that a record changes. Call it before the tree is replaced.
  virtual Result<Salvage> SalvageFor(ByteView facts, TreeReader* tree) const = 0;
  // Returns the facts that give one inode back what the tree has lost of its salvage.
  virtual Result<Translation> Restate(ByteView salvage, const RecordId& record,
                                      TreeReader* tree) const = 0;
  // Returns the facts that take back those of the record `repeat`. The tree has another record
  // with the same changes.
  virtual Result<Translation> Retract(ByteView facts, const Dot& repeat, const RecordId& record,
                                      TreeReader* tree) const = 0;

  // Returns the history of a node's items, whether they are derived or not.
  virtual std::unique_ptr<replication::TreeHistory> NewHistory(
      replication::TreeHistory::Host host) const = 0;

  // ---- Withheld bytes ----

  virtual std::unique_ptr<CopyFilter> NewCopyFilter() const = 0;
  // Returns the facts of a record that the tree already holds, without the inline bytes that the
  // tree does not have. Returns nullopt if it has them all.
  virtual Result<std::optional<Bytes>> Withhold(ByteView facts, TreeReader* tree) const = 0;
  // Returns the inode and home of the file whose inline bytes an item holds, if it is of that kind.
  virtual std::optional<ChunkRef> FileOfBytes(ByteView pk, ByteView ck) const = 0;
  // Whether a file that is not deleted has withheld bytes.
  virtual Result<bool> LacksBytes(const ChunkRef& file, TreeReader* tree) const = 0;
  // Returns the file's inline bytes, for RestoreBytes() on another machine.
  virtual Result<Bytes> InlineBytes(const ChunkRef& file, TreeReader* tree) const = 0;
  // Returns the effects of taking those of them that the file lacks.
  virtual Result<TreeEffects> RestoreBytes(const ChunkRef& file, ByteView supplied,
                                           TreeReader* tree) const = 0;
  // Returns the inode and home of each file that a record changes.
  virtual Result<std::vector<ChunkRef>> FilesChangedBy(ByteView facts) const = 0;
  // Returns those of them from which it only takes names.
  virtual Result<std::vector<ChunkRef>> FilesUnlinkedBy(ByteView facts) const = 0;
  // Returns when the file was deleted, 0 if it is forgotten, and nullopt if it lives.
  virtual Result<std::optional<HybridTime>> DeletionTime(const ChunkRef& file,
                                                         TreeReader* tree) const = 0;
  // REQUIRES: the file has a DeletionTime().
  virtual Result<Withholding> WithholdDeleted(const ChunkRef& file, TreeReader* tree) const = 0;

  // ---- Converting ----
  // Whether the item or job served only the trunk and its resolver.
  virtual bool IsObsoleteItem(ByteView pk, ByteView ck) const = 0;
  virtual bool IsObsoleteJob(const WorkKey& job) const = 0;
  // Returns the effects of the old items `changed` having other values. An old value always gives
  // facts with the same stamps, so records that replace them mean the same on every machine.
  virtual Result<TreeEffects> Import(const std::vector<ItemKey>& changed, const OldItems& before,
                                     const OldItems& after, TreeReader* tree) const = 0;

  // ---- Chunks ----

  enum class Kept : uint8_t {
    kAll,
    kUnlessDeleted,
    kWithAncestor,  // all, and the version at which they parted, which may be gone already
  };
  // Returns the topmost chunks of all contents that the facts of a file hold, each with its
  // reference.
  virtual Result<std::vector<ChunkDrop>> TopChunks(uint64_t ino, uint64_t home, Kept kept,
                                                   TreeReader* tree) const = 0;
  // Returns the chunks that a chunk above level 0 names.
  virtual std::vector<ChunkDrop> ChunksBelow(const ChunkDrop& node, ByteView bytes) const = 0;
  // Whether the way down to the place `lower` leads through `upper`.
  virtual bool IsAbove(const ChunkRef& upper, const ChunkRef& lower) const = 0;
  // Returns the inode and home of each file that may have chunks, or lack bytes, because of a row.
  virtual std::vector<ChunkRef> FilesWithChunks(ByteView key, ByteView value) const = 0;
};

}  // namespace kvfs::client
