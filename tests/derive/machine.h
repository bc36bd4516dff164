// Machine: a real mount on a TreeStore in memory, without a network. A test decides which records
// it receives, and when. After each record, its items are compared with those of WholeTree.
#pragma once

#include <map>
#include <memory>
#include <vector>

#include "fs/resolver/scenarios/conflict_test_support.h"
#include "fs/tree/filesystem_rules.h"
#include "kvcore/journal/log/burst.h"
#include "kvcore/journal/log/tree_store.h"
#include "tests/support/whole_tree.h"

namespace kvfs::fs::derive {

using Record = journal::pb::Record;
using Counts = std::map<uint64_t, uint64_t>;  // how many records of each machine

class Machine {
 public:
  enum class Checks : uint8_t { kEachRecord, kNone };

  // A machine with a `parent` begins with all its records, and shares its chunks.
  explicit Machine(uint64_t number, const Machine* parent = nullptr,
                   Checks checks = Checks::kEachRecord);
  ~Machine();

  ConflictSide* operator->() { return side_.get(); }
  testing::TestVfs& vfs() { return side_->vfs; }
  client::Client* client() { return &vfs().cluster(); }

  uint64_t number() const { return number_; }
  const std::vector<Record>& log() const { return log_; }
  const Counts& counts() const { return counts_; }
  bool Has(const Record& record) const;
  // Whether the record is new, and the machine has all that its author had.
  bool CanReceive(const Record& record) const;
  void Receive(const Record& record);
  void ReceiveAllOf(const Machine& other);

  // From now on a commit waits in a burst where it can, as in Journal::Append(). Until then each
  // one is a record.
  void AllowBursts() { allows_bursts_ = true; }
  const journal::Burst& burst() const { return *burst_; }
  const journal::TreeStore& tree() const { return *tree_; }
  // Makes the record of the burst, and has the mount read all that the seals have changed again.
  void Seal();
  // The same as after a restart: from the stored commits, and under another actor.
  void Crash();

  // The derived items.
  Items items() const;
  size_t inode_count() const { return oracle_->inode_count(); }
  uint64_t writes() const { return writes_; }  // to the local store
  uint64_t reads() const { return reads_; }    // of rows and items, by the rules
  testing::MemoryLocalStore& store() { return store_; }
  void ExpectOracle();
  void ExpectSound();

  int SetXattr(const std::string& path, const Bytes& name, const Bytes& value);
  // Joins logs, and runs the jobs that are due after so many more days.
  void Work(int days = 0);

 private:
  class Client;
  class CountingRules;

  Record NewRecord(client::HybridTime time) const;
  client::CommitResult Append(const client::Commit& commit, client::HybridTime time);
  bool JoinsBurst(const client::Commit& commit);
  client::CommitResult AddToBurst(const client::Commit& commit, client::HybridTime time);
  void SealBurst();
  void Store(const Record& record, journal::TreePlan plan);

  const uint64_t number_;
  uint64_t actor_ = number_;
  const Checks checks_;
  const std::shared_ptr<std::map<client::ChunkId, Bytes>> chunks_;
  testing::MemoryLocalStore store_;
  std::unique_ptr<client::TreeRules> rules_;
  std::optional<journal::TreeStore> tree_;
  std::optional<journal::Burst> burst_;
  bool allows_bursts_ = false;
  std::vector<client::Change> sealed_;  // since the last Seal()
  std::optional<testing::WholeTree> oracle_;
  std::vector<Record> log_;
  Counts counts_;
  client::HybridTime latest_ = 0;
  uint64_t writes_ = 0;
  uint64_t reads_ = 0;
  client::ChangeListener listener_;
  std::unique_ptr<Client> client_;
  std::unique_ptr<ConflictSide> side_;
};

}  // namespace kvfs::fs::derive
