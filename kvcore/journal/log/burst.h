// Burst: the commits of this node's mount that no record holds yet (doc/design/local-first.md).
// Their items lie above the tree and the held files. It plans the writes that store a commit, and
// those of the *seal*, which turns all of them into one record; the caller applies those.
//
// Borrows the tree, which must not change while the burst has commits. Not thread-safe.
#pragma once

#include <memory>
#include <optional>
#include <vector>

#include "kvcore/journal/log/burst_references.h"
#include "kvcore/journal/log/held_files.h"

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
    client::Commit commit;              // the last value of each item
    bool queues_drops = false;          // beyond those of the record
    std::vector<HeldFiles::Part> held;  // what it leaves out
    std::vector<pb::Reference> held_puts;
  };

  explicit Burst(const TreeStore* tree) : tree_(tree), held_(tree) {}

  // Reads the commits and held files that an earlier process has left. No other commit can join.
  Status Load(replication::LocalStore* store);
  // The same, but the seal is to have the held files too. It is for a store that is only read.
  Status LoadAsOne(replication::LocalStore* store);

  bool empty() const { return commits_ == 0; }
  bool has_jobs() const { return !jobs_.empty(); }
  // Returns the dot that the seal was to get when the commits were made.
  const Dot& dot() const { return dot_; }
  const HeldFiles& held() const { return held_; }
  HeldFiles* mutable_held() { return &held_; }
  // Whether the commits or an earlier burst have changes of the file that no record holds.
  bool HasChangesOf(const client::Hold& hold) const;
  // Whether such a change has put the reference, which the tree may not name yet.
  Result<bool> Puts(const replication::ChunkId& id, const replication::ChunkRef& ref) const;
  std::vector<Bytes> PartitionKeys() const;

  // As in TreeStore, with the effects of the commits.
  Result<std::optional<client::Item>> Get(ByteView pk, ByteView ck) const;
  Result<client::ScanPage> Scan(ByteView pk, ByteView begin, ByteView end, uint32_t limit) const;

  // Returns whether a commit with these transactions may be added next.
  Result<bool> Admit(const std::vector<client::Txn>& txns);
  // The same for one that changes only a held file, which needs no rule's consent.
  Result<bool> AdmitHeld(const std::vector<client::Txn>& txns);
  // A commit is stored as the record that the seal is to be, but with its own chunk references and
  // with all its items as plain ones. Adds those items to `commit`, and returns the write.
  replication::StoreWrite PlanCommit(const std::vector<client::Txn>& txns,
                                     pb::Record* commit) const;
  // Shows a commit that has been stored. Returns the version of its items.
  client::VersionId Add(pb::Record commit);

  // Adds the time and the changes to `record`, which has its dot, but leaves out those of `holds`.
  // These must include all held files. The plan erases the commits.
  Result<Seal> PlanSeal(pb::Record* record, const std::vector<client::Hold>& holds = {}) const;
  // Follows the batch of the seal, whose `held` it gets.
  void Clear(const std::vector<HeldFiles::Part>& held = {});

 private:
  Status LoadCommits(replication::LocalStore* store);
  bool HasRoom() const { return !is_loaded_ && commits_ < kMaxCommits && bytes_ < kMaxBytes; }
  // Returns the items that remain for the seal.
  ItemOverlay LeaveOut(const std::vector<client::Hold>& holds,
                       std::vector<HeldFiles::Part>* parts) const;
  Result<std::vector<client::Txn>> WithJobs(std::vector<client::Txn> items) const;

  const TreeStore* tree_;
  HeldFiles held_;
  std::unique_ptr<client::BurstRule> rule_;  // null once only held files can join
  ItemOverlay items_;
  ItemOverlay jobs_;
  BurstReferences references_;
  Dot dot_;
  client::HybridTime time_ = 0;  // of the latest commit
  size_t commits_ = 0;
  uint64_t bytes_ = 0;      // about those of the seal, with its new chunks
  bool is_loaded_ = false;  // the commits are an earlier process's
};

}  // namespace kvfs::journal
