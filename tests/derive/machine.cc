#include "tests/derive/machine.h"

#include <ranges>
#include <set>
#include <utility>

#include "kvcore/base/coding.h"
#include "kvcore/journal/log/keys.h"
#include "kvcore/journal/log/preconditions.h"

namespace kvfs::fs::derive {

class Machine::CountingRules final : public FilesystemRules {
 public:
  // The parts are tiny, so that nearly every union and quota takes several.
  explicit CountingRules(uint64_t* reads)
      : FilesystemRules(nullptr, /*slots_per_part=*/1), reads_(reads) {}

  Result<client::Translation> Translate(const std::vector<client::Txn>& txns,
                                        const client::RecordId& record,
                                        client::TreeReader* tree) const override {
    Reader reader(tree, reads_);
    return FilesystemRules::Translate(txns, record, &reader);
  }
  Result<client::TreeEffects> Apply(ByteView facts, const client::RecordId& record,
                                    client::TreeReader* tree) const override {
    Reader reader(tree, reads_);
    return FilesystemRules::Apply(facts, record, &reader);
  }
  Result<client::TreeEffects> ApplyNextPart(client::TreeReader* tree) const override {
    Reader reader(tree, reads_);
    return FilesystemRules::ApplyNextPart(&reader);
  }

 private:
  struct Reader final : client::TreeReader {
    Reader(client::TreeReader* tree, uint64_t* count) : base(tree), reads(count) {}

    Result<SipHashKey> NameKey() override { return base->NameKey(); }
    Result<std::optional<Bytes>> GetRow(ByteView key) override {
      ++*reads;
      return base->GetRow(key);
    }
    Status ScanRows(ByteView prefix, const Visit& visit) override {
      return ScanRowsFrom(prefix, prefix, visit);
    }
    Status ScanRowsFrom(ByteView prefix, ByteView first, const Visit& visit) override {
      return base->ScanRowsFrom(prefix, first, [&](ByteView key, ByteView value) {
        ++*reads;
        return visit(key, value);
      });
    }
    Result<std::optional<Bytes>> GetItem(ByteView pk, ByteView ck) override {
      ++*reads;
      return base->GetItem(pk, ck);
    }

    client::TreeReader* const base;
    uint64_t* const reads;
  };

  uint64_t* const reads_;
};

// Takes only the clock and inode numbers from the store below.
class Machine::Client final : public client::ForwardingClient, public client::ChangeFeed {
 public:
  Client(client::Client* base, Machine* machine) : ForwardingClient(base), machine_(machine) {}

  bool derives_tree() const override { return true; }
  client::HybridTime Now() override {
    return machine_->latest_ = std::max(base()->Now(), machine_->latest_ + 1);
  }
  client::Capabilities capabilities() override {
    client::Capabilities offered = ForwardingClient::capabilities();
    offered.change_feed = this;
    return offered;
  }
  void SetChangeListener(client::ChangeListener listener) override {
    machine_->listener_ = std::move(listener);
  }

  Task<client::CommitResult> Submit(client::Commit commit) override {
    for (const client::ChunkPut& put : commit.chunks) {
      if (put.data.has_value()) {
        (*machine_->chunks_)[put.id] = *put.data;
      }
    }
    co_return machine_->Append(commit, Now());
  }

  using Found = Result<std::vector<std::optional<client::Item>>>;
  Task<Result<std::optional<client::Item>>> Get(client::ItemKey key) override {
    co_return machine_->burst_->Get(key.pk, key.ck);
  }
  Task<Found> GetMany(std::vector<client::ItemKey> keys) override {
    std::vector<std::optional<client::Item>> items;
    for (const client::ItemKey& key : keys) {
      KVFS_CO_ASSIGN_OR_RETURN(items.emplace_back(), machine_->burst_->Get(key.pk, key.ck));
    }
    co_return items;
  }
  Task<Found> GetRecent(std::vector<client::ItemKey> keys) override {
    return GetMany(std::move(keys));
  }
  Task<Result<client::ScanPage>> Scan(Bytes pk, Bytes begin, Bytes end, uint32_t limit) override {
    co_return machine_->burst_->Scan(pk, begin, end, limit);
  }
  Task<Result<client::ScanPage>> ScanRecent(Bytes pk, Bytes begin, Bytes end,
                                            uint32_t limit) override {
    return Scan(std::move(pk), std::move(begin), std::move(end), limit);
  }
  Task<Result<Bytes>> ReadChunk(client::ChunkId id, uint64_t offset, uint64_t size) override {
    const Bytes& chunk = machine_->chunks_->at(id);
    co_return chunk.substr(std::min<uint64_t>(offset, chunk.size()), size);
  }
  Task<Result<std::vector<client::WorkItem>>> DueWork(int64_t now_millis, uint32_t limit) override {
    if (machine_->burst_->has_jobs()) {
      machine_->SealBurst();
    }
    KVFS_CO_ASSIGN_OR_RETURN(auto jobs, machine_->tree_->DueWork(now_millis, limit));
    for (client::WorkItem& job : jobs) {
      job.visits = replication::Visits::kComplete;  // a test decides when they are due
    }
    co_return jobs;
  }
  Result<int64_t> NextWorkDue(int64_t after_millis) override {
    return machine_->tree_->NextWorkDue(after_millis);
  }

