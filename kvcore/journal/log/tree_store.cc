#include "kvcore/journal/log/tree_store.h"

#include <algorithm>

#include "kvcore/base/coding.h"
#include "kvcore/journal/log/keys.h"
#include "kvcore/journal/log/preconditions.h"
#include "kvcore/journal/log/record.h"
#include "kvcore/model/cluster_settings.h"
#include "kvcore/model/pk_items.h"
#include "kvcore/model/realm.h"
#include "kvcore/model/store_items.h"
#include "kvcore/model/transaction.h"

namespace kvfs::journal {
namespace {

using versioning::Sibling;
using versioning::VersionedValue;

bool IsJobCk(ByteView ck) { return ck.starts_with(replication::kPkWorkCk); }

// Jobs lie in the order in which they are due, whatever their pk.
Bytes TreeKey(ByteView pk, ByteView ck) {
  if (!IsJobCk(ck)) {
    return replication::TreePrefix(pk).append(ck);
  }
  ck.remove_prefix(ByteView(replication::kPkWorkCk).size());
  return TablePrefix(Table::kTreeJob).append(ck).append(pk) + static_cast<char>(pk.size());
}

Result<client::WorkKey> JobOfKey(ByteView key) {
  const size_t around = TablePrefix(Table::kTreeJob).size() + 1 + static_cast<uint8_t>(key.back());
  if (key.size() < around) {
    return Status::Corruption("the key of a job is malformed");
  }
  return replication::DecodeWorkCk(
      key.substr(TablePrefix(Table::kTreeJob).size(), key.size() - around));
}

client::Item ToItem(ByteView ck, VersionedValue value) {
  const client::VersionId version = versioning::IdOf(value);
  return {.ck = Bytes(ck), .version = version, .siblings = std::move(value.siblings)};
}

// Records arrive in causal order, so the siblings need no context beyond their own dots.
std::optional<Bytes> EncodeSiblings(std::vector<Sibling> siblings) {
  if (siblings.empty()) {
    return std::nullopt;
  }
  std::ranges::sort(siblings, {}, &Sibling::dot);
  VersionedValue value{.siblings = std::move(siblings), .context = {}};
  for (const Sibling& sibling : value.siblings) {
    if (!value.context.empty() && value.context.back().epoch == sibling.dot.epoch) {
      value.context.pop_back();
    }
    value.context.push_back(sibling.dot);
  }
  Bytes encoded;
  versioning::Encode(value, &encoded);
  return encoded;
}

bool Replaces(const pb::ItemChange& change, const Sibling& sibling) {
  return std::ranges::any_of(change.context(), [&](const replication::pb::BranchCount& seen) {
    return seen.actor() == sibling.dot.epoch && seen.count() >= sibling.dot.counter;
  });
}

// `job` tells the content jobs apart.
TreePlan PlanEffects(client::TreeEffects effects, const client::RecordId& id,
                     const client::Dot& job, const DotOfItem& dot_of = {}) {
  TreePlan plan{
      .writes = {}, .items = std::move(effects.items), .is_unfinished = effects.is_unfinished};
  for (const auto& [ino, change] : effects.contents) {
    plan.writes.push_back(ContentJobWrite(ino, change, job));
    plan.files_with_jobs.push_back({.home = change.home, .ino = ino});
  }
  for (auto& [ino, facts] : effects.salvage) {
    plan.writes.push_back(replication::WriteOf(NumberKey(Table::kSalvage, ino), std::move(facts)));
    plan.has_salvage = true;
  }
  for (auto& [key, value] : effects.rows) {
    plan.writes.push_back(
        replication::WriteOf(TablePrefix(Table::kTreeRow) + key, std::move(value)));
  }
  for (const auto& [name, value] : plan.items) {
    std::optional<Bytes> encoded;
    if (value.has_value()) {
      const client::Dot dot = dot_of ? dot_of(name.first, name.second, *value) : id.dot;
      versioning::EncodeLone(dot, id.time, *value, &encoded.emplace());
    }
    plan.writes.push_back(
        replication::WriteOf(TreeKey(name.first, name.second), std::move(encoded)));
  }
  return plan;
}

void PlanPlainItem(const Bytes& pk, const Bytes& ck, std::vector<Sibling> siblings,
                   TreePlan* plan) {
  if (!IsJobCk(ck)) {
    plan->items[{pk, ck}] = siblings.empty() ? std::nullopt : std::optional(siblings.back().value);
  } else if (const auto job = replication::DecodePkWorkCk(ck); job.ok() && !siblings.empty()) {
    plan->first_job_millis = std::min(plan->first_job_millis, job->due_millis);
  }
  plan->writes.push_back(
      replication::WriteOf(TreeKey(pk, ck), EncodeSiblings(std::move(siblings))));
}

}  // namespace

replication::StoreWrite ContentJobWrite(uint64_t ino, const client::ContentChange& change,
                                        const client::Dot& record) {
  pb::ContentJob job;
  job.set_ino(ino);
  job.set_home(change.home);
  job.set_actor(record.epoch);
  job.set_counter(record.counter);
  for (const client::ChunkDrop& chunk : change.released) {
    *job.add_released() = ToReference(chunk);
  }
  Bytes key = NumberKey(Table::kContentJob, ino);
  PutBigEndian64(&key, record.epoch);
  PutBigEndian64(&key, record.counter);
  return replication::WriteOf(std::move(key), job.SerializeAsString());
}

class TreeStore::Reader final : public client::TreeReader {
 public:
  explicit Reader(const TreeStore* tree) : tree_(tree) {}

