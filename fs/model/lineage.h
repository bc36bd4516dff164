// Lineage: which publishes a file's content has come from, so that two versions of it tell where
// they parted. A version vector over mounts (Parker et al., "Detection of Mutual Inconsistency in
// Distributed Systems", 1983) whose counters run on from one writer to the next. Pure.
#pragma once

#include <cstdint>
#include <optional>

#include "fs/model/records.pb.h"

namespace kvfs::fs {

// One publish of one file: in the upper half how many there have been, in the lower the mount that
// did it. 0: what the file held before mounts shared it.
using Revision = uint64_t;

// A record names the last revision of each of so many mounts, the latest last.
inline constexpr int kMaxLineage = 8;

Revision RevisionOf(const pb::Inode& record);
// The content has been published once more, by the mount that has drawn the number `writer`.
void AddRevision(uint32_t writer, pb::Inode* record);

// The ancestry is a lineage that goes on from one inode to the next where a file replaces another.
// Returns a record with the ancestry's origin as inode number, and its lineage.
pb::Inode AncestryOf(const pb::Inode& record);
// Makes `record` the next revision of `predecessor`, whose name it takes.
void Succeed(uint32_t writer, const pb::Inode& predecessor, pb::Inode* record);
// Notes in `record` that the version `before` has been overwritten, if that has a digest.
void RememberEarlier(const pb::Inode& before, pb::Inode* record);
// Whether `version` has the bytes of the revision at which it parted from `other`, as far as the
// two remember it.
bool IsSavedUnchanged(const pb::Inode& version, const pb::Inode& other);
// Gives `record` the ancestry of `predecessor` unchanged, since it means the same.
void StandInFor(const pb::Inode& predecessor, pb::Inode* record);
// Makes `record` a revision that has come from both itself and `other`, a version of one inode.
void JoinLineages(const pb::Inode& other, pb::Inode* record);
// Gives `to` all that describes the history of the content of `from`.
void CopyHistory(const pb::Inode& from, pb::Inode* to);

// Whether `later` has come from `earlier` by one publish or more, as far as its lineage goes back.
bool Precedes(const pb::Inode& earlier, const pb::Inode& later);
// Whether `later` has the content, permissions and mtime of `version`, or has replaced them.
bool Covers(const pb::Inode& later, const pb::Inode& version);

// The latest revision from which two different contents have both come; an earlier one where more
// than kMaxLineage mounts have written since. Nothing: one mount has written on both sides, so that
// a revision may name two contents.
std::optional<Revision> CommonRevision(const pb::Inode& a, const pb::Inode& b);

}  // namespace kvfs::fs
