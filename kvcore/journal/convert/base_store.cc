#include "kvcore/journal/convert/base_store.h"

#include "kvcore/base/hash.h"
#include "kvcore/journal/convert/base_item.h"
#include "kvcore/journal/log/keys.h"
#include "kvcore/model/messages.h"
#include "kvcore/model/pk_items.h"
#include "kvcore/model/store_items.h"

namespace kvfs::journal {
namespace {

using replication::PrefixEnd;
using replication::WriteOf;

Bytes BaseKeyName(ByteView pk) { return TablePrefix(Table::kBaseKey).append(pk); }
Bytes BaseItemName(ByteView pk, ByteView ck) { return PkKey(Table::kBaseItem, pk).append(ck); }

template <typename Message>
Result<Message> ParseBaseRow(ByteView value) {
  Message message;
  if (!message.ParseFromArray(value.data(), static_cast<int>(value.size()))) {
    return Status::Corruption("malformed item from before the conversion");
  }
  return message;
}

template <typename Message>
Result<Message> ReadBaseRow(replication::LocalStore* store, const Bytes& name) {
  KVFS_ASSIGN_OR_RETURN(const auto stored, replication::StoreItems(store).Read(name));
  return ParseBaseRow<Message>(stored.value_or(Bytes()));
}

}  // namespace

Status BaseStore::Load() {
  replication::LocalStore* const store = journal_->store();
  KVFS_ASSIGN_OR_RETURN(stored_, ReadBaseRow<pb::BaseState>(store, TablePrefix(Table::kBaseState)));
  is_retired_ = stored_.is_retired();
  const Bytes table = TablePrefix(Table::kBaseKey);
  const auto rows = store->Scan(table, PrefixEnd(table));
  for (; rows->Valid(); rows->Next()) {
    KVFS_ASSIGN_OR_RETURN(const auto key, ParseBaseRow<pb::BaseKey>(rows->value()));
    keys_digest_ += DigestOf(rows->key().substr(table.size()), key);
  }
  return rows->status();
}

// ---- State ----

pb::BaseState BaseStore::state() const {
  // The floor rises only after the base is retired, so it is read first.
  const Counts floor = is_retired_ ? Counts() : journal_->extent().floor.ToCounts();
  pb::BaseState state;
  const std::lock_guard lock(mutex_);
  state.set_is_retired(stored_.is_retired());
  state.set_digest(stored_.is_retired()
                       ? stored_.digest()
                       : keys_digest_ + SipHash24({}, replication::EncodeCounts(floor)));
  return state;
}

bool BaseStore::is_erased() const {
  const std::lock_guard lock(mutex_);
  return stored_.is_erased();
}

bool BaseStore::IsSharedWith(env::NodeId peer) const {
  const pb::BaseState own = state();
  const std::lock_guard lock(mutex_);
  const auto reported = stored_.reported().find(peer);
  return own.is_retired() ||
         (reported != stored_.reported().end() && reported->second == own.digest());
}

Status BaseStore::Save(const pb::BaseState& next) {
  std::vector<replication::StoreWrite> writes(
      1, WriteOf(TablePrefix(Table::kBaseState), replication::SerializeInOrder(next)));
  KVFS_RETURN_IF_ERROR(journal_->store()->Apply(std::move(writes), {}).status());
  stored_ = next;
  is_retired_ = next.is_retired();
  return Status::Ok();
}

Result<bool> BaseStore::NoteDigest(env::NodeId peer, uint64_t digest) {
  assert(journal_->is_derived() && "the row of the state says that the tree is derived");
  const std::lock_guard lock(mutex_);
  const auto reported = stored_.reported().find(peer);
  if (stored_.is_retired() ||
      (reported != stored_.reported().end() && reported->second == digest)) {
    return false;
  }
  pb::BaseState next = stored_;
  (*next.mutable_reported())[peer] = digest;
  KVFS_RETURN_IF_ERROR(Save(next));
  return true;
}

Status BaseStore::Switch() {
  return journal_->BeginDeriving({WriteOf(TablePrefix(Table::kBaseState), Bytes())});
}

Status BaseStore::Retire(uint64_t digest) {
  pb::BaseState next;
  next.set_digest(digest);
  next.set_is_retired(true);
  const std::lock_guard lock(mutex_);
  return stored_.is_retired() ? Status::Ok() : Save(next);
}

Status BaseStore::MarkErased() {
  const std::lock_guard lock(mutex_);
  assert(stored_.is_retired());
  pb::BaseState next = stored_;
  next.set_is_erased(true);
  return Save(next);
}

// ---- Reading ----

Result<pb::BaseKey> BaseStore::KeyOf(ByteView pk) const {
  return ReadBaseRow<pb::BaseKey>(journal_->store(), BaseKeyName(pk));
}

Result<pb::BaseItem> BaseStore::ItemOf(ByteView pk, ByteView ck) const {
  return ReadBaseRow<pb::BaseItem>(journal_->store(), BaseItemName(pk, ck));
}

Result<pb::BasePage> BaseStore::ReadPage(const pb::BaseRequest& request, size_t max_bytes) const {
  pb::BasePage page;
  const bool lists_keys = request.pk().empty();
  const Bytes prefix = lists_keys ? BaseKeyName({}) : BaseItemName(request.pk(), {});
  std::unique_ptr<replication::StoreIterator> rows;
  {
    const auto lock = journal_->LockTree();
    if (!lists_keys) {
      KVFS_ASSIGN_OR_RETURN(*page.add_keys()->mutable_known(), KeyOf(request.pk()));
    } else if (request.after().empty()) {
      replication::ToProto(journal_->extent().floor.ToCounts(), page.mutable_floor());
    }
    rows = journal_->store()->Scan(prefix + request.after() + '\0', PrefixEnd(prefix));
  }
  if (is_retired_) {  // it is being erased
    return Status::Unavailable("the peer no longer has the files from before the conversion");
  }
  for (size_t bytes = 0; rows->Valid() && bytes < max_bytes; rows->Next()) {
    const Bytes name(rows->key().substr(prefix.size()));
    bytes += rows->key().size() + rows->value().size();
    if (lists_keys) {
      pb::BasePage::Key* const key = page.add_keys();
      key->set_pk(name);
      KVFS_ASSIGN_OR_RETURN(*key->mutable_known(), ParseBaseRow<pb::BaseKey>(rows->value()));
    } else {
      pb::BasePage::Item* const item = page.add_items();
      item->set_ck(name);
      KVFS_ASSIGN_OR_RETURN(*item->mutable_values(), ParseBaseRow<pb::BaseItem>(rows->value()));
    }
  }
  KVFS_RETURN_IF_ERROR(rows->status());
  page.set_more(rows->Valid());
  return page;
}

// ---- Joining ----

Status BaseStore::JoinPart(const BasePart& part, const pb::BaseKey& own, Joined* joined) const {
  const Bytes prefix = BaseItemName(part.pk, {});
  const auto rows = journal_->store()->Scan(
      prefix + part.begin, part.end.empty() ? PrefixEnd(prefix) : prefix + part.end);
  const pb::BaseItem absent;
  for (auto other = part.items.begin(); rows->Valid() || other != part.items.end();) {
    const ByteView own_ck = rows->Valid() ? rows->key().substr(prefix.size()) : ByteView();
    const bool is_own = rows->Valid() && (other == part.items.end() || own_ck <= other->first);
    const Bytes ck(is_own ? own_ck : other->first);
    const bool is_theirs = other != part.items.end() && other->first == ck;
    const ByteView stored = is_own ? rows->value() : ByteView();
    KVFS_ASSIGN_OR_RETURN(const auto before, ParseBaseRow<pb::BaseItem>(stored));
    const pb::BaseItem& theirs = is_theirs ? other->second : absent;
    KVFS_ASSIGN_OR_RETURN(pb::BaseItem after, JoinItems({own, before}, {part.key, theirs}));
    if (after.SerializeAsString() != stored) {
      (*joined)[{part.pk, ck}] = std::move(after);
    }
    if (is_own) {
      rows->Next();
    }
    std::advance(other, is_theirs ? 1 : 0);
  }
  return rows->status();
}

Result<TreePlan> BaseStore::PlanTree(const Joined& joined) {
  const client::OldItems before =
      [this](const client::ItemKey& key) -> Result<std::vector<client::Sibling>> {
    KVFS_ASSIGN_OR_RETURN(const pb::BaseItem item, ItemOf(key.pk, key.ck));
    return ShownIn(item);
  };
  const client::OldItems after = [&](const client::ItemKey& key) {
    const auto found = joined.find({key.pk, key.ck});
    return found != joined.end() ? ShownIn(found->second) : before(key);
  };
  std::vector<client::ItemKey> changed;
  changed.reserve(joined.size());
  for (const auto& [name, item] : joined) {
    changed.emplace_back(name.first, name.second);
  }
  return journal_->PlanImport(changed, before, after, journal_->actor() + ++imports_);
}

Status BaseStore::Join(const std::vector<BasePart>& parts) {
  if (is_retired_ || !journal_->has_tree()) {
    return CopyingError();
  }
  Joined joined;
  std::vector<replication::StoreWrite> writes;
  uint64_t digest = keys_digest_;
  for (const BasePart& part : parts) {
    KVFS_ASSIGN_OR_RETURN(const pb::BaseKey own, KeyOf(part.pk));
    KVFS_RETURN_IF_ERROR(JoinPart(part, own, &joined));
    if (part.end.empty()) {
      const pb::BaseKey key = JoinKeys(own, part.key);
      digest += DigestOf(part.pk, key) - DigestOf(part.pk, own);
      writes.push_back(WriteOf(BaseKeyName(part.pk), key.SerializeAsString()));
    }
  }
  TreePlan plan;
  if (!joined.empty()) {
    KVFS_ASSIGN_OR_RETURN(plan, PlanTree(joined));
  }
  for (const auto& [name, item] : joined) {
    writes.push_back(
        WriteOf(BaseItemName(name.first, name.second),
                item.ByteSizeLong() > 0 ? std::optional(item.SerializeAsString()) : std::nullopt));
  }
  std::ranges::move(writes, std::back_inserter(plan.writes));
  KVFS_RETURN_IF_ERROR(journal_->ApplyImport(std::move(plan)));
  keys_digest_ = digest;
  return Status::Ok();
}

}  // namespace kvfs::journal
