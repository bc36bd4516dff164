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

// Whether two names of one file still share a file after their changes. That holds for a write,
// and for an undo, which replaces the file under each name.
Result<bool> StayLinked(const Rows& rows, const Change& a, const Change& b) {
  assert(a.before.ino == b.before.ino);
  KVFS_ASSIGN_OR_RETURN(const auto after_a, RecordAfter(rows, a));
  KVFS_ASSIGN_OR_RETURN(const auto after_b, RecordAfter(rows, b));
  return after_a.has_value() && after_b.has_value() && after_a->ino() == after_b->ino();
}

// If the change makes or deletes a conflict copy, returns what else a resolve may have changed: the
// copy's inode, and the original.
std::vector<Place> PlacesOfResolve(const Change& change) {
  std::vector<Place> places;
  const std::optional<Bytes> original = WithoutConflictMark(change.place.name, 0);
  if (original.has_value() && change.name_hash.has_value()) {
    places.push_back(change.place);
    places.push_back({.directory = change.place.directory, .name = *original});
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

Result<std::vector<size_t>> WithRelatedChanges(const Rows& rows, std::span<const Change> changes,
                                               std::span<const size_t> step,
                                               std::span<const size_t> wanted) {
  assert(std::ranges::is_sorted(wanted));
  std::multimap<Ino, size_t> others_by_file;
  std::multimap<Place, size_t> others_by_place;
  for (const size_t i : step) {
    const Change& other = changes[i];
    if (!std::ranges::binary_search(wanted, i)) {
      others_by_place.emplace(other.place, i);
      if (other.before.ino != other.before.home) {  // else it is new, or a directory
        others_by_file.emplace(other.before.ino, i);
      }
    }
  }

  std::set<size_t> related;
  for (const size_t i : wanted) {
    const Change& change = changes[i];
    for (auto [link, end] = others_by_file.equal_range(change.before.ino); link != end; ++link) {
      const Change& other = changes[link->second];
      if (!related.contains(link->second) && other.row_tag == change.row_tag) {
        KVFS_ASSIGN_OR_RETURN(const bool stay_linked, StayLinked(rows, change, other));
        if (stay_linked) {
          related.insert(link->second);
        }
      }
    }
    for (const Place& place : PlacesOfResolve(change)) {
      for (auto [other, end] = others_by_place.equal_range(place); other != end; ++other) {
        related.insert(other->second);
      }
    }
  }
  std::vector<size_t> all(wanted.size() + related.size());
  std::ranges::merge(wanted, related, all.begin());
  return all;
}

}  // namespace kvfs::fs::moments
