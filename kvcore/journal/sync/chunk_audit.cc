#include "kvcore/journal/sync/chunk_audit.h"

#include <algorithm>

#include "kvcore/journal/log/entry_check.h"
#include "kvcore/journal/log/keys.h"
#include "kvcore/model/pk_items.h"
#include "kvcore/model/store_items.h"

namespace kvfs::journal {
namespace {

constexpr int64_t kAuditIdleMicros = 2'000'000;
constexpr int64_t kRepeatAuditMicros = 60'000'000;
constexpr int64_t kMinAuditPauseMicros = 1'000'000;
// The pause after an audit, as a multiple of its duration.
constexpr int64_t kAuditPauseFactor = 20;
constexpr int64_t kAuditSyncMicros = 5'000'000;
constexpr size_t kMaxLackingChunks = 1024;

}  // namespace

Status ChunkAudit::Load() {
  const Bytes prefix = TablePrefix(Table::kReceipt);
  const auto rows = shared_.journal->store()->Scan(prefix, replication::PrefixEnd(prefix));
  const std::lock_guard lock(mutex_);
  for (; rows->Valid(); rows->Next()) {
    KVFS_ASSIGN_OR_RETURN(const env::NodeId member, LastNumberOf(rows->key()));
    KVFS_ASSIGN_OR_RETURN(receipts_[member], ParseReceipt(rows->value()));
  }
  return rows->status();
}

const pb::Receipt* ChunkAudit::ReceiptOf(env::NodeId member) const {
  const auto found = receipts_.find(member);
  const std::optional<uint64_t> generation = shared_.progress->GenerationOf(member);
  const bool is_valid = found != receipts_.end() &&
                        (!generation.has_value() || generation == found->second.generation());
  return is_valid ? &found->second : nullptr;
}

bool ChunkAudit::HasReceipt(env::NodeId member) const {
  const std::lock_guard lock(mutex_);
  return ReceiptOf(member) != nullptr;
}

Result<bool> ChunkAudit::IsHeldBy(env::NodeId member, const replication::ChunkId& id,
                                  const replication::ChunkRef& ref) const {
  KVFS_ASSIGN_OR_RETURN(const std::optional<Dot> dot, shared_.chunks->DotOf(id, ref));
  if (!dot.has_value()) {
    return true;  // there is nothing to lose
  }
  const bool is_of_record = shared_.journal->HasApplied({{dot->epoch, dot->counter}});
  const std::lock_guard lock(mutex_);
  const pb::Receipt* const receipt = ReceiptOf(member);
  return receipt != nullptr && (is_of_record || dot->counter < receipt->mark()) &&
         !std::binary_search(receipt->lacking().begin(), receipt->lacking().end(), AsBytes(id));
}

bool ChunkAudit::IsInSync(env::NodeId member) const {
  return shared_.progress->Holds(member, shared_.journal->extent().applied);
}

bool ChunkAudit::IsDue(env::NodeId member) const {
  const std::optional<uint64_t> generation = shared_.progress->GenerationOf(member);
  const auto found = attempts_.find(member);
  if (!generation.has_value() || found == attempts_.end()) {
    return generation.has_value();
  }
  const Attempt& last = found->second;
  const int64_t waited = shared_.Now() - last.ended;
  if (waited < last.pause_micros) {
    return false;
  }
  if (generation != last.generation || shared_.chunks->put_count() != last.puts) {
    return true;
  }
  // The stream supplies missing chunks soon, anti-entropy later, and some are garbage here.
  return !last.is_clean &&
         (waited >= kRepeatAuditMicros || (!last.was_in_sync && IsInSync(member)));
}

std::vector<env::NodeId> ChunkAudit::DueMembers() const {
  std::vector<env::NodeId> members;
  // During a layout change, the difference may be the whole store.
  if (const auto all = shared_.members->Get();
      all->stores_everything && all->thin.empty() && all->electorate.sets.size() == 1) {
    members = shared_.progress->ReachableMembers();
    std::erase_if(members, [this](env::NodeId member) { return !IsDue(member); });
  }
  return members;
}

Task<void> ChunkAudit::Run() {
  const std::function<bool()> has_work = [this] { return !DueMembers().empty(); };
  while (!shared_.is_closing() && shared_.journal->tree() == nullptr) {
    const std::vector<env::NodeId> members = DueMembers();
    for (const env::NodeId member : members) {
      Attempt& attempt = attempts_[member];
      attempt.generation = shared_.progress->GenerationOf(member).value_or(0);
      attempt.puts = shared_.chunks->put_count();
      const bool was_in_sync = IsInSync(member);
      const int64_t began = shared_.Now();
      const Result<bool> is_clean = co_await Audit(member, attempt.generation);
      attempt.ended = shared_.Now();
      attempt.is_clean = is_clean.ok() && *is_clean;
      attempt.was_in_sync = is_clean.ok() && was_in_sync && IsInSync(member);
      attempt.pause_micros = std::max(
          kMinAuditPauseMicros, (is_clean.ok() ? kAuditPauseFactor : 1) * (attempt.ended - began));
      env::Job(shared_.jobs, kAuditJob, member).Report(is_clean.status(), attempt.pause_micros);
    }
    for (const auto& [member, attempt] : attempts_) {
      if (!shared_.progress->IsReachable(member)) {
        env::Job(shared_.jobs, kAuditJob, member).ReportIdle();
      }
    }
    (void)co_await shared_.changed->Await(has_work, kAuditIdleMicros);
    // Without a receipt, this node could free nothing once the member has left.
    const bool lacks_receipt =
        shared_.members->Get()->thin.empty() &&
        std::ranges::any_of(attempts_, [this](const auto& attempt) {
          return shared_.progress->IsReachable(attempt.first) && !HasReceipt(attempt.first);
        });
    co_await shared_.AwaitEvent(lacks_receipt ? env::BackOff(shared_.jobs) : env::kUntilWoken);
  }
  for (const auto& [member, attempt] : attempts_) {
    env::Job(shared_.jobs, kAuditJob, member).ReportIdle();
  }
}

Task<Result<bool>> ChunkAudit::Audit(env::NodeId member, uint64_t generation) {
  if (!HasReceipt(member)) {  // an outdated one would count again after a restart
    const Status deleted = co_await Save(member, nullptr);
    KVFS_CO_RETURN_IF_ERROR(deleted);
  }
  KVFS_CO_ASSIGN_OR_RETURN(const uint64_t mark, co_await shared_.chunks->Mark());
  KVFS_CO_ASSIGN_OR_RETURN(const auto lacking, co_await compare_(member));
  if (lacking.size() > kMaxLackingChunks) {
    co_return false;
  }
  Bytes nothing;
  const Result<Bytes> synced = co_await shared_.peers->Call(member, replication::Method::kSync,
                                                            std::move(nothing), kAuditSyncMicros);
  KVFS_CO_RETURN_IF_ERROR(synced.status());
  pb::Receipt receipt;
  receipt.set_generation(generation);
  receipt.set_mark(mark);
  for (const replication::ChunkId& id : lacking) {
    receipt.add_lacking(Bytes(AsBytes(id)));
  }
  const Status saved = co_await Save(member, &receipt);
  KVFS_CO_RETURN_IF_ERROR(saved);
  co_return lacking.empty();
}

Task<Status> ChunkAudit::Save(env::NodeId member, const pb::Receipt* receipt) {
  replication::LocalStore* const store = shared_.journal->store();
  const Bytes key = NumberKey(Table::kReceipt, member);
  const std::optional<Bytes> value =
      receipt == nullptr ? std::nullopt : std::optional(receipt->SerializeAsString());
  KVFS_CO_ASSIGN_OR_RETURN(const auto stored, replication::StoreItems(store).Read(key));
  if (stored == value) {
    co_return Status::Ok();
  }
  std::vector<replication::StoreWrite> writes(1, replication::WriteOf(key, value));
  KVFS_CO_ASSIGN_OR_RETURN(const auto position,
                           store->Apply(std::move(writes), {.will_sync = true}));
  {
    const std::lock_guard lock(mutex_);
    if (receipt == nullptr) {
      receipts_.erase(member);
    } else {
      receipts_[member] = *receipt;
    }
  }
  co_return co_await store->Sync(position);
}

}  // namespace kvfs::journal
