// HeldFiles: the changes that seals have left out, because their files were held
// (doc/design/content.md). Their items lie between the tree and the burst. Their chunk references
// stay in the store, so memory does not follow a file's size. It plans the writes; the caller
// applies them.
//
// Borrows its arguments. Not thread-safe.
#pragma once

#include <map>
#include <vector>

#include "kvcore/journal/log/hold_set.h"
#include "kvcore/journal/log/item_overlay.h"
#include "kvcore/journal/log/tree_store.h"

namespace kvfs::journal {

class HeldFiles {
 public:
  // The puts, and the drops, that a record gets at most: those of a gibibyte.
  static constexpr int kMaxReferences = 8192;

  // The changes of one file that a seal leaves out.
  struct Part {
    client::Hold hold;
    ItemOverlay items;
  };
  // One of the records that *release* a file. Only one has the items: the puts for which it has no
  // room go into earlier ones, and the drops into later ones.
  struct Release {
    uint64_t ino = 0;
    TreePlan plan{};
    client::Commit commit{};
    bool has_items = false;
    bool is_last = false;
  };

  explicit HeldFiles(const TreeStore* tree) : tree_(tree) {}

  // Reads the files that an earlier process has left.
  Status Load();

  const HoldSet& files() const { return files_; }
  const ItemOverlay& items() const { return items_; }
  // As in TreeStore, with the changes of the files.
  Result<std::optional<client::Item>> Get(ByteView pk, ByteView ck) const {
    return items_.Get(*tree_, pk, ck);
  }
  Result<client::ScanPage> Scan(ByteView pk, ByteView begin, ByteView end, uint32_t limit) const {
    return items_.Scan(*tree_, pk, begin, end, limit);
  }
  // Whether a held file has put the reference.
  Result<bool> Puts(const replication::ChunkId& id, const replication::ChunkRef& ref) const;
  // Adds all their references to `record`.
  Status AddReferences(pb::Record* record) const;

  // Plans to keep the parts, and takes their references out of `seal`. Returns the puts among them.
  Result<std::vector<pb::Reference>> PlanKeeping(const std::vector<Part>& parts, pb::Record* seal,
                                                 TreePlan* plan) const;
  // Follows the batch of that plan.
  void Keep(const std::vector<Part>& parts);

  // Adds to `record` the next new chunks that may go ahead of their files, at most `limit`, and
  // does not offer them again.
  Status TakeAhead(size_t limit, pb::Record* record);

  // Adds the changes to `record`, which has its dot.
  Result<Release> PlanRelease(uint64_t ino, pb::Record* record) const;
  // Follows the batch of that plan.
  void Finish(const Release& release);

 private:
  Status PlanKeptPut(pb::Reference put, TreePlan* plan) const;
  // Returns whether the drop need not wait for the release.
  Result<bool> PlanKeptDrop(const pb::Reference& drop, TreePlan* plan) const;

  const TreeStore* tree_;
  HoldSet files_;
  ItemOverlay items_;
  std::map<uint64_t, Bytes> sent_up_to_;  // by inode: the key of the last put that has gone ahead
};

}  // namespace kvfs::journal
