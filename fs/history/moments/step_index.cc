#include "fs/history/moments/step_index.h"

#include <algorithm>
#include <cassert>
#include <map>
#include <ranges>
#include <utility>

#include "fs/history/entries/items.h"
#include "fs/history/moments/related_changes.h"
#include "fs/model/conflict.h"

namespace kvfs::fs::moments {
namespace {

// Returns an id for changes that were put together here, and so have none from their author.
StepId IdOfGroup(uint64_t author, int64_t began) {
  return static_cast<StepId>(SipHash24({author, static_cast<uint64_t>(began)}, {})) | 1U;
}

}  // namespace

StepIndex::StepIndex(const Rows* rows, std::vector<pb::Moment> moments,
                     const pb::ChangeFilter& filter)
    : rows_(rows),
      moments_(std::move(moments)),
      wanted_(filter.paths().begin(), filter.paths().end()),
      omits_root_entries_(filter.omits_root_entries()),
      paths_(rows, {.uid = filter.uid(), .gid = filter.gid()}) {}

Status StepIndex::Load() {
  KVFS_ASSIGN_OR_RETURN(ScannedChanges scanned, ScanChanges(*rows_, moments_));
  changes_ = std::move(scanned.changes);
  described_ = std::move(scanned.steps);
  MergeThinnedSteps();
  KVFS_RETURN_IF_ERROR(GroupUnknown());
  std::unordered_map<StepId, size_t> indexes;
  for (size_t i = 0; i < changes_.size(); ++i) {
    const StepId id = changes_[i].step;
    if (id == 0) {
      continue;
    }
    const auto [index, is_new] = indexes.try_emplace(id, steps_.size());
    if (is_new) {
      steps_.push_back({.step = described_.try_emplace(id, Step{.id = id}).first->second});
    }
    steps_[index->second].changes.push_back(i);
  }
  std::ranges::reverse(steps_);
  return Status::Ok();
}

// A row that has outlived the next one stands for that step's change too, without saying so. Then
// only all that a machine has done between two moments can be undone.
void StepIndex::MergeThinnedSteps() {
  const auto share_moment = [](const Change& a, const Change& b) {
    return a.time.tag == b.time.tag;
  };
  for (const auto changes : changes_ | std::views::chunk_by(share_moment)) {
    const int64_t tag = changes.front().time.tag;
    if (!std::ranges::lower_bound(moments_, tag, {}, &pb::Moment::tag)->has_merged_steps()) {
      continue;
    }
    std::map<uint64_t, std::set<StepId>> steps;  // by author
    for (const Change& change : changes) {
      steps[change.time.author].insert(change.step);
    }
    for (Change& change : changes) {
      if (steps.at(change.time.author).size() > 1) {
        change.step = IdOfGroup(change.time.author, tag);
      }
    }
  }
}

Status StepIndex::FindEnd(Change* change) const {
  KVFS_ASSIGN_OR_RETURN(const auto record, RecordAfter(*rows_, *change));
  const auto next = std::ranges::upper_bound(moments_, change->row_tag, {}, &pb::Moment::tag);
  assert(next != moments_.end() && "the present follows all rows");
  if (record.has_value()) {  // its time may be of another machine's clock
    const int64_t written = std::min(history::ChangedAt(*record), next->wall_since());
    change->time.end = std::max(change->time.begin, written);
  }
  return Status::Ok();
}

Status StepIndex::GroupUnknown() {
  ChangeList unknown;
  for (size_t i = 0; i < changes_.size(); ++i) {
    if (changes_[i].step == 0) {
      unknown.push_back(i);
    }
  }
  KVFS_ASSIGN_OR_RETURN(unknown, WantedOf(unknown));
  // An end costs a read, so only the changes that a pause seems to follow get theirs.
  std::map<uint64_t, Change*> latest;  // by author
  for (const size_t i : unknown) {
    Change* const previous = std::exchange(latest[changes_[i].time.author], &changes_[i]);
    if (previous != nullptr && changes_[i].time.begin - previous->time.begin >= kStepPauseMicros) {
      KVFS_RETURN_IF_ERROR(FindEnd(previous));
    }
  }
  std::vector<ChangeTime> times;
  times.reserve(unknown.size());
  for (const size_t i : unknown) {
    times.push_back(changes_[i].time);
  }
  std::vector<int64_t> marks;
  for (const pb::Moment& moment : moments_) {
    if (moment.wall_mark() != 0) {
      marks.push_back(moment.tag());
    }
  }
  for (const std::vector<size_t>& group : GroupChanges(times, marks)) {
    const StepId id = IdOfGroup(times[group.front()].author, times[group.front()].begin);
    for (const size_t index : group) {
      changes_[unknown[index]].step = id;
    }
  }
  return Status::Ok();
}

int64_t StepIndex::TagAfter(const Change& change) const {
  return std::ranges::upper_bound(moments_, change.time.tag, {}, &pb::Moment::tag)->tag();
}

// ---- The filter ----

Result<const DirectoryPath*> StepIndex::DirectoryOf(const Place& place, const Change& change) {
  if (IsOutsideOfHistory(place.directory, place.name) ||
      (omits_root_entries_ && place.directory == kRootIno)) {
    return static_cast<const DirectoryPath*>(nullptr);
  }
  return paths_.Find(place.directory, change.row_tag, change.row_tag + 1);
}

bool StepIndex::IsAtOrBelowWanted(ByteView path) const {
  while (!wanted_.contains(path)) {
    if (path.empty()) {
      return false;
    }
    path = path.substr(0, path.rfind('/'));
  }
  return true;
}

Result<bool> StepIndex::IsWantedPlace(const Place& place, const Change& change) {
  KVFS_ASSIGN_OR_RETURN(const DirectoryPath* const then, DirectoryOf(place, change));
  if (then == nullptr || wanted_.contains(ByteView())) {
    return then != nullptr;
  }
  KVFS_ASSIGN_OR_RETURN(const auto* now, paths_.Find(place.directory, kPresent, kPresent));
  const Bytes path = then->path + "/" + place.name;
  if (IsAtOrBelowWanted(path) ||
      (now != nullptr && IsAtOrBelowWanted(now->path + "/" + place.name))) {
    return true;
  }
  // A resolve that keeps the file as it is changes only its copies.
  const auto is_copy = [&](const Bytes& original) { return IsInConflictCopy(path, original); };
  if (IsConflictName(path) && std::ranges::any_of(wanted_, is_copy)) {
    return IsResolveOrItsUndo(*rows_, change);
  }
  return false;
}

Result<bool> StepIndex::IsWanted(const Change& change) {
  KVFS_ASSIGN_OR_RETURN(const bool is_here, IsWantedPlace(change.place, change));
  if (is_here || !(change.moved_to.has_value() || change.source.has_value())) {
    return is_here;
  }
  KVFS_ASSIGN_OR_RETURN(const DirectoryPath* const directory, DirectoryOf(change.place, change));
  if (directory == nullptr) {
    return false;
  }
  if (change.moved_to.has_value()) {
    KVFS_ASSIGN_OR_RETURN(const bool arrives, IsWantedPlace(*change.moved_to, change));
    if (arrives || !change.source.has_value()) {
      return arrives;
    }
  }
  return IsWantedPlace(changes_[*change.source].place, changes_[*change.source]);
}

Result<ChangeList> StepIndex::WantedOf(const ChangeList& changes) {
  ChangeList wanted;
  for (const size_t i : changes) {
    KVFS_ASSIGN_OR_RETURN(const bool is_wanted, IsWanted(changes_[i]));
    if (is_wanted) {
      wanted.push_back(i);
    }
  }
  return wanted;
}

Result<std::vector<NetChange>> StepIndex::NetChangesOf(const ChangeList& changes) const {
  std::vector<NetChange> all;
  ByPlace<size_t> indexes(changes.size());
  for (const size_t i : changes) {
    const Change& change = changes_[i];
    const auto [index, is_first] = indexes.try_emplace(change.place, all.size());
    NetChange& net = is_first ? all.emplace_back(i) : all[index->second];
    net.last = i;
    // One row of the name says more than that of the file which had it.
    if (change.name_hash.has_value() && change.row_tag == changes_[net.first].row_tag) {
      net.first = changes_[net.first].name_hash.has_value() ? net.first : i;
    }
    const bool is_write =
        !change.name_hash.has_value() && change.cause == pb::HistoryEntry::WRITTEN;
    net.writes += is_write ? 1 : 0;
    net.only_written &= is_write || (is_first && change.before.ino == 0 && !change.source);
  }
  std::vector<NetChange> lasting;
  lasting.reserve(all.size());
  for (const NetChange& net : all) {
    const Change& first = changes_[net.first];
    if (first.before.ino == 0 && !first.is_later && net.last != net.first) {
      KVFS_ASSIGN_OR_RETURN(const auto after, RecordAfter(*rows_, changes_[net.last]));
      if (!after.has_value()) {
        continue;
      }
    }
    lasting.push_back(net);
  }
  return lasting;
}

}  // namespace kvfs::fs::moments
