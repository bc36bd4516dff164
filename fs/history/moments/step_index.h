// StepIndex: all changes that the rows record, by their steps (doc/design/history.md). No moment
// may go while it exists. Borrows its arguments. Used by one thread.
#pragma once

#include <cstddef>
#include <functional>
#include <set>
#include <span>
#include <unordered_map>
#include <vector>

#include "fs/history/moments/change_scan.h"
#include "fs/history/moments/directory_paths.h"

namespace kvfs::fs::moments {

// Ascending indexes into StepIndex::changes().
using ChangeList = std::vector<size_t>;

struct IndexedStep {
  Step step{};
  ChangeList changes{};  // in the whole tree; not empty
};

// What a step has done to one name, over all its changes of it.
struct NetChange {
  size_t first = 0;
  size_t last = 0;
  size_t writes = 0;         // rows of the file that say it was written
  bool only_written = true;  // apart from being made by the first change
};

struct PlaceHash {
  size_t operator()(const Place& place) const {
    return std::hash<Bytes>()(place.name) ^ place.directory;
  }
};
// Borrows the places.
template <typename Value>
using ByPlace =
    std::unordered_map<std::reference_wrapper<const Place>, Value, PlaceHash, std::equal_to<Place>>;

class StepIndex {
 public:
  StepIndex(const Rows* rows, std::vector<pb::Moment> moments, const pb::ChangeFilter& filter);

  Status Load();

  const Rows& rows() const { return *rows_; }
  DirectoryPaths* paths() { return &paths_; }
  const std::vector<Change>& changes() const { return changes_; }
  // The one that began last comes first.
  const std::vector<IndexedStep>& steps() const { return steps_; }
  // Returns the tag of the moment that follows a change, which may be the present.
  int64_t TagAfter(const Change& change) const;

  // Returns the directory of a place at the time of a change, or null as DirectoryPaths does.
  Result<const DirectoryPath*> DirectoryOf(const Place& place, const Change& change);
  // Whether the filter has exactly this path.
  bool IsNamed(const Bytes& path) const { return wanted_.contains(path); }
  // Whether the change passes the filter, by the name that its directory had then or has now. Both
  // ends of a move do if one does.
  Result<bool> IsWanted(const Change& change);
  Result<ChangeList> WantedOf(const ChangeList& changes);
  // Returns them in the order of their first changes, without the names that have come and gone.
  Result<std::vector<NetChange>> NetChangesOf(const ChangeList& changes) const;

 private:
  bool IsAtOrBelowWanted(ByteView path) const;
  Result<bool> IsWantedPlace(const Place& place, const Change& change);
  void MergeThinnedSteps();
  // Gives the wanted changes that have no step that of their group.
  Status GroupUnknown();
  // Finds out how long a file was written to, which its row does not say.
  Status FindEnd(Change* change) const;

  const Rows* const rows_;
  const std::vector<pb::Moment> moments_;
  const std::set<Bytes, std::less<>> wanted_;
  const bool omits_root_entries_;
  DirectoryPaths paths_;
  std::vector<Change> changes_;
  std::unordered_map<StepId, Step> described_;
  std::vector<IndexedStep> steps_;
};

}  // namespace kvfs::fs::moments
