#include "kvcore/model/transaction.h"

#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "kvcore/base/coding.h"
#include "kvcore/model/cluster_items.h"
#include "kvcore/model/filesystem_keys.h"
#include "kvcore/model/merged_work.h"
#include "kvcore/model/messages.h"
#include "kvcore/versioning/hybrid_clock.h"
#include "kvcore/versioning/merge.h"

namespace kvfs::replication {
namespace {

using versioning::Sibling;
using versioning::VersionedValue;

constexpr int64_t kSweepMillis = 30'000;
constexpr uint64_t kMaxItemBytes = 16u << 20;

// Without siblings if there is none.
Result<VersionedValue> Current(ItemSource* items, ByteView key) {
  KVFS_ASSIGN_OR_RETURN(const std::optional<Bytes> stored, items->Read(key));
  return stored.has_value() ? versioning::Decode(*stored) : VersionedValue();
}

Result<VersionId> CurrentVersion(ItemSource* items, ByteView key) {
  KVFS_ASSIGN_OR_RETURN(const std::optional<Bytes> stored, items->Read(key));
  if (!stored.has_value()) {
    return VersionId{};
  }
  KVFS_ASSIGN_OR_RETURN(const VersionedValue value, versioning::Decode(*stored));
  return IdOf(value);
}

bool NamesVersion(const Assert& assertion) {
  return assertion.kind == Assert::Kind::kVersion || assertion.kind == Assert::Kind::kAbsent;
}

class Planner {
 public:
  Planner(const Txn& txn, const TxnContext& context, ItemSource* items)
      : txn_(txn), context_(context), items_(items), prefix_(PkPrefix(context.place, txn.pk)) {}

  Result<TxnPlan> Plan() {
    for (size_t i = 0; i < txn_.asserts.size(); ++i) {
      KVFS_ASSIGN_OR_RETURN(const bool holds, Holds(txn_.asserts[i]));
      if (!holds) {
        plan_.failed_assert = i;
        return std::move(plan_);
      }
    }
    plan_.version = {context_.dot.epoch, context_.dot.counter};
    plan_.writes.reserve(txn_.writes.size() + txn_.work_puts.size() + txn_.work_erases.size() + 1);
    KVFS_ASSIGN_OR_RETURN(const Overtaken overtaken, FindOvertaken());
    plan_.is_overtaken = !overtaken.empty();
    if (plan_.is_overtaken) {
      KVFS_RETURN_IF_ERROR(ListAsMerged(overtaken));
    }
    for (const Write& write : txn_.writes) {
      if (const auto seen = overtaken.find(write.ck); seen != overtaken.end()) {
        KVFS_RETURN_IF_ERROR(WriteBeside(write, seen->second));
      } else if (!write.kept.empty()) {
        KVFS_RETURN_IF_ERROR(WriteKeepingSiblings(write));
      } else if (write.kind == Write::Kind::kErase) {
        Erase(Key(write.ck));
      } else if (write.ck.starts_with(kIntentTag)) {
        KVFS_RETURN_IF_ERROR(PutIntent(write));
      } else {
        KVFS_RETURN_IF_ERROR(Put(Key(write.ck), write.value));
      }
    }
    for (const WorkKey& work : txn_.work_erases) {
      Erase(WorkLineKey(work));
    }
    for (const auto& [work, value] : txn_.work_puts) {
      KVFS_RETURN_IF_ERROR(Put(WorkLineKey(work), value));
    }
    if (!context_.keep_state && MayTakeTheLastItem()) {
      KVFS_RETURN_IF_ERROR(Put(WorkItemKey(context_.work_place, SweepLine()), {}));
    }
    if (txn_.set_strong.has_value()) {
      StoreWrite& strong = plan_.writes.emplace_back();
      strong.kind = *txn_.set_strong ? StoreWrite::Kind::kPut : StoreWrite::Kind::kDelete;
      strong.key = Key(kStrongCk);
    }
    KVFS_RETURN_IF_ERROR(AdvanceState());
    return std::move(plan_);
  }

