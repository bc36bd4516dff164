#include "fs/history/moments/recent_changes.h"

#include <algorithm>
#include <cassert>
#include <functional>
#include <map>
#include <ranges>
#include <set>
#include <span>
#include <unordered_set>
#include <utility>

#include "fs/history/entries/items.h"
#include "fs/history/moments/related_changes.h"
#include "fs/model/posix.h"

namespace kvfs::fs::moments {
namespace {

constexpr int kDescribedChanges = 10;

// A move is listed once, under its source.
bool IsListed(const Change& change) { return !change.source.has_value() || change.before.ino != 0; }

bool IsInGroup(const ChangeTime& time, const pb::ChangeGroup& group) {
  return time.author == group.author() && time.begin >= group.wall_first() &&
         time.begin <= group.wall_last();
}

struct PlaceHash {
  size_t operator()(const Place& place) const {
    return std::hash<Bytes>()(place.name) ^ place.directory;
  }
};
using Places =
    std::unordered_set<std::reference_wrapper<const Place>, PlaceHash, std::equal_to<Place>>;

// Whether the change is of a file that existed at `tag` and has a name now that is not in `places`.
// Names without a path, as in the trash, do not count.
Result<bool> HasLinkOutside(const Rows& rows, DirectoryPaths* paths, const Change& change,
                            int64_t tag, const Places& places) {
  KVFS_ASSIGN_OR_RETURN(const auto present, rows.ShownRecord(change.before, kPresent));
  if (!present.has_value() || present->has_sole_link()) {
    return false;
  }
  KVFS_ASSIGN_OR_RETURN(const auto before, rows.ShownRecord(change.before, tag));
  if (!before.has_value()) {
    return false;
  }
  KVFS_ASSIGN_OR_RETURN(const std::vector<pb::Link> links, rows.PresentLinks(change.before));
  for (const pb::Link& link : links) {
    const Place place{.directory = link.parent(), .name = link.name()};
    KVFS_ASSIGN_OR_RETURN(const auto* directory, paths->Find(link.parent(), kPresent, kPresent));
    if (directory != nullptr && !places.contains(place)) {
      return true;
    }
  }
  return false;
}

// Returns the files that the group has changed in place, and that have a hard link which is not in
// `restored`. The undo makes a new file, so that name would no longer be a link to it.
Result<std::set<Ino>> FindSplitFiles(const Rows& rows, DirectoryPaths* paths,
                                     std::span<const Change> changes, std::span<const size_t> group,
                                     const Places& restored) {
  const int64_t before_tag = changes[group.front()].time.tag;
  std::set<Ino> seen;
  std::set<Ino> split;
  for (const size_t i : group) {
    const Change& change = changes[i];
    const bool is_of_file =
        !change.name_hash.has_value() && change.before.ino != change.before.home;
    if (is_of_file && seen.insert(change.before.ino).second) {
      KVFS_ASSIGN_OR_RETURN(const bool is_split,
                            HasLinkOutside(rows, paths, change, before_tag, restored));
      if (is_split) {
        split.insert(change.before.ino);
      }
    }
  }
  return split;
}

}  // namespace

RecentChanges::RecentChanges(const Rows* rows, MomentLog* log, const pb::MomentPath& path)
    : rows_(rows), log_(log), paths_(rows, {.uid = path.uid(), .gid = path.gid()}) {
  for (const pb::MomentPath::Name& name : path.names()) {
    path_ += "/" + name.name();
  }
}

// ---- Finding ----

Result<const DirectoryPath*> RecentChanges::DirectoryOf(const Place& place, const Change& change) {
  if (IsOutsideOfHistory(place.directory, place.name)) {
    return static_cast<const DirectoryPath*>(nullptr);
  }
  return paths_.Find(place.directory, change.row_tag, change.row_tag + 1);
}

bool RecentChanges::IsWanted(const DirectoryPath* directory, const Place& place) const {
  return directory != nullptr &&
         (path_.empty() || (directory->path + "/" + place.name + "/").starts_with(path_ + "/"));
}

Status RecentChanges::Load() {
  moments_ = log_->List();
  KVFS_ASSIGN_OR_RETURN(changes_, ScanChanges(*rows_, moments_));
  std::vector<bool> is_wanted;
  std::vector<bool> has_path;
  for (const Change& change : changes_) {
    KVFS_ASSIGN_OR_RETURN(const DirectoryPath* const directory, DirectoryOf(change.place, change));
    has_path.push_back(directory != nullptr);
    bool is_here = IsWanted(directory, change.place);
    if (!is_here && change.moved_to.has_value()) {
      KVFS_ASSIGN_OR_RETURN(const auto* destination, DirectoryOf(*change.moved_to, change));
      is_here = IsWanted(destination, *change.moved_to);
    }
    // A resolve that keeps the file as it is changes only its copies.
    if (!is_here && directory != nullptr &&
        IsInConflictCopy(directory->path + "/" + change.place.name, path_)) {
      KVFS_ASSIGN_OR_RETURN(is_here, IsResolveOrItsUndo(*rows_, change));
    }
    is_wanted.push_back(is_here);
  }
  for (size_t i = 0; i < changes_.size(); ++i) {
    if (has_path[i] && (is_wanted[i] || is_wanted[changes_[i].source.value_or(i)])) {
      wanted_.push_back(i);
    }
  }
  return Status::Ok();
}

Status RecentChanges::FindEnd(Change* change) const {
  KVFS_ASSIGN_OR_RETURN(const auto record, RecordAfter(*rows_, *change));
  const auto next = std::ranges::upper_bound(moments_, change->row_tag, {}, &pb::Moment::tag);
  assert(next != moments_.end() && "the present follows all rows");
  if (record.has_value()) {  // its time may be of another machine's clock
    const int64_t written = std::min(history::ChangedAt(*record), next->wall_since());
    change->time.end = std::max(change->time.begin, written);
  }
  return Status::Ok();
}

Result<std::vector<RecentChanges::Group>> RecentChanges::Groups() {
  // An end costs a read, so only the changes that a pause seems to follow get theirs.
  std::map<uint64_t, Change*> latest;  // by author
  for (const size_t i : wanted_) {
    Change* const previous = std::exchange(latest[changes_[i].time.author], &changes_[i]);
    if (previous != nullptr && changes_[i].time.begin - previous->time.begin >= kGroupPauseMicros) {
      KVFS_RETURN_IF_ERROR(FindEnd(previous));
    }
  }
  std::vector<ChangeTime> times;
  times.reserve(wanted_.size());
  for (const size_t i : wanted_) {
    times.push_back(changes_[i].time);
  }
  std::vector<int64_t> marks;
  for (const pb::Moment& moment : moments_) {
    if (moment.wall_mark() != 0) {
      marks.push_back(moment.tag());
    }
  }
  std::vector<Group> groups = GroupChanges(times, marks);
  for (size_t& index : groups | std::views::join) {
    index = wanted_[index];
  }
  return groups;
}

// ---- Listing ----

Status RecentChanges::Describe(const Change& change, pb::PathChange* described) {
  KVFS_ASSIGN_OR_RETURN(const DirectoryPath* const directory, DirectoryOf(change.place, change));
  assert(directory != nullptr && "Load() wants no change without a path");
  described->set_path(directory->path + "/" + change.place.name);
  described->set_wall_at(change.time.begin);
  described->set_author(change.time.author);
  std::optional<pb::Inode> before;
  if (change.before.ino != 0) {
    KVFS_ASSIGN_OR_RETURN(before, rows_->ShownRecord(change.before, change.row_tag));
  }
  KVFS_ASSIGN_OR_RETURN(const auto after, RecordAfter(*rows_, change));
  described->set_mode(after.value_or(before.value_or(pb::Inode())).mode());
  const DirectoryPath* destination = nullptr;
  if (change.moved_to.has_value()) {
    KVFS_ASSIGN_OR_RETURN(destination, DirectoryOf(*change.moved_to, change));
  }
  if (change.before.ino == 0) {
    described->set_kind(pb::PathChange::CREATED);
  } else if (after.has_value()) {
    const bool keeps_content =
        !change.name_hash.has_value() && before.has_value() && HaveSameContent(*before, *after);
    described->set_kind(keeps_content ? pb::PathChange::ATTRIBUTES : pb::PathChange::SAVED);
  } else if (destination != nullptr) {
    described->set_kind(pb::PathChange::RENAMED);
    described->set_to(destination->path + "/" + change.moved_to->name);
  } else {
    described->set_kind(pb::PathChange::DELETED);
  }
  return Status::Ok();
}

Status RecentChanges::Describe(const Group& group, pb::ChangeGroup* described) {
  const auto [first, last] = std::ranges::minmax(
      group | std::views::transform([this](size_t i) { return changes_[i].time.begin; }));
  described->set_author(changes_[group.front()].time.author);
  described->set_wall_first(first);
  described->set_wall_last(last);
  Places seen(group.size());
  std::vector<std::pair<size_t, size_t>> listed;  // length of its directory's path, and index
  for (const size_t i : group) {
    const Change& change = changes_[i];
    if (seen.insert(change.place).second && (IsListed(change) || group.size() == 1)) {
      KVFS_ASSIGN_OR_RETURN(const DirectoryPath* const above, DirectoryOf(change.place, change));
      listed.emplace_back(above->path.size(), i);
    }
  }
  described->set_count(listed.size());
  std::ranges::partial_sort(listed,
                            std::ranges::next(listed.begin(), kDescribedChanges, listed.end()));
  for (const auto& [length, i] : listed | std::views::take(kDescribedChanges)) {
    KVFS_RETURN_IF_ERROR(Describe(changes_[i], described->add_changes()));
  }
  return Status::Ok();
}

Status RecentChanges::List(const pb::MomentRequest::Changes& request, pb::MomentReply* reply) {
  KVFS_RETURN_IF_ERROR(Load());
  if (request.max_groups() > 0) {
    KVFS_ASSIGN_OR_RETURN(const std::vector<Group> groups, Groups());
    for (const Group& group : groups | std::views::take(request.max_groups())) {
      KVFS_RETURN_IF_ERROR(Describe(group, reply->add_groups()));
    }
    reply->set_more(groups.size() > request.max_groups());
  }
  for (const size_t i : wanted_ | std::views::reverse) {
    if (changes_[i].before.ino == 0 && IsListed(changes_[i])) {
      reply->set_count(reply->count() + 1);
      if (reply->count() <= request.max_created()) {
        KVFS_RETURN_IF_ERROR(Describe(changes_[i], reply->add_created()));
      }
    }
  }
  return Status::Ok();
}

// ---- Undoing ----

// The undo restores the earlier moment, so it would also take back what else has happened to a name
// between the two moments. What has happened since, it sees for itself, but only file by file.
Status RecentChanges::AddPaths(const Group& group, pb::UndoPlan* plan) {
  const auto directory_of = [&](const Place& place) {
    return paths_.Find(place.directory, plan->before_tag(), plan->after_tag());
  };
  Places contested_places;
  Places later_names;  // that have been made, replaced or removed since
  std::set<Ino> contested_units;
  for (size_t i = 0; i < changes_.size(); ++i) {
    const Change& other = changes_[i];
    if (other.time.tag < plan->before_tag() || std::ranges::binary_search(group, i)) {
      continue;
    }
    if (other.time.tag < plan->after_tag()) {
      contested_places.insert(other.place);
    } else if (other.name_hash.has_value()) {
      later_names.insert(other.place);
    }
    KVFS_ASSIGN_OR_RETURN(const DirectoryPath* const directory, DirectoryOf(other.place, other));
    if (directory != nullptr && directory->unit != 0) {
      contested_units.insert(directory->unit);
    }
  }
  const auto is_contested = [&](const Place& place, const DirectoryPath& directory) {
    return contested_places.contains(place) || contested_units.contains(directory.unit);
  };
  Places restored(group.size());
  for (const size_t i : group) {
    const Place& place = changes_[i].place;
    KVFS_ASSIGN_OR_RETURN(const DirectoryPath* const directory, directory_of(place));
    if (directory != nullptr && !is_contested(place, *directory) && !later_names.contains(place)) {
      restored.insert(place);
    }
  }
  KVFS_ASSIGN_OR_RETURN(const std::set<Ino> split,
                        FindSplitFiles(*rows_, &paths_, changes_, group, restored));
  for (const size_t i : group) {
    const Change& change = changes_[i];
    KVFS_ASSIGN_OR_RETURN(const DirectoryPath* const directory, directory_of(change.place));
    if (directory == nullptr) {
      continue;  // it has come and gone
    }
    const Bytes path = directory->path + "/" + change.place.name;
    plan->add_paths(path);
    if (is_contested(change.place, *directory) || split.contains(change.before.ino)) {
      plan->add_contested(path);
    } else if (change.moved_to.has_value() && change.before.ino == change.before.home) {
      plan->add_moved(path);
    }
  }
  return Status::Ok();
}

Status RecentChanges::PlanUndo(const pb::MomentRequest::Undo& request, pb::MomentReply* reply) {
  // From here on, no change can hide in a row of the group.
  KVFS_ASSIGN_OR_RETURN(const int64_t now_tag, log_->Protect(kPresent));
  KVFS_RETURN_IF_ERROR(Load());
  std::erase_if(wanted_, [&](size_t i) {
    const ChangeTime& time = changes_[i].time;
    return time.tag >= now_tag || (request.has_group() && !IsInGroup(time, request.group()));
  });
  if (wanted_.empty()) {
    return Status::Ok();
  }
  Group group = wanted_;
  if (!request.has_group()) {
    KVFS_ASSIGN_OR_RETURN(std::vector<Group> groups, Groups());
    group = std::move(groups.front());
  }
  const auto after =
      std::ranges::upper_bound(moments_, changes_[group.back()].time.tag, {}, &pb::Moment::tag);
  assert(after->tag() <= now_tag);
  pb::UndoPlan* const plan = reply->mutable_plan();
  plan->set_before_tag(changes_[group.front()].time.tag);
  plan->set_after_tag(after->tag());
  KVFS_RETURN_IF_ERROR(log_->Protect(plan->before_tag()).status());
  KVFS_RETURN_IF_ERROR(log_->Protect(plan->after_tag()).status());
  KVFS_RETURN_IF_ERROR(Describe(group, plan->mutable_group()));
  KVFS_ASSIGN_OR_RETURN(const Group whole, WithRelatedChanges(*rows_, moments_, changes_, group));
  return AddPaths(whole, plan);
}

// ---- Space ----

Status ListLargestVersions(const Rows& rows, const pb::MomentRequest::List& request,
                           pb::MomentReply* reply) {
  struct Sum {
    uint64_t bytes = 0;
    int64_t tag = 0;  // at which the name existed
  };
  std::map<Place, Sum> sums;
  const Rows::Visitor visit = [&](ByteView key, const std::vector<Row>& saved) -> Result<bool> {
    for (const Row& row : saved) {
      if (!row.saved.has_value() || row.saved->cause() == pb::HistoryEntry::NAMED ||
          row.saved->cause() == pb::HistoryEntry::ATTRIBUTES || !ParseSubject(key).is_record()) {
        continue;
      }
      KVFS_ASSIGN_OR_RETURN(const pb::Inode record, DecodeInode(row.saved->value()));
      if (record.allocated_bytes() > 0) {  // the content of a small file takes next to nothing
        const pb::Link& link = record.sole_link();
        Sum& sum = sums[{.directory = link.parent(), .name = link.name()}];
        sum = {.bytes = sum.bytes + record.allocated_bytes(), .tag = row.tag};
      }
    }
    return true;
  };
  KVFS_RETURN_IF_ERROR(rows.VisitItems(visit));
  std::vector<std::pair<Place, Sum>> largest(sums.begin(), sums.end());
  std::ranges::sort(largest, std::greater(), [](const auto& one) { return one.second.bytes; });
  DirectoryPaths paths(&rows, {.uid = request.path().uid(), .gid = request.path().gid()});
  for (const auto& [place, sum] : largest) {
    if (std::cmp_greater_equal(reply->versions_size(), request.limit())) {
      break;
    }
    KVFS_ASSIGN_OR_RETURN(const auto* directory, paths.Find(place.directory, sum.tag, kPresent));
    if (directory != nullptr) {
      pb::MomentReply::Version* const version = reply->add_versions();
      version->set_path(directory->path + "/" + place.name);
      version->mutable_entry()->set_size(sum.bytes);
    }
  }
  return Status::Ok();
}

}  // namespace kvfs::fs::moments
