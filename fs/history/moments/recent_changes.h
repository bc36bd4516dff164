// RecentChanges: lists the changes at and below a path in groups, and plans how to take one group
// back (doc/design/history.md). As for Versions, no moment may go while it exists. Borrows its
// arguments. Used once.
#pragma once

#include <cstddef>
#include <span>
#include <vector>

#include "fs/history/moments/change_scan.h"
#include "fs/history/moments/directory_paths.h"
#include "fs/history/moments/moment_log.h"

namespace kvfs::fs::moments {

class RecentChanges {
 public:
  RecentChanges(const Rows* rows, MomentLog* log, const pb::MomentPath& path);

  Status List(const pb::MomentRequest::Changes& request, pb::MomentReply* reply);
  // Leaves the reply without a plan if there is no such group.
  Status PlanUndo(const pb::MomentRequest::Undo& request, pb::MomentReply* reply);

 private:
  using Group = std::vector<size_t>;  // indexes into `changes_`

  // Fills `changes_` and `wanted_`.
  Status Load();
  // Returns the directory of a place at the time of a change, or null as DirectoryPaths does.
  Result<const DirectoryPath*> DirectoryOf(const Place& place, const Change& change);
  bool IsWanted(const DirectoryPath* directory, const Place& place) const;
  // Finds out how long a file was written to, which its row does not say.
  Status FindEnd(Change* change) const;
  Result<std::vector<Group>> Groups();
  Status Describe(const Change& change, pb::PathChange* described);
  Status Describe(const Group& group, pb::ChangeGroup* described);
  Status AddPaths(const Group& group, pb::UndoPlan* plan);

  const Rows* const rows_;
  MomentLog* const log_;
  DirectoryPaths paths_;
  Bytes path_;  // empty for the root
  std::vector<pb::Moment> moments_;
  std::vector<Change> changes_;  // of the whole tree
  Group wanted_;                 // those at and below the path, with both ends of each move
};

// Adds the paths whose earlier versions are largest to the reply's versions, with their sum as
// size.
Status ListLargestVersions(const Rows& rows, const pb::MomentRequest::List& request,
                           pb::MomentReply* reply);

}  // namespace kvfs::fs::moments