 private:
  // Items that are no longer what a prepared transaction has found: by ck, the version it found.
  using Overtaken = std::map<Bytes, VersionId>;

  Bytes Key(ByteView ck) const {
    Bytes key;
    key.reserve(prefix_.size() + ck.size());
    key.append(prefix_).append(ck);
    return key;
  }

  // Where the pk has several homes its lines are part of it, so that they are where it is; each
  // home makes the partition's index of them.
  Bytes WorkLineKey(const WorkKey& work) const {
    return context_.keep_state ? Key(kPkWorkCk + WorkCk(work))
                               : WorkItemKey(context_.work_place, work);
  }

  Result<bool> Holds(const Assert& assertion) {
    const Bytes key = Key(assertion.ck);
    if (assertion.kind == Assert::Kind::kPrefixEmpty) {
      // A check for intents can name, as its version, the operation of one that it passes (rule
      // 33).
      Bytes passed;
      if (assertion.version != VersionId{}) {
        passed = key;
        PutBigEndian64(&passed, assertion.version.high);
        PutBigEndian64(&passed, assertion.version.low);
      }
      const auto counts = [&passed](ByteView found) { return found != passed; };
      KVFS_ASSIGN_OR_RETURN(const bool any, items_->AnyKey(key, PrefixEnd(key), counts));
      return !any;
    }
    KVFS_ASSIGN_OR_RETURN(const VersionId current, CurrentVersion(items_, key));
    switch (assertion.kind) {
      case Assert::Kind::kAbsent:
        return current == VersionId{};
      case Assert::Kind::kPresent:
        return current != VersionId{};
      default:
        return current == assertion.version;
    }
  }

  Status Put(Bytes key, ByteView value) {
    Bytes encoded;
    if (context_.one_actor) {
      versioning::EncodeLone(context_.dot, context_.time, value, &encoded);
    } else {
      KVFS_ASSIGN_OR_RETURN(const VersionedValue current, Current(items_, key));
      versioning::Encode(
          Supersede(current, Sibling{context_.dot, context_.time, false, Bytes(value)}), &encoded);
    }
    StoreWrite& write = plan_.writes.emplace_back();
    write.key = std::move(key);
    write.value = std::move(encoded);
    return Status::Ok();
  }

  Status WriteKeepingSiblings(const Write& write) {
    KVFS_ASSIGN_OR_RETURN(VersionedValue value, Current(items_, Key(write.ck)));
    std::erase_if(value.siblings, [&](const Sibling& sibling) {
      return !std::ranges::contains(write.kept, sibling.dot) || sibling.dot == context_.dot;
    });
    if (write.kind == Write::Kind::kPut) {
      value.siblings.push_back({context_.dot, context_.time, false, write.value});
      std::ranges::sort(value.siblings, {}, &Sibling::dot);
      value.context = versioning::Join(value.context, {context_.dot});
    }
    if (value.siblings.empty()) {
      Erase(Key(write.ck));
      return Status::Ok();
    }
    StoreWrite& put = plan_.writes.emplace_back();
    put.key = Key(write.ck);
    versioning::Encode(value, &put.value);
    return Status::Ok();
  }

  // Returns nullopt if the item is absent or malformed.
  Result<std::optional<pb::Intent>> ReadIntent(ByteView ck) {
    KVFS_ASSIGN_OR_RETURN(const VersionedValue stored, Current(items_, Key(ck)));
    pb::Intent intent;
    const bool is_valid =
        !IsAbsent(stored) && intent.ParseFromString(versioning::Winner(stored.siblings).value);
    return is_valid ? std::optional(std::move(intent)) : std::nullopt;
  }

