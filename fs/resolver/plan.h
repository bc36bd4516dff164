// What planners and the executor say to each other (doc/design/conflict-resolution.md).
//
// A planner is a pure function of a Snapshot. It returns a Plan, or a Blocker that says what must
// be read or done first. The executor sees to that and calls the planner again.
#pragma once

#include <functional>
#include <optional>
#include <set>
#include <vector>
#include "fs/model/change_set.h"
#include "fs/model/content_keeper.h"

namespace kvfs::fs::resolver {

class Snapshot;
struct Blocker;
struct Plan;

template <typename T>
using Planned = Result<T, Blocker>;

// The outcome of a goal that must wait for a merge, or for a program that still writes.
inline constexpr Errno kPostponed = EINPROGRESS;

// How long the inodes that the resolver removes are kept. It is longer than the period in which a
// mount puts off the reclaiming of the orphans that it has open.
inline constexpr int64_t kGraceMillis = 60'000;

// A planner with its arguments.
struct Goal {
  std::function<Planned<Plan>(const Snapshot&)> plan;
  Bytes key{};  // of several goals in one stage with the same non-empty key, only one runs
};

struct Outcome {
  Errno error{};                // also kPostponed
  std::set<Ino> directories{};  // that were read for the goal
};

// The items of a directory's key that begin with `prefix`.
struct Range {
  Ino home = 0;
  Bytes prefix;
  uint32_t limit = UINT32_MAX;

  auto operator<=>(const Range&) const = default;
};

// A call of ContentKeeper. Those that add references can be repeated, and leave only garbage if no
// commit follows.
struct ContentQuery {
  enum class Kind : uint8_t {
    kCompare,
    kAddReferences,
    kRenewReferences,
    kSurplus,
    kRead,
    kAppend
  };
  Kind kind = Kind::kCompare;
  InodeRef file{};
  FileBytes first{};
  FileBytes second{};  // for kAppend, its inline bytes are the tail
  uint64_t begin = 0;
  uint64_t end = 0;
};

// What a snapshot lacks.
struct Reads {
  std::vector<std::pair<Ino, Bytes>> items{};  // those of one directory are read at one moment
  std::vector<Range> ranges{};
  std::vector<Ino> merges{};  // directories that should be fully merged first
  std::vector<ContentQuery> contents{};

  bool empty() const {
    return items.empty() && ranges.empty() && merges.empty() && contents.empty();
  }
};

// Why there is no plan yet. At most one field is set; a part of a planner that has no value to
// return gives an empty Blocker for success.
struct [[nodiscard]] Blocker {
  Errno error{};  // also kPostponed
  Reads reads{};
  std::optional<Goal> prerequisite{};

  bool ok() const { return error.ok() && reads.empty() && !prerequisite.has_value(); }
};

inline Blocker Fail(Errno error) { return {.error = error}; }
inline Blocker After(Goal prerequisite) { return {.prerequisite = std::move(prerequisite)}; }

// Turns the result of a decoder into that of a planner.
template <typename T>
Planned<T> Decoded(Result<T> result) {
  if (!result.ok()) {
    return Fail(ToErrno(result.error()));
  }
  return std::move(*result);
}

// A call of Namespace, which checks its own preconditions.
struct Operation {
  enum class Kind : uint8_t { kMakePrivateDirectory, kRename, kRemoveDirectory };
  Kind kind = Kind::kRename;
  Ino directory = 0;
  Bytes name;
  Ino new_directory = 0;
  Bytes new_name{};
};

// The parts of a plan are carried out in this order, and an error ends it.
struct Plan {
  ChangeSet changes{};  // one commit; the goal is planned again if a precondition fails
  std::vector<Operation> operations{};
  std::vector<std::vector<Goal>> stages{};  // the goals of a stage run together
  bool is_incomplete = false;               // the outcome is kPostponed all the same
};

inline InodeRef DirectoryRef(Ino ino) { return {.ino = ino, .home = ino}; }
inline InodeRef RefOf(const pb::Dentry& dentry) {
  return {.ino = dentry.ino(), .home = dentry.home()};
}
inline bool IsDirectory(InodeRef ref) { return ref.ino == ref.home; }

}  // namespace kvfs::fs::resolver
