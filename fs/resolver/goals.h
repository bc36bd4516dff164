// The goals of conflict resolution. Each names the file of its planner; planners use each other's
// goals as prerequisites and later stages.
#pragma once

#include "fs/model/conflict.h"
#include "fs/resolver/plan.h"

namespace kvfs::fs::resolver {

// ---- file_planner.cc

// Leaves one version of a file, copies of the others, and links that agree with the entries.
// `hints` are names under which it was found.
Goal ResolveFile(InodeRef ref, std::vector<pb::Link> hints);

// ---- directory_planner.cc

// Leaves one version of a directory's record, and one name.
Goal ResolveDirectory(Ino ino, std::vector<pb::Link> hints);
// Brings a removed directory back. `below` are the directories that wait for it.
Goal RestoreDirectory(Ino ino, std::vector<Ino> below);

inline Goal ResolveInode(InodeRef ref, std::vector<pb::Link> hints = {}) {
  return IsDirectory(ref) ? ResolveDirectory(ref.ino, std::move(hints))
                          : ResolveFile(ref, std::move(hints));
}

// ---- tree_planner.cc

Goal CountSubdirectories(Ino ino);
// If a directory lies below itself, undoes the latest move of that cycle. If it cannot, the
// directory that was changed last goes to lost+found. `stamp` is that of the directory's record
// before the resolver rewrote it.
Goal BreakCycle(Ino ino, std::optional<VersionStamp> stamp = std::nullopt);

// ---- compare_planner.cc

// Adds a job that drops a conflict copy if it ends up equal to its winner.
void PutCompareJob(const Snapshot& snapshot, InodeRef winner, InodeRef copy, ChangeSet* changes);
Planned<Plan> PlanCompareJob(const Snapshot& snapshot, const client::WorkItem& job, InodeRef copy);

// ---- reference_planner.cc

// Adds a job that moves an inode's references. Until it ends, no inode of the same birth directory
// loses any.
void PutReferenceJob(const Snapshot& snapshot, InodeRef ref, const pb::ReferenceWork& work,
                     ChangeSet* changes);
// The directory must be fully merged, so that the references get a later stamp than pending drops.
Planned<Plan> PlanReferenceJob(const Snapshot& snapshot, const client::WorkItem& job, InodeRef ref);

// ---- name_planner.cc

// Leaves one inode under a name, and resolves all inodes that had it.
Goal ResolveName(Ino directory, Bytes ck);

// ---- unite_planner.cc

// Moves the entries of `from` into `to`, and removes it.
Goal UniteDirectories(Ino from, Ino to, int depth = 0);
// Adds the job that does so.
void PutUniteJob(Ino from, Ino to, int64_t due_millis, ChangeSet* changes);

// ---- job_planner.cc

// Resolves a directory and these items of its key.
Goal ResolveItems(Ino home, std::vector<Bytes> cks);
// Whether the job is one of the resolver's.
bool IsResolverJob(const client::WorkKey& key);
// Whether a job resolves conflicts for the first time, so that users wait for it.
bool IsUrgentJob(const client::WorkKey& key);
// The directories that must be fully merged before a job can end.
struct AwaitedKeys {
  std::set<Ino> directories{};
  bool runs_meanwhile = true;
};
AwaitedKeys AwaitedBy(const client::WorkItem& job);
// Does the work of a job.
Goal RunJob(const client::WorkItem& job);
// Erases or reschedules a job after RunJob(). `is_final` says that the run read only directories
// that had been found fully merged.
Goal FinishJob(const client::WorkItem& job, Outcome outcome, bool is_final);

}  // namespace kvfs::fs::resolver