  // Stores an intent with a version for every item that it will write, so that FindOvertaken() also
  // protects the items for which the client has named none.
  Status PutIntent(const Write& write) {
    pb::Intent intent;
    if (!intent.ParseFromString(write.value)) {
      return Put(Key(write.ck), write.value);  // the client that decodes it reports the damage
    }
    pb::SubmitRequest& prepared = *intent.mutable_txn();
    // A renewed intent has not seen what was merged since it was first stored.
    KVFS_ASSIGN_OR_RETURN(const std::optional<pb::Intent> earlier, ReadIntent(write.ck));
    if (earlier.has_value()) {
      *prepared.mutable_asserts() = earlier->txn().asserts();
    }
    std::set<Bytes> done;
    for (const Assert& assertion : TxnOf(prepared).asserts) {
      if (NamesVersion(assertion)) {
        done.insert(assertion.ck);
      }
    }
    for (const Write& now : txn_.writes) {  // their present versions end with this transaction
      done.insert(now.ck);
    }
    for (const pb::Entry& later : prepared.entries()) {
      if (done.insert(later.ck()).second) {
        KVFS_ASSIGN_OR_RETURN(const VersionId version, CurrentVersion(items_, Key(later.ck())));
        pb::Assert* const seen = prepared.add_asserts();
        seen->set_kind(static_cast<uint32_t>(Assert::Kind::kVersion));
        seen->set_ck(later.ck());
        seen->set_version_high(version.high);
        seen->set_version_low(version.low);
      }
    }
    return Put(Key(write.ck), intent.SerializeAsString());
  }

  // Of a transaction that carries out an intent, whose erasure stands last. An intent holds off
  // nobody on another side of the network (doc/design/replication.md, rule 30).
  Result<Overtaken> FindOvertaken() {
    Overtaken overtaken;
    if (txn_.writes.size() < 2 || txn_.writes.back().kind != Write::Kind::kErase ||
        !txn_.writes.back().ck.starts_with(kIntentTag)) {
      return overtaken;
    }
    KVFS_ASSIGN_OR_RETURN(const auto intent, ReadIntent(txn_.writes.back().ck));
    if (!intent.has_value()) {
      return overtaken;
    }
    const auto written = FinalValues(txn_);
    for (const Assert& found : TxnOf(intent->txn()).asserts) {
      // The other kinds say that a directory exists or is empty, which the job then looks into.
      if (NamesVersion(found) && !written.contains(found.ck)) {
        continue;
      }
      KVFS_ASSIGN_OR_RETURN(const bool holds, Holds(found));
      if (!holds) {
        overtaken[found.ck] = found.version;
      }
    }
    return overtaken;
  }

  // As a merge would have it: what was written since stays, against an erasure too.
  Status WriteBeside(const Write& write, const VersionId& seen) {
    if (write.kind == Write::Kind::kErase) {
      return Status::Ok();
    }
    KVFS_ASSIGN_OR_RETURN(const VersionedValue current, Current(items_, Key(write.ck)));
    VersionedValue value = Supersede(current, {context_.dot, context_.time, false, write.value});
    for (const Sibling& other : current.siblings) {
      // An equal value is no conflict: a restored intent may have been applied before (rule 33).
      if (!other.tombstone && VersionId{other.dot.epoch, other.dot.counter} != seen &&
          other.value != write.value) {
        value.siblings.push_back(other);
      }
    }
    std::ranges::sort(value.siblings, {}, &Sibling::dot);
    StoreWrite& put = plan_.writes.emplace_back();
    put.key = Key(write.ck);
    versioning::Encode(value, &put.value);
    return Status::Ok();
  }

  Status ListAsMerged(const Overtaken& overtaken) {
    MergedWork work;
    for (const auto& [ck, seen] : overtaken) {
      work.items.push_back({ck, MergedItem::kSiblings});
    }
    return Put(WorkLineKey(MergedWorkKey(txn_.pk, context_.dot)), EncodeMergedWork(work));
  }

