// Burst: the commits of this node's mount that no record holds yet (doc/design/local-first.md).
// Their items lie above the tree. It plans the writes that store a commit, and those of the *seal*,
// which turns all of them into one record; the caller applies those.
//
// Borrows the tree, which must not change while the burst has commits. Not thread-safe.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "kvcore/journal/log/burst_references.h"
#include "kvcore/journal/log/tree_store.h"

namespace kvfs::journal {

// Returns the record that has written the item with that dot, or that is going to.
Dot RecordOfItem(Dot item);

class Burst {
 public:
  // A seal holds off all commits, here and on each receiver, so it must be short.
  static constexpr size_t kMaxCommits = 512;
  static constexpr uint64_t kMaxBytes = 2U << 20;

  struct Seal {
    TreePlan plan;
    client::Commit commit;      // the last value of each item
    bool queues_drops = false;  // beyond those of the record
  };

  explicit Burst(const TreeStore* tree) : tree_(tree) {}

  // Reads the commits that an earlier process has left. No other can join them.
  Status Load(replication::LocalStore* store);

  bool empty() const { return commits_ == 0; }
  bool has_jobs() const { return !jobs_.empty(); }
  // Returns the dot that the seal was to get when the commits were made.
  const Dot& dot() const { return dot_; }
  const BurstReferences& references() const { return references_; }
  std::vector<Bytes> PartitionKeys() const;

  // As in TreeStore, with the effects of the commits.
  Result<std::optional<client::Item>> Get(ByteView pk, ByteView ck) const;
  Result<client::ScanPage> Scan(ByteView pk, ByteView begin, ByteView end, uint32_t limit) const;

  // Returns whether a commit with these transactions may be added next.
  Result<bool> Admit(const std::vector<client::Txn>& txns);
  // A commit is stored as the record that the seal is to be, but with its own chunk references and
  // with all its items as plain ones. Adds those items to `commit`, and returns the write.
  replication::StoreWrite PlanCommit(const std::vector<client::Txn>& txns,
                                     pb::Record* commit) const;
  // Shows a commit that has been stored. Returns the version of its items.
  client::VersionId Add(pb::Record commit);

  // Adds the time and the changes to `record`, which has its dot. The plan erases the commits.
  Result<Seal> PlanSeal(pb::Record* record) const;
  // Follows the batch of the seal.
  void Clear() { *this = Burst(tree_); }

 private:
  struct Change {
    std::optional<Bytes> value;  // nullopt erases
    Dot dot;
  };
  using Changes = std::map<Bytes, Change, std::less<>>;        // by ck
  using ChangesByKey = std::map<Bytes, Changes, std::less<>>;  // by pk

  const Change* Find(ByteView pk, ByteView ck) const;
  client::Item ItemOf(ByteView ck, const Change& change) const;
  Result<std::vector<client::Txn>> ToTxns() const;

  const TreeStore* tree_;
  std::unique_ptr<client::BurstRule> rule_;  // null once no commit can join
  ChangesByKey items_;
  ChangesByKey jobs_;
  BurstReferences references_;
  Dot dot_;
  client::HybridTime time_ = 0;  // of the latest commit
  size_t commits_ = 0;
  uint64_t bytes_ = 0;  // about those of the seal, with its new chunks
};

}  // namespace kvfs::journal
