// Journal: the files that are held, and the records that carry their changes.
#include <algorithm>

#include "kvcore/journal/log/journal.h"

namespace kvfs::journal {

Task<Status> Journal::BeginHold(client::ChunkRef file, std::optional<client::ItemKey> entry) {
  // Further files show as they are written, so that a seal stays short.
  constexpr size_t kMaxHolds = 1024;
  client::Hold hold = parts_.rules->HoldOf(file);
  hold.entry = std::move(entry);
  env::AsyncMutex::Guard guard;
  if (!hold.entry.has_value()) {
    // The other machines go on showing the version before the hold, so they must get that first.
    guard = co_await write_lock_.Lock();
    if (burst_.HasChangesOf(hold)) {
      const Status sealed = co_await SealUnheld();
      KVFS_CO_RETURN_IF_ERROR(sealed);
    }
  }
  const std::lock_guard lock(holds_mutex_);
  if (holds_.holds().size() < kMaxHolds) {
    holds_.Add(std::move(hold));
  }
  co_return Status::Ok();
}

void Journal::EndHold(uint64_t ino) {
  const std::lock_guard lock(holds_mutex_);
  holds_.Remove(ino);
}

void Journal::EndHolds() {
  const std::lock_guard lock(holds_mutex_);
  holds_ = {};
}

bool Journal::IsWithinHold(const std::vector<client::Txn>& txns) const {
  const std::lock_guard lock(holds_mutex_);
  return holds_.SoleOwnerOf(txns).has_value();
}

void Journal::EndHoldsChangedBy(const std::vector<client::Txn>& txns) {
  const std::lock_guard lock(holds_mutex_);
  for (const client::Txn& txn : txns) {
    for (const client::Write& write : txn.writes) {
      for (const uint64_t ino : holds_.ConcernedBy(txn.pk, write.ck)) {
        // A hold without changes hides nothing yet, and this commit may be the one that creates.
        if (holds_.Contains(ino) && burst_.HasChangesOf(holds_.holds().at(ino))) {
          holds_.Remove(ino);
        }
      }
    }
  }
}

Task<Status> Journal::ReleaseBefore(const pb::Record* record) {
  const HoldSet& held = burst_.held().files();
  if (held.empty()) {
    co_return Status::Ok();
  }
  KVFS_CO_ASSIGN_OR_RETURN(const TreePlan plan, tree_.PlanRecord(*record));
  if (plan.is_unfinished) {  // nothing tells what its further parts change
    EndHolds();
  }
  for (const auto& [name, value] : plan.items) {
    const auto& [pk, ck] = name;
    for (const uint64_t ino : held.ConcernedBy(pk, ck)) {
      KVFS_CO_ASSIGN_OR_RETURN(const auto before, tree_.Get(pk, ck));
      const bool is_noticed = before.has_value() && value.has_value()
                                  ? parts_.rules->IsNoticeable(ck, before->value(), *value)
                                  : before.has_value() != value.has_value();
      if (is_noticed) {
        EndHold(ino);
      }
    }
  }
  co_return co_await SealUnheld();
}

std::vector<client::Hold> Journal::HoldsToKeep() const {
  std::vector<client::Hold> kept;
  const HoldSet& held = burst_.held().files();
  for (const auto& [ino, hold] : held.holds()) {
    kept.push_back(hold);
  }
  const std::lock_guard lock(holds_mutex_);
  for (const auto& [ino, hold] : holds_.holds()) {
    if (!held.Contains(ino)) {
      kept.push_back(hold);
    }
  }
  return kept;
}

std::optional<uint64_t> Journal::FirstToRelease() const {
  const std::lock_guard lock(holds_mutex_);
  for (const auto& [ino, hold] : burst_.held().files().holds()) {
    if (!holds_.Contains(ino)) {
      return ino;
    }
  }
  return std::nullopt;
}

Task<Status> Journal::ReleaseNext(uint64_t ino) {
  pb::Record record = NewRecord();
  KVFS_CO_ASSIGN_OR_RETURN(HeldFiles::Release release, burst_.held().PlanRelease(ino, &record));
  steps_.DescribeRelease(ino, &record);
  const uint64_t chunk_bytes = BytesOfNewChunks(record.puts());
  const std::function<void()> finish = [&] { burst_.mutable_held()->Finish(release); };
  const Status stored = co_await StoreSeal(&record, &release.plan, /*puts_again=*/true, &finish);
  KVFS_CO_RETURN_IF_ERROR(stored);
  held_bytes_ -= burst_.held().files().empty() ? held_bytes_.load()
                                               : std::min(held_bytes_.load(), chunk_bytes);
  parts_.on_items(release.plan, 0, &release.commit);
  co_return Status::Ok();
}

Task<Result<std::optional<Dot>>> Journal::SendAhead(size_t max_chunks) {
  const auto guard = co_await write_lock_.Lock();
  std::optional<Dot> sent;
  if (burst_.held().files().empty()) {
    co_return sent;
  }
  const Status sealed = co_await SealUnheld();  // the burst has been promised the next dot
  KVFS_CO_RETURN_IF_ERROR(sealed);
  pb::Record record = NewRecord();
  KVFS_CO_RETURN_IF_ERROR(burst_.mutable_held()->TakeAhead(max_chunks, &record));
  if (record.puts().empty()) {
    held_bytes_ = 0;  // no writer must wait for chunks that only go with the release
    co_return sent;
  }
  TreePlan plan;
  const Status stored = co_await StoreSeal(&record, &plan, /*puts_again=*/false, nullptr);
  KVFS_CO_RETURN_IF_ERROR(stored);
  held_bytes_ -= std::min(held_bytes_.load(), BytesOfNewChunks(record.puts()));
  sent = DotOf(record);
  co_return sent;
}

}  // namespace kvfs::journal
