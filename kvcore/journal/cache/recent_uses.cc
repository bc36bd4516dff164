#include "kvcore/journal/cache/recent_uses.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "kvcore/base/coding.h"
#include "kvcore/journal/log/keys.h"
#include "kvcore/journal/log/record_cursor.h"
#include "kvcore/model/pk_items.h"

namespace kvfs::journal {
namespace {

Bytes EncodeUse(const RecentUses::Use& use) {
  Bytes value;
  PutFixed64(&value, use.home);
  PutFixed64(&value, use.first_millis);
  PutFixed64(&value, use.last_millis);
  return value + static_cast<char>(use.is_kept);
}

Result<RecentUses::Use> DecodeUse(ByteView value) {
  if (value.size() < 25) {
    return Status::Corruption("malformed entry in the table of used files");
  }
  return RecentUses::Use{.home = DecodeFixed64(value.data()),
                         .first_millis = static_cast<int64_t>(DecodeFixed64(&value[8])),
                         .last_millis = static_cast<int64_t>(DecodeFixed64(&value[16])),
                         .is_kept = value[24] != 0};
}

}  // namespace

UseRank RecentUses::RankOf(const Use& use) {
  constexpr int64_t kInARowMillis = 60'000;
  UseRank rank{.reuse = UseRank::Reuse::kLater, .last_millis = use.last_millis};
  if (use.last_millis <= use.first_millis) {
    rank.reuse = UseRank::Reuse::kNone;
  } else if (use.last_millis < use.first_millis + kInARowMillis) {
    rank.reuse = UseRank::Reuse::kInARow;  // as a scan may do
  }
  return rank;
}

replication::StoreWrite RecentUses::RowOf(uint64_t ino, const std::optional<Use>& use) {
  Bytes key = CacheStateKey(CacheState::kUse);
  PutBigEndian64(&key, ino);
  return replication::WriteOf(std::move(key),
                              use.has_value() ? std::optional(EncodeUse(*use)) : std::nullopt);
}

Status RecentUses::Load(replication::LocalStore* store) {
  const Bytes prefix = CacheStateKey(CacheState::kUse);
  const auto rows = store->Scan(prefix, replication::PrefixEnd(prefix));
  const std::scoped_lock lock(saving_, mutex_);
  for (; rows->Valid(); rows->Next()) {
    KVFS_ASSIGN_OR_RETURN(const uint64_t ino, LastNumberOf(rows->key()));
    KVFS_ASSIGN_OR_RETURN(uses_[ino], DecodeUse(rows->value()));
  }
  return rows->status();
}

Status RecentUses::Save(replication::LocalStore* store) {
  const std::lock_guard saving(saving_);
  std::set<uint64_t> changed;
  {
    const std::lock_guard lock(mutex_);
    changed.swap(unsaved_);
  }
  std::vector<replication::StoreWrite> writes;
  for (const uint64_t ino : changed) {
    writes.push_back(RowOf(ino, Find(ino)));
  }
  const Status saved = writes.empty() ? Status::Ok() : store->Apply(std::move(writes), {}).status();
  if (!saved.ok()) {
    const std::lock_guard lock(mutex_);
    unsaved_.merge(changed);
  }
  return saved;
}

std::optional<RecentUses::Use> RecentUses::Find(uint64_t ino) const {
  const std::lock_guard lock(mutex_);
  const auto found = uses_.find(ino);
  return found == uses_.end() ? std::nullopt : std::optional(found->second);
}

void RecentUses::Set(uint64_t ino, std::optional<Use> use) {
  constexpr size_t kMaxFiles = 65'536;
  const std::lock_guard lock(mutex_);
  if (uses_.erase(ino) > 0 || use.has_value()) {
    unsaved_.insert(ino);
  }
  if (uses_.size() >= kMaxFiles) {
    std::vector<std::pair<UseRank, uint64_t>> ranks;
    for (const auto& [other, its_use] : uses_) {
      ranks.emplace_back(RankOf(its_use), other);
    }
    const auto median = ranks.end() - kMaxFiles / 2;
    std::ranges::nth_element(ranks, median);
    for (auto lower = ranks.begin(); lower != median; ++lower) {
      uses_.erase(lower->second);
      unsaved_.insert(lower->second);
    }
  }
  if (use.has_value()) {
    uses_.emplace(ino, *use);
  }
}

std::vector<client::ContentCache::File> RecentUses::KeptFiles() const {
  const std::lock_guard lock(mutex_);
  std::vector<client::ContentCache::File> files;
  for (const auto& [ino, use] : uses_) {
    if (use.is_kept && use.home != 0) {
      files.push_back({use.home, ino});
    }
  }
  return files;
}

void RecentUses::Hold(const replication::ChunkId& id) {
  constexpr size_t kMaxHeld = 256;
  const std::lock_guard lock(mutex_);
  if (const auto found = std::ranges::find(held_, id); found != held_.end()) {
    held_.erase(found);
  }
  held_.push_front(id);
  held_.resize(std::min(held_.size(), kMaxHeld));
}

bool RecentUses::IsHeld(const replication::ChunkId& id) const {
  const std::lock_guard lock(mutex_);
  return std::ranges::contains(held_, id);
}

}  // namespace kvfs::journal
