// TreeStore: the items of a node whose tree is derived (doc/design/local-first.md). It reads them,
// and plans the writes by which a record changes them; the caller applies those in one batch.
//
// Borrows its parts. Thread-safe, but nothing else may change the tree between a plan and its
// batch.
#pragma once

#include <functional>
#include <vector>

#include "kvcore/api/tree_rules.h"
#include "kvcore/model/keys.h"
#include "kvcore/model/local_store.h"
#include "kvcore/proto/journal.pb.h"

namespace kvfs::journal {

struct TreePlan {
  std::vector<replication::StoreWrite> writes;
  // The items that change, with one of their new values. Jobs are left out.
  std::map<std::pair<Bytes, Bytes>, std::optional<Bytes>> items;
  std::vector<client::ChunkRef> files_with_jobs{};  // content jobs
  bool has_salvage = false;
  bool is_unfinished = false;            // as in client::TreeEffects
  int64_t first_job_millis = INT64_MAX;  // when the earliest of the new jobs is due
};

// Returns the write that leaves a content job for a file. `record` tells the jobs of one file
// apart.
replication::StoreWrite ContentJobWrite(uint64_t ino, const client::ContentChange& change,
                                        const client::Dot& record);

// No item has it, so a mount that builds on it reads the item again.
inline constexpr client::VersionId kOutdatedVersion{.high = 0, .low = 1};

// Returns the dot under which a derived item is to be stored.
using DotOfItem = std::function<client::Dot(ByteView pk, ByteView ck, ByteView value)>;

// Who a commit is made for. The default is this node's own mount.
struct Author {
  uint64_t session = 0;  // of a client without a journal
  replication::Realm realm{};
};

// The plain items of this key name the partition keys that are strong.
inline constexpr char kStrongKeysPk[] = "strong-keys";
inline Bytes StrongKeyCk(ByteView pk) { return Bytes(1, replication::kFirstUserCk).append(pk); }

class TreeStore {
 public:
  // Without `name_key`, it is read from the cluster's settings. `self` is as in TreeReader.
  TreeStore(replication::LocalStore* store, const client::TreeRules* rules,
            std::optional<SipHashKey> name_key = std::nullopt, uint64_t self = 0)
      : store_(store), rules_(rules), self_(self), name_key_(name_key) {}

  replication::LocalStore* store() const { return store_; }
  const client::TreeRules* rules() const { return rules_; }
  // As in TreeRules, for the file of a reference.
  Result<std::vector<client::ChunkDrop>> TopChunks(const client::ChunkRef& file,
                                                   client::TreeRules::Kept kept) const;
  Result<bool> LacksBytes(const client::ChunkRef& file) const;
  Result<Bytes> InlineBytes(const client::ChunkRef& file) const;
  // Whether the reference is to data of a file that is deleted, or has no chunks any more.
  Result<bool> IsDeletedData(const client::ChunkRef& ref) const;
  Result<std::optional<client::HybridTime>> DeletionTime(const client::ChunkRef& file) const;

  // These two are for a record that came with a copy of the tree.
  // Takes the inline bytes out of it that the tree does not have.
  Status Trim(pb::Record* record) const;
  // Whether the content jobs of the copy get all its chunks that are still needed.
  Result<bool> CoversPuts(const pb::Record& record) const;

  // As in Client.
  Result<std::optional<client::Item>> Get(ByteView pk, ByteView ck) const;
  Result<client::ScanPage> Scan(ByteView pk, ByteView begin, ByteView end, uint32_t limit) const;
  Result<std::vector<client::WorkItem>> DueWork(
      int64_t now_millis, uint32_t limit, const std::optional<client::WorkKey>& after = {}) const;
  Result<int64_t> NextWorkDue(int64_t after_millis) const;

  // Checks the preconditions and adds the changes to `record`, which has its dot and time. Fails
  // with kConflict if a precondition does not hold. Sets all of `result` but the status.
  Result<TreePlan> PlanCommit(const std::vector<client::Txn>& txns, pb::Record* record,
                              client::CommitResult* result) const;
  // The same for a commit whose preconditions hold.
  Result<TreePlan> PlanChecked(const std::vector<client::Txn>& txns, pb::Record* record,
                               client::CommitResult* result) const;
  // The same without a result. Without `dot_of`, all items get the record's dot.
  Result<TreePlan> PlanWrites(const std::vector<client::Txn>& txns, pb::Record* record,
                              const DotOfItem& dot_of = {}) const;
  // As BurstRule::Admit(), on this tree.
  Result<bool> Ask(client::BurstRule* rule, const std::vector<client::Txn>& txns) const;
  // Plans another actor's record, which must follow all that its author had.
  Result<TreePlan> PlanRecord(const pb::Record& record) const;
  // Plans the next part of the record whose plan was unfinished, also before a restart. Sets `head`
  // to that record without its changes.
  Result<TreePlan> PlanNextPart(pb::Record* head) const;
  // Plans to keep what the inodes of a record need, should a copy of another tree lack it.
  Result<TreePlan> PlanSalvage(const pb::Record& record) const;
  // As PlanCommit(), for the record that states one inode's salvage again.
  Result<TreePlan> PlanRestatement(ByteView salvage, pb::Record* record) const;
  // The same for the record that takes back the one with that dot and those facts.
  Result<TreePlan> PlanRetraction(const client::Dot& repeat, ByteView facts,
                                  pb::Record* record) const;
  // Plans to store a peer's InlineBytes(). `id` is new.
  Result<TreePlan> PlanRestore(const client::ChunkRef& file, ByteView supplied,
                               const client::RecordId& id) const;
  // Plans to take the inline bytes and the kept versions of a deleted file out. `id` is new.
  Result<TreePlan> PlanWithholding(const client::ChunkRef& file, const client::RecordId& id) const;
  // Plans a change of the base, as in TreeRules::Import(). `id` is new.
  Result<TreePlan> PlanImport(const std::vector<client::ItemKey>& changed,
                              const client::OldItems& before, const client::OldItems& after,
                              const client::RecordId& id) const;
  // Fails with kReadOnly if the plan changes a directory outside the realm, as an entry that names
  // another's file would.
  Status CheckRealm(const TreePlan& plan, const replication::Realm& realm) const;

 private:
  class Reader;

  Result<versioning::VersionedValue> Read(ByteView pk, ByteView ck) const;
  Status AddPlainChange(ByteView pk, const Bytes& ck, const Bytes* value, pb::Record* record) const;
  // Adds the translation to `record`, and the plain items of `txns`.
  Result<TreePlan> PlanTranslation(client::Translation translation,
                                   const std::vector<client::Txn>& txns, pb::Record* record,
                                   const DotOfItem& dot_of = {}) const;
  Result<TreePlan> Plan(const pb::Record& record, client::TreeEffects effects,
                        const DotOfItem& dot_of = {}) const;
  Status ImportPlain(client::ItemKey key, const std::vector<client::Sibling>& before,
                     const std::vector<client::Sibling>& after, TreePlan* plan) const;

  replication::LocalStore* const store_;
  const client::TreeRules* const rules_;
  const uint64_t self_;
  mutable std::optional<SipHashKey> name_key_;  // only plans use it, one at a time
};

}  // namespace kvfs::journal