  // Only a transaction that erases and puts nothing can.
  bool MayTakeTheLastItem() const {
    return !txn_.writes.empty() &&
           std::all_of(txn_.writes.begin(), txn_.writes.end(),
                       [](const Write& write) { return write.kind == Write::Kind::kErase; });
  }

  // Looking walks over what was deleted, so it is done once for all that go in half a minute.
  WorkKey SweepLine() const {
    const int64_t now = versioning::MillisOf(context_.time);
    return {(now / kSweepMillis + 1) * kSweepMillis, kSweepWork, txn_.pk};
  }

  // This node owns everything alone, so nobody could bring the item back: no tombstone.
  void Erase(Bytes key) {
    StoreWrite& write = plan_.writes.emplace_back();
    write.kind = StoreWrite::Kind::kDelete;
    write.key = std::move(key);
  }

  Status AdvanceState() {
    const Bytes key = Key(ByteView(&kStateCk, 1));
    KVFS_ASSIGN_OR_RETURN(const std::optional<Bytes> stored, items_->Read(key));
    if (stored.has_value()) {
      KVFS_ASSIGN_OR_RETURN(plan_.previous, DecodePkState(*stored));
    }
    plan_.next = After(plan_.previous, context_.epoch);
    StoreWrite& write = plan_.writes.emplace_back();
    write.key = key;
    EncodePkState(plan_.next, &write.value);
    return Status::Ok();
  }

  const Txn& txn_;
  const TxnContext& context_;
  ItemSource* const items_;
  const Bytes prefix_;
  TxnPlan plan_;
};

Status CheckWork(const WorkKey& work) {
  if (work.id.empty() || work.id.size() > kMaxWorkIdBytes) {
    return Status::InvalidArgument("the id of a background job must be 1 to 64 bytes long");
  }
  if (work.kind == kSweepWork) {
    return Status::InvalidArgument("the kind of background job is reserved for internal use");
  }
  return Status::Ok();
}

}  // namespace

Status CheckTxn(const Txn& txn) {
  KVFS_RETURN_IF_ERROR(CheckUserPk(txn.pk));
  for (const Assert& assertion : txn.asserts) {
    KVFS_RETURN_IF_ERROR(CheckUserCk(assertion.ck));
  }
  for (const Write& write : txn.writes) {
    KVFS_RETURN_IF_ERROR(CheckUserCk(write.ck));
    if (write.value.size() > kMaxItemBytes) {
      return Status::InvalidArgument("an item cannot exceed 16 MiB");
    }
    // Intents and the items of a subtree's border are checked as lone values.
    if (!write.kept.empty() && IsFilesystemPk(txn.pk)) {
      return Status::InvalidArgument("a write to an item of the filesystem cannot keep siblings");
    }
  }
  for (const auto& [work, value] : txn.work_puts) {
    KVFS_RETURN_IF_ERROR(CheckWork(work));
    if (value.size() > kMaxItemBytes) {
      return Status::InvalidArgument("a background job cannot exceed 16 MiB");
    }
  }
  for (const WorkKey& work : txn.work_erases) {
    KVFS_RETURN_IF_ERROR(CheckWork(work));
  }
  return Status::Ok();
}

std::map<Bytes, const Bytes*> FinalValues(const Txn& txn) {
  std::map<Bytes, const Bytes*> values;
  for (const Write& write : txn.writes) {
    values[write.ck] = write.kind == Write::Kind::kPut ? &write.value : nullptr;
  }
  for (const WorkKey& job : txn.work_erases) {
    values[kPkWorkCk + WorkCk(job)] = nullptr;
  }
  for (const auto& [job, value] : txn.work_puts) {
    values[kPkWorkCk + WorkCk(job)] = &value;
  }
  return values;
}

Result<TxnPlan> PlanTxn(const Txn& txn, const TxnContext& context, ItemSource* items) {
  return Planner(txn, context, items).Plan();
}

}  // namespace kvfs::replication