 private:
  Machine* const machine_;
};

Machine::Machine(uint64_t number, const Machine* parent, Checks checks)
    : number_(number),
      checks_(checks),
      chunks_(parent != nullptr ? parent->chunks_
                                : std::make_shared<std::map<client::ChunkId, Bytes>>()) {
  const auto wrap = [this, parent](client::Client* base) {
    if (rules_ == nullptr) {
      rules_ = std::make_unique<CountingRules>(&reads_);
      oracle_.emplace(base->info().name_hash_key);
      tree_.emplace(&store_, rules_.get(), base->info().name_hash_key);
      burst_.emplace(&*tree_);
      if (parent != nullptr) {
        ReceiveAllOf(*parent);
      }
    }
    client_ = std::make_unique<Client>(base, this);
    return client_.get();
  };
  side_ = std::make_unique<ConflictSide>(number, testing::Contents(), SideOptions(), wrap);
}

Machine::~Machine() { side_.reset(); }

bool Machine::Has(const Record& record) const {
  const auto count = counts_.find(record.actor());
  return count != counts_.end() && count->second >= record.counter();
}

bool Machine::CanReceive(const Record& record) const {
  return !Has(record) && std::ranges::all_of(record.deps(), [this](const auto& dependency) {
    const auto count = counts_.find(dependency.actor());
    return dependency.count() <= (count != counts_.end() ? count->second : 0);
  });
}

void Machine::Receive(const Record& record) {
  ASSERT_TRUE(CanReceive(record));
  Seal();
  Result<journal::TreePlan> plan = tree_->PlanRecord(record);
  std::vector<client::Change> changes;
  while (true) {
    ASSERT_TRUE(plan.ok()) << plan.status().message();
    for (const auto& [name, value] : plan->items) {
      changes.push_back({.pk = name.first, .cks = {name.second}});
    }
    if (!plan->is_unfinished) {
      break;
    }
    writes_ += plan->writes.size();
    ASSERT_TRUE(store_.Apply(std::move(plan->writes), {}).ok());
    Record head;
    plan = tree_->PlanNextPart(&head);
  }
  Store(record, std::move(*plan));
  if (listener_) {
    listener_(changes);
  }
}

void Machine::ReceiveAllOf(const Machine& other) {
  for (const Record& record : other.log_) {
    if (!Has(record)) {
      Receive(record);
    }
  }
}

Record Machine::NewRecord(client::HybridTime time) const {
  Record record;
  record.set_actor(actor_);
  record.set_counter((counts_.contains(actor_) ? counts_.at(actor_) : 0) + 1);
  record.set_time(time);
  record.set_order(log_.size() + 1);
  for (const auto& [actor, count] : counts_) {
    replication::pb::BranchCount* const dependency = record.add_deps();
    dependency->set_actor(actor);
    dependency->set_count(count);
  }
  return record;
}

client::CommitResult Machine::Append(const client::Commit& commit, client::HybridTime time) {
  if (!burst_->empty() && JoinsBurst(commit)) {
    return AddToBurst(commit, time);
  }
  SealBurst();
  if (JoinsBurst(commit)) {
    return AddToBurst(commit, time);
  }
  Record record = NewRecord(time);
  client::CommitResult result;
  Result<journal::TreePlan> plan = tree_->PlanCommit(commit.txns, &record, &result);
  result.status = plan.status();
  EXPECT_TRUE(plan.ok() || plan.status().code() == Code::kConflict) << plan.status().message();
  if (plan.ok() && !plan->writes.empty()) {
    Store(record, std::move(*plan));
  }
  return result;
}

bool Machine::JoinsBurst(const client::Commit& commit) {
  const auto has_writes = [](const client::Txn& txn) {
    return !txn.writes.empty() || !txn.work_puts.empty() || !txn.work_erases.empty();
  };
  if (!allows_bursts_ || std::ranges::none_of(commit.txns, has_writes)) {
    return false;
  }
  const Result<bool> joins = burst_->Admit(commit.txns);
  EXPECT_TRUE(joins.ok()) << joins.status().message();
  return joins.ok() && *joins;
}

client::CommitResult Machine::AddToBurst(const client::Commit& commit, client::HybridTime time) {
  client::CommitResult result;
  result.status = journal::CheckPreconditions(*burst_, commit.txns, &result);
  if (result.status.ok()) {
    Record unsealed = NewRecord(time);
    EXPECT_TRUE(store_.Apply({burst_->PlanCommit(commit.txns, &unsealed)}, {}).ok());
    result.versions.assign(commit.txns.size(), burst_->Add(std::move(unsealed)));
  }
  return result;
}

void Machine::SealBurst() {
  if (burst_->empty()) {
    return;
  }
  Record record = NewRecord(0);
  Result<journal::Burst::Seal> seal = burst_->PlanSeal(&record);
  burst_->Clear();
  ASSERT_TRUE(seal.ok()) << seal.status().message();
  for (const auto& [name, value] : seal->plan.items) {
    sealed_.push_back({.pk = name.first, .cks = {name.second}});
  }
  for (const client::Txn& txn : seal->commit.txns) {
    for (const client::Write& write : txn.writes) {
      sealed_.push_back({.pk = txn.pk, .cks = {write.ck}});
    }
  }
  Store(record, std::move(seal->plan));
}

void Machine::Seal() {
  SealBurst();
  const std::vector<client::Change> changes = std::exchange(sealed_, {});
  if (listener_ && !changes.empty()) {
    listener_(changes);
  }
}

void Machine::Crash() {
  constexpr uint64_t kActorsApart = 100;  // more than there are machines
  const bool was_empty = burst_->empty();
  actor_ += kActorsApart;
  burst_.emplace(&*tree_);
  const Status loaded = burst_->Load(&store_);
  ASSERT_TRUE(loaded.ok()) << loaded.message();
  EXPECT_EQ(burst_->empty(), was_empty);
  Seal();
}

void Machine::Store(const Record& record, journal::TreePlan plan) {
  writes_ += plan.writes.size();
  ASSERT_TRUE(store_.Apply(std::move(plan.writes), {}).ok());
  log_.push_back(record);
  counts_[record.actor()] = record.counter();
  latest_ = std::max(latest_, record.time());
  oracle_->Apply(record.facts(), {record.time(), {record.actor(), record.counter()}});
  if (checks_ == Checks::kEachRecord) {
    ExpectOracle();
  }
}

Items Machine::items() const {
  const Bytes prefix = journal::TablePrefix(journal::Table::kTreeItem);
  Items items;
  auto& store = const_cast<testing::MemoryLocalStore&>(store_);
  for (const auto rows = store.Scan(prefix, replication::PrefixEnd(prefix)); rows->Valid();
       rows->Next()) {
    ByteView ck = rows->key().substr(prefix.size());
    ByteView pk;
    if (GetLengthPrefixed(&ck, &pk) && rules_->IsDerived(pk, ck)) {
      items[{Bytes(pk), Bytes(ck)}] = versioning::Decode(rows->value())->siblings.front().value;
    }
  }
  return items;
}

void Machine::ExpectOracle() {
  if (!::testing::Test::HasFailure()) {
    EXPECT_EQ(testing::FirstDifference(oracle_->Derive(), items()), "") << "on machine " << number_;
  }
}

void Machine::ExpectSound() {
  std::set<Bytes> unique = std::ranges::to<std::set>(burst_->PartitionKeys());
  for (const auto& [name, value] : items()) {
    unique.insert(name.first);
  }
  const std::vector<Bytes> pks(unique.begin(), unique.end());
  const auto report =
      vfs().Await(CheckFilesystem(client(), vfs().store().env(), HomesAmong(pks), false));
  ASSERT_TRUE(report.ok());
  for (const FsckProblem& problem : report->problems) {
    ADD_FAILURE() << KindName(problem.kind) << " " << problem.where << " " << problem.text;
  }
}

int Machine::SetXattr(const std::string& path, const Bytes& name, const Bytes& value) {
  return vfs().Await(vfs()->SetXattr(vfs().Walk(path), name, value, 0, false)).value();
}

void Machine::Work(int days) {
  vfs().Advance(days * int64_t{86'400'000'000});
  EXPECT_EQ(vfs().Await(vfs()->RunWorkNow()).value(), 0);
}

}  // namespace kvfs::fs::derive
