// VersionWalk: finds the rows of a path and of everything below it, in all directories that have
// had that path. It leaves out what the path's user cannot list. Borrows its arguments. Used once.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <set>

#include "fs/history/moments/rows.h"

namespace kvfs::fs::moments {

class VersionWalk {
 public:
  // The rows of one entry or record that belong to a path.
  struct Found {
    const Bytes& path;
    size_t depth = 0;  // the number of names in it
    const Bytes& subject;
    const std::vector<Row>& rows;  // all of the subject
    int64_t after = 0;             // those in (after, until] belong to the path
    int64_t until = 0;
  };
  // Gets what is below a directory before the directory, so it may erase the rows.
  using Visitor = std::function<Status(const Found&)>;

  VersionWalk(const Rows* rows, const pb::MomentPath* path, bool descends, Visitor visit)
      : rows_(rows), wanted_(*path), descends_(descends), visit_(std::move(visit)) {}

  // Leaves out the names that have no version at or below them, so that a large tree with a small
  // history is quick.
  void SkipUnchanged() { skips_unchanged_ = true; }
  // With SkipUnchanged(): offers each name whose only version is the deletion of a file, by its
  // time. The walk leaves the name out if `count` returns true, which saves all reads for it.
  void CountDeletions(std::function<bool(int64_t wall_until)> count) { count_ = std::move(count); }

  // Returns whether the path exists, or has rows.
  Result<bool> Run();

 private:
  struct Place {
    Bytes path{};
    size_t depth = 0;
    int64_t until = kPresent;
  };

  size_t wanted_depth() const { return wanted_.names_size(); }
  Status VisitInode(InodeRef ref, const Place& place);
  Status VisitDirectory(InodeRef ref, const std::vector<Row>& versions, const Place& place);
  bool IsPlainDeletion(const std::vector<Row>& rows, const Place& place) const;
  Status VisitName(Ino directory, const Bytes& ck, Place place);
  // Returns until when the rows of an inode belong to the name that it lost in `row`.
  Result<int64_t> NamedUntil(InodeRef ref, const Row& row) const;

  const Rows* const rows_;
  const pb::MomentPath& wanted_;
  const bool descends_;
  const Visitor visit_;
  std::map<Ino, int64_t> seen_until_;  // of directories, and of files that have rows
  bool is_found_ = false;
  bool skips_unchanged_ = false;
  std::function<bool(int64_t)> count_;
  std::optional<std::set<Ino>> with_versions_;  // loaded at the first directory that is listed
};

// Erases the rows of a path and of everything below it, up to the path's `until_tag`.
Status Purge(const Rows* rows, const pb::MomentPath& path);
// Changes the rows so that no moment has these files, under any name.
Status PurgeFiles(const Rows* rows, const std::set<Ino>& files);

}  // namespace kvfs::fs::moments