  uint64_t Self() const override { return tree_->self_; }

  Result<SipHashKey> NameKey() override {
    if (tree_->name_key_.has_value()) {
      return *tree_->name_key_;
    }
    KVFS_ASSIGN_OR_RETURN(const auto item, replication::ClusterSettings(tree_->store_).Get());
    replication::pb::ClusterInfo info;
    if (!item.has_value() || !info.ParseFromString(item->value())) {
      return Status::Unavailable("this node has not received the cluster's settings yet");
    }
    return tree_->name_key_.emplace(SipHashKey{info.name_hash_k0(), info.name_hash_k1()});
  }

  Result<std::optional<Bytes>> GetRow(ByteView key) override {
    return replication::StoreItems(tree_->store_).Read(TablePrefix(Table::kTreeRow).append(key));
  }

  Status ScanRows(ByteView prefix, const Visit& visit) override {
    return ScanRowsFrom(prefix, prefix, visit);
  }

  Status ScanRowsFrom(ByteView prefix, ByteView first, const Visit& visit) override {
    const Bytes table = TablePrefix(Table::kTreeRow);
    const auto rows =
        tree_->store_->Scan(table + Bytes(first), replication::PrefixEnd(table + Bytes(prefix)));
    while (rows->Valid() && visit(rows->key().substr(table.size()), rows->value())) {
      rows->Next();
    }
    return rows->status();
  }

  Result<std::optional<Bytes>> GetItem(ByteView pk, ByteView ck) override {
    KVFS_ASSIGN_OR_RETURN(VersionedValue value, tree_->Read(pk, ck));
    return value.siblings.empty() ? std::nullopt
                                  : std::optional(std::move(value.siblings[0].value));
  }

