// Finds the changes that the rows record, in one pass over them. The time that it takes follows the
// size of the history, and not that of the tree.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <unordered_map>
#include <vector>

#include "fs/history/moments/change_groups.h"
#include "fs/history/moments/rows.h"

namespace kvfs::fs::moments {

struct Place {
  Ino directory = 0;
  Bytes name{};

  auto operator<=>(const Place&) const = default;
};

// What one row says: a name has changed, or the inode that has it.
struct Change {
  ChangeTime time{};
  int64_t row_tag = 0;
  StepId step = 0;
  pb::HistoryEntry::Cause cause = pb::HistoryEntry::NAMED;
  bool is_later = false;  // the row has the value before another step's change
  Place place{};
  std::optional<uint64_t> name_hash{};  // if it is the name that has changed
  InodeRef before{};                    // what the name led to; ino 0: it is new
  std::optional<Place> moved_to{};
  std::optional<size_t> source{};  // the index of the change that has moved an inode to this name
};

struct ScannedChanges {
  std::vector<Change> changes;  // ordered by tag and begin; their ends equal their begins
  std::unordered_map<StepId, Step> steps;
};
// Returns the changes that follow the first of `moments`.
Result<ScannedChanges> ScanChanges(const Rows& rows, std::span<const pb::Moment> moments);

// Returns what the name led to after the change, if anything.
Result<std::optional<pb::Inode>> RecordAfter(const Rows& rows, const Change& change);

}  // namespace kvfs::fs::moments
