#include "fs/history/moments/related_changes.h"

#include <algorithm>
#include <cassert>
#include <cstdint>
#include <map>
#include <optional>
#include <set>

#include "fs/model/conflict.h"

namespace kvfs::fs::moments {
namespace {

// Removes the first conflict mark from `begin` on. Returns nullopt if there is none.
std::optional<Bytes> WithoutConflictMark(ByteView text, size_t begin) {
  for (size_t at = text.find('.', begin); at != ByteView::npos; at = text.find('.', at + 1)) {
    if (const std::optional<ByteView> mark = LeadingConflictMark(text.substr(at))) {
      return Bytes(text).erase(at, mark->size());
    }
  }
  return std::nullopt;
}

// Whether one machine has made both between the same two moments, and without a pause.
bool AreSimultaneous(const Change& a, const Change& b) {
  return a.row_tag == b.row_tag && a.time.author == b.time.author &&
         a.time.resumed_at == b.time.resumed_at;
}

// Whether two names of one file still share a file after their changes. That holds for a write,
// and for an undo, which replaces the file under each name.
Result<bool> StayLinked(const Rows& rows, const Change& a, const Change& b) {
  assert(a.before.ino == b.before.ino);
  KVFS_ASSIGN_OR_RETURN(const auto after_a, RecordAfter(rows, a));
  KVFS_ASSIGN_OR_RETURN(const auto after_b, RecordAfter(rows, b));
  return after_a.has_value() && after_b.has_value() && after_a->ino() == after_b->ino();
}

// A resolve and an undo begin by marking a moment.
bool FollowsMark(std::span<const pb::Moment> moments, const Change& change) {
  const auto moment = std::ranges::lower_bound(moments, change.time.tag, {}, &pb::Moment::tag);
  assert(moment != moments.end() && "a change has the tag of a moment");
  return change.time.author == 0 && moment->wall_mark() != 0;
}

// If the change makes or deletes a conflict copy, returns what else a resolve may have changed: the
// copy's inode, and the original.
std::vector<Place> PlacesOfResolve(std::span<const pb::Moment> moments, const Change& change) {
  std::vector<Place> places;
  const std::optional<Bytes> original = WithoutConflictMark(change.place.name, 0);
  if (original.has_value() && change.name_hash.has_value()) {
    places.push_back(change.place);
    if (FollowsMark(moments, change)) {
      places.push_back({.directory = change.place.directory, .name = *original});
    }
  }
  return places;
}

}  // namespace

bool IsInConflictCopy(ByteView path, ByteView original) {
  const std::optional<Bytes> plain = WithoutConflictMark(path, original.rfind('/'));
  return plain.has_value() && (*plain + "/").starts_with(Bytes(original) + "/");
}

Result<bool> IsResolveOrItsUndo(const Rows& rows, const Change& change) {
  if (!change.name_hash.has_value() || change.moved_to.has_value()) {
    return false;
  }
  KVFS_ASSIGN_OR_RETURN(const auto after, RecordAfter(rows, change));
  const bool is_deletion = change.before.ino != 0 && !after.has_value();
  const bool is_made_here = change.before.ino == 0 && after.has_value() && change.time.author == 0;
  return is_deletion || is_made_here;
}

Result<std::vector<size_t>> WithRelatedChanges(const Rows& rows,
                                               std::span<const pb::Moment> moments,
                                               std::span<const Change> changes,
                                               std::span<const size_t> group) {
  assert(!group.empty() && std::ranges::is_sorted(group));
  const int64_t first_tag = changes[group.front()].time.tag;
  const int64_t last_tag = changes[group.back()].time.tag;
  std::map<Ino, std::vector<size_t>> others_by_file;
  std::map<Place, std::vector<size_t>> others_by_place;
  for (size_t i = 0; i < changes.size(); ++i) {
    const Change& other = changes[i];
    if (other.time.tag < first_tag || other.time.tag > last_tag ||
        std::ranges::binary_search(group, i)) {
      continue;
    }
    others_by_place[other.place].push_back(i);
    if (other.before.ino != other.before.home) {  // else it is new, or a directory
      others_by_file[other.before.ino].push_back(i);
    }
  }

  std::set<size_t> related;
  for (const size_t i : group) {
    const Change& change = changes[i];
    for (const size_t link : others_by_file[change.before.ino]) {
      if (!related.contains(link) && AreSimultaneous(change, changes[link])) {
        KVFS_ASSIGN_OR_RETURN(const bool stay_linked, StayLinked(rows, change, changes[link]));
        if (stay_linked) {
          related.insert(link);
        }
      }
    }
    for (const Place& place : PlacesOfResolve(moments, change)) {
      for (const size_t other : others_by_place[place]) {
        if (AreSimultaneous(change, changes[other])) {
          related.insert(other);
        }
      }
    }
  }
  std::vector<size_t> all(group.size() + related.size());
  std::ranges::merge(group, related, all.begin());
  return all;
}

}  // namespace kvfs::fs::moments