 private:
  const TreeStore* const tree_;
};

// ---- Reading ----

Result<VersionedValue> TreeStore::Read(ByteView pk, ByteView ck) const {
  KVFS_ASSIGN_OR_RETURN(const auto stored, replication::StoreItems(store_).Read(TreeKey(pk, ck)));
  return stored.has_value() ? versioning::Decode(*stored) : VersionedValue();
}

Result<std::vector<client::ChunkDrop>> TreeStore::TopChunks(const client::ChunkRef& file,
                                                            client::TreeRules::Kept kept) const {
  Reader reader(this);
  return rules_->TopChunks(file.ino, file.home, kept, &reader);
}

Result<bool> TreeStore::LacksBytes(const client::ChunkRef& file) const {
  Reader reader(this);
  return rules_->LacksBytes(file, &reader);
}

Result<Bytes> TreeStore::InlineBytes(const client::ChunkRef& file) const {
  Reader reader(this);
  return rules_->InlineBytes(file, &reader);
}

// A chunk above level 0 has only hashes, and the machine that reclaims the file reads it.
Result<bool> TreeStore::IsDeletedData(const client::ChunkRef& ref) const {
  if (ref.level > 0) {
    return false;
  }
  KVFS_ASSIGN_OR_RETURN(const auto chunks, TopChunks(ref, client::TreeRules::Kept::kUnlessDeleted));
  return chunks.empty();
}

Result<std::optional<client::HybridTime>> TreeStore::DeletionTime(
    const client::ChunkRef& file) const {
  Reader reader(this);
  return rules_->DeletionTime(file, &reader);
}

Result<std::optional<client::Item>> TreeStore::Get(ByteView pk, ByteView ck) const {
  KVFS_ASSIGN_OR_RETURN(VersionedValue value, Read(pk, ck));
  return value.siblings.empty() ? std::nullopt : std::optional(ToItem(ck, std::move(value)));
}

Result<client::ScanPage> TreeStore::Scan(ByteView pk, ByteView begin, ByteView end,
                                         uint32_t limit) const {
  const Bytes prefix = replication::TreePrefix(pk);
  const auto rows = store_->Scan(
      prefix + Bytes(begin), end.empty() ? replication::PrefixEnd(prefix) : prefix + Bytes(end));
  client::ScanPage page;
  for (; rows->Valid() && page.items.size() < limit; rows->Next()) {
    KVFS_ASSIGN_OR_RETURN(VersionedValue value, versioning::Decode(rows->value()));
    page.items.push_back(ToItem(rows->key().substr(prefix.size()), std::move(value)));
  }
  page.more = rows->Valid();
  KVFS_RETURN_IF_ERROR(rows->status());
  return page;
}

Result<std::vector<client::WorkItem>> TreeStore::DueWork(
    int64_t now_millis, uint32_t limit, const std::optional<client::WorkKey>& after) const {
  const Bytes prefix = TablePrefix(Table::kTreeJob);
  const Bytes begin =
      after.has_value() ? replication::PrefixEnd(prefix + replication::WorkCk(*after)) : prefix;
  const auto rows = store_->Scan(begin, replication::PrefixEnd(prefix));
  std::vector<client::WorkItem> due;
  for (; rows->Valid() && due.size() < limit; rows->Next()) {
    KVFS_ASSIGN_OR_RETURN(client::WorkKey key, JobOfKey(rows->key()));
    if (key.due_millis > now_millis) {
      break;
    }
    KVFS_ASSIGN_OR_RETURN(VersionedValue value, versioning::Decode(rows->value()));
    const client::Item job = ToItem({}, std::move(value));
    due.push_back({.key = std::move(key), .value = job.value(), .dot = job.siblings.back().dot});
  }
  KVFS_RETURN_IF_ERROR(rows->status());
  return due;
}

Result<int64_t> TreeStore::NextWorkDue(int64_t after_millis) const {
  const Bytes prefix = TablePrefix(Table::kTreeJob);
  const auto rows = store_->Scan(prefix + replication::WorkCk({.due_millis = after_millis + 1}),
                                 replication::PrefixEnd(prefix));
  KVFS_RETURN_IF_ERROR(rows->status());
  if (!rows->Valid()) {
    return INT64_MAX;
  }
  KVFS_ASSIGN_OR_RETURN(const client::WorkKey next, JobOfKey(rows->key()));
  return next.due_millis;
}

// ---- Records that came with a copy ----

Status TreeStore::Trim(pb::Record* record) const {
  Reader reader(this);
  KVFS_ASSIGN_OR_RETURN(std::optional<Bytes> facts, rules_->Withhold(record->facts(), &reader));
  if (facts.has_value()) {
    record->set_facts(std::move(*facts));
    record->set_is_trimmed(true);
  }
  const std::unique_ptr<client::CopyFilter> filter = rules_->NewCopyFilter();
  for (pb::KeyChange& key : *record->mutable_keys()) {
    for (pb::ItemChange& change : *key.mutable_items()) {
      KVFS_ASSIGN_OR_RETURN(const VersionedValue stored, Read(key.pk(), change.ck()));
      if (!change.erase() &&
          !std::ranges::contains(stored.siblings, change.value(), &Sibling::value)) {
        KVFS_ASSIGN_OR_RETURN(std::optional<Bytes> value,
                              filter->FilterItem(key.pk(), change.ck(), change.value()));
        change.set_value(std::move(value).value_or(Bytes()));
      }
    }
  }
  return Status::Ok();
}

// A clone puts its references, without a stamp, before it has a record. No job knows of those.
Result<bool> TreeStore::CoversPuts(const pb::Record& record) const {
  if (record.puts().empty() || record.has_put_stamp()) {
    return true;
  }
  KVFS_ASSIGN_OR_RETURN(const auto chunks,
                        TopChunks(RefOf(record.puts(0)), client::TreeRules::Kept::kAll));
  return !chunks.empty();
}

// ---- Planning ----

Status TreeStore::AddPlainChange(ByteView pk, const Bytes& ck, const Bytes* value,
                                 pb::Record* record) const {
  KVFS_ASSIGN_OR_RETURN(const VersionedValue before, Read(pk, ck));
  if (value == nullptr && before.siblings.empty()) {
    return Status::Ok();
  }
  if (record->keys().empty() || record->keys().rbegin()->pk() != pk) {
    record->add_keys()->set_pk(Bytes(pk));
  }
  pb::ItemChange* const change = record->mutable_keys()->rbegin()->add_items();
  change->set_ck(ck);
  change->set_erase(value == nullptr);
  change->set_value(value != nullptr ? *value : Bytes());
  for (const client::Dot& seen : before.context) {
    replication::pb::BranchCount* const entry = change->add_context();
    entry->set_actor(seen.epoch);
    entry->set_count(seen.counter);
  }
  return Status::Ok();
}

Result<TreePlan> TreeStore::PlanCommit(const std::vector<client::Txn>& txns, pb::Record* record,
                                       client::CommitResult* result) const {
  KVFS_RETURN_IF_ERROR(CheckPreconditions(*this, txns, result));
  return PlanChecked(txns, record, result);
}

Result<TreePlan> TreeStore::PlanChecked(const std::vector<client::Txn>& txns, pb::Record* record,
                                        client::CommitResult* result) const {
  KVFS_ASSIGN_OR_RETURN(TreePlan plan, PlanWrites(txns, record));
  for (const client::Txn& txn : txns) {
    // A mount remembers what it has put, under this version. So that must be what the tree shows.
    client::VersionId& version = result->versions.emplace_back(
        client::VersionId{.high = record->actor(), .low = record->counter()});
    for (const auto& [ck, value] : replication::FinalValues(txn)) {
      if (rules_->IsDerived(txn.pk, ck) && value != nullptr && !value->empty()) {
        const auto derived = plan.items.find({txn.pk, ck});
        if (derived == plan.items.end() || derived->second != *value) {
          version = kOutdatedVersion;
        }
      }
    }
  }
  return plan;
}

Result<TreePlan> TreeStore::PlanWrites(const std::vector<client::Txn>& txns, pb::Record* record,
                                       const DotOfItem& dot_of) const {
  const client::RecordId id{{record->actor(), record->counter()}, record->time()};
  Reader reader(this);
  KVFS_ASSIGN_OR_RETURN(client::Translation translation, rules_->Translate(txns, id, &reader));
  return PlanTranslation(std::move(translation), txns, record, dot_of);
}

Result<TreePlan> TreeStore::PlanTranslation(client::Translation translation,
                                            const std::vector<client::Txn>& txns,
                                            pb::Record* record, const DotOfItem& dot_of) const {
  record->set_facts(std::move(translation.facts));

  const Bytes no_value;
  std::map<std::pair<ByteView, Bytes>, const Bytes*> plain;
  for (const auto& [pk, job] : translation.jobs) {
    plain[{pk, replication::kPkWorkCk + replication::WorkCk(job)}] = &no_value;
  }
  for (const client::Txn& txn : txns) {
    if (txn.set_strong.has_value()) {
      plain[{kStrongKeysPk, StrongKeyCk(txn.pk)}] = *txn.set_strong ? &no_value : nullptr;
    }
    for (const auto& [ck, value] : replication::FinalValues(txn)) {
      if (!rules_->IsDerived(txn.pk, ck)) {
        plain[{txn.pk, ck}] = value;
      }
    }
  }
  for (const auto& [name, value] : plain) {
    KVFS_RETURN_IF_ERROR(AddPlainChange(name.first, name.second, value, record));
  }
  return Plan(*record, std::move(translation.effects), dot_of);
}

Result<bool> TreeStore::Ask(client::BurstRule* rule, const std::vector<client::Txn>& txns) const {
  Reader reader(this);
  return rule->Admit(txns, &reader);
}

Result<TreePlan> TreeStore::PlanRecord(const pb::Record& record) const {
  Reader reader(this);
  const client::RecordId id{{record.actor(), record.counter()}, record.time()};
  KVFS_ASSIGN_OR_RETURN(client::TreeEffects effects, rules_->Apply(record.facts(), id, &reader));
  KVFS_ASSIGN_OR_RETURN(TreePlan plan, Plan(record, std::move(effects)));
  if (plan.is_unfinished) {
    pb::Record head = record;
    head.clear_facts();
    head.clear_keys();
    head.clear_puts();
    head.clear_drops();
    plan.writes.push_back(
        replication::WriteOf(TablePrefix(Table::kUnfinished), head.SerializeAsString()));
  }
  return plan;
}

Result<TreePlan> TreeStore::PlanNextPart(pb::Record* head) const {
  KVFS_ASSIGN_OR_RETURN(const Bytes stored, store_->Get(TablePrefix(Table::kUnfinished)));
  KVFS_ASSIGN_OR_RETURN(*head, ParseRecord(stored));
  Reader reader(this);
  KVFS_ASSIGN_OR_RETURN(client::TreeEffects effects, rules_->ApplyNextPart(&reader));
  KVFS_ASSIGN_OR_RETURN(TreePlan plan, Plan(*head, std::move(effects)));
  if (!plan.is_unfinished) {
    plan.writes.push_back(replication::WriteOf(TablePrefix(Table::kUnfinished), std::nullopt));
  }
  return plan;
}

Result<TreePlan> TreeStore::PlanSalvage(const pb::Record& record) const {
  Reader reader(this);
  client::TreeEffects effects;
  KVFS_ASSIGN_OR_RETURN(effects.salvage, rules_->SalvageFor(record.facts(), &reader));
  return PlanEffects(std::move(effects), {}, {});
}

Result<TreePlan> TreeStore::PlanRestatement(ByteView salvage, pb::Record* record) const {
  Reader reader(this);
  const client::RecordId id{DotOf(*record), record->time()};
  KVFS_ASSIGN_OR_RETURN(client::Translation translation, rules_->Restate(salvage, id, &reader));
  return PlanTranslation(std::move(translation), {}, record);
}

Result<TreePlan> TreeStore::PlanRetraction(const client::Dot& repeat, ByteView facts,
                                           pb::Record* record) const {
  Reader reader(this);
  const client::RecordId id{DotOf(*record), record->time()};
  KVFS_ASSIGN_OR_RETURN(client::Translation translation,
                        rules_->Retract(facts, repeat, id, &reader));
  return PlanTranslation(std::move(translation), {}, record);
}

Result<TreePlan> TreeStore::PlanRestore(const client::ChunkRef& file, ByteView supplied,
                                        const client::RecordId& id) const {
  Reader reader(this);
  KVFS_ASSIGN_OR_RETURN(client::TreeEffects effects, rules_->RestoreBytes(file, supplied, &reader));
  effects.contents.clear();  // the file has its job already
  return PlanEffects(std::move(effects), id, {});
}

Result<TreePlan> TreeStore::PlanWithholding(const client::ChunkRef& file,
                                            const client::RecordId& id) const {
  Reader reader(this);
  KVFS_ASSIGN_OR_RETURN(client::Withholding withholding, rules_->WithholdDeleted(file, &reader));
  TreePlan plan = PlanEffects(std::move(withholding.effects), id, id.dot);
  const std::unique_ptr<client::CopyFilter> filter = rules_->NewCopyFilter();
  for (const client::ItemKey& prefix : withholding.plain_prefixes) {
    KVFS_ASSIGN_OR_RETURN(
        client::ScanPage page,
        Scan(prefix.pk, prefix.ck, replication::PrefixEnd(prefix.ck), UINT32_MAX));
    for (client::Item& item : page.items) {
      for (Sibling& sibling : item.siblings) {  // the dots stay, so that erasures still meet them
        KVFS_ASSIGN_OR_RETURN(std::optional<Bytes> value,
                              filter->FilterItem(prefix.pk, item.ck, std::move(sibling.value)));
        sibling.value = std::move(value).value_or(Bytes());
      }
      PlanPlainItem(prefix.pk, item.ck, std::move(item.siblings), &plan);
    }
  }
  return plan;
}

Result<TreePlan> TreeStore::Plan(const pb::Record& record, client::TreeEffects effects,
                                 const DotOfItem& dot_of) const {
  const client::Dot dot{record.actor(), record.counter()};
  TreePlan plan = PlanEffects(std::move(effects), {dot, record.time()}, dot, dot_of);
  for (const pb::KeyChange& key : record.keys()) {
    for (const pb::ItemChange& change : key.items()) {
      if (rules_->IsDerived(key.pk(), change.ck())) {
        return Status::Corruption("a record writes an item that is derived");
      }
      KVFS_ASSIGN_OR_RETURN(VersionedValue value, Read(key.pk(), change.ck()));
      // A change replaces only the values that its author has seen, so concurrent records commute.
      std::erase_if(value.siblings, std::bind_front(Replaces, std::cref(change)));
      if (!change.erase()) {
        value.siblings.push_back({dot, record.time(), /*tombstone=*/false, change.value()});
      }
      PlanPlainItem(key.pk(), change.ck(), std::move(value.siblings), &plan);
    }
  }
  return plan;
}

Status TreeStore::CheckRealm(const TreePlan& plan, const replication::Realm& realm) const {
  if (realm.is_everything()) {
    return Status::Ok();
  }
  replication::StoreItems items(store_);
  // The derived items count, and not the commit's, because a fact can change items elsewhere.
  for (const auto& [name, value] : plan.items) {
    if (replication::HomeOfPk(realm.pk_tag, name.first).has_value()) {
      KVFS_ASSIGN_OR_RETURN(const bool is_inside, IsOfRealm(&items, name.first, realm));
      if (!is_inside) {
        return Status::ReadOnly(
            "the client's key is restricted to a subtree, and the change is not");
      }
    }
  }
  return Status::Ok();
}

// ---- Converting ----

Status TreeStore::ImportPlain(client::ItemKey key, const std::vector<Sibling>& before,
                              const std::vector<Sibling>& after, TreePlan* plan) const {
  if (key.ck == replication::kStrongCk) {
    key = {kStrongKeysPk, StrongKeyCk(key.pk)};
  } else if (rules_->IsExact(key.pk, key.ck)) {  // as if it was taken without a majority
    key.ck.append(2 * sizeof(uint64_t), '\0');
  }
  const auto lacks = [](const std::vector<Sibling>& values, const Sibling& one) {
    return !std::ranges::contains(values, one.dot, &Sibling::dot);
  };
  KVFS_ASSIGN_OR_RETURN(VersionedValue value, Read(key.pk, key.ck));
  std::erase_if(value.siblings,
                [&](const Sibling& one) { return !lacks(before, one) && lacks(after, one); });
  for (const Sibling& one : after) {
    if (lacks(before, one) && lacks(value.siblings, one)) {
      value.siblings.push_back(one);
    }
  }
  PlanPlainItem(key.pk, key.ck, std::move(value.siblings), plan);
  return Status::Ok();
}

Result<TreePlan> TreeStore::PlanImport(const std::vector<client::ItemKey>& changed,
                                       const client::OldItems& before,
                                       const client::OldItems& after,
                                       const client::RecordId& id) const {
  std::vector<client::ItemKey> derived;
  std::vector<client::ItemKey> plain;
  for (const client::ItemKey& key : changed) {
    const Result<client::WorkKey> job = key.ck.starts_with(replication::kPkWorkCk)
                                            ? replication::DecodePkWorkCk(key.ck)
                                            : Status::NotFound("it is an item");
    const bool is_obsolete =
        job.ok() ? rules_->IsObsoleteJob(*job) : rules_->IsObsoleteItem(key.pk, key.ck);
    if (!is_obsolete) {
      (rules_->IsDerived(key.pk, key.ck) ? derived : plain).push_back(key);
    }
  }
  Reader reader(this);
  KVFS_ASSIGN_OR_RETURN(client::TreeEffects effects,
                        rules_->Import(derived, before, after, &reader));
  // No record has released the chunks, so their drops wait for none.
  TreePlan plan = PlanEffects(std::move(effects), id, {id.dot.epoch, 0});
  for (const client::ItemKey& key : plain) {
    KVFS_ASSIGN_OR_RETURN(const std::vector<Sibling> old_values, before(key));
    KVFS_ASSIGN_OR_RETURN(const std::vector<Sibling> new_values, after(key));
    KVFS_RETURN_IF_ERROR(ImportPlain(key, old_values, new_values, &plan));
  }
  return plan;
}

}  // namespace kvfs::journal
