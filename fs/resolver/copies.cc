#include "fs/resolver/copies.h"

#include <algorithm>
#include <map>
#include "fs/model/lineage.h"
#include "fs/model/posix.h"
#include "fs/model/quota_item.h"
#include "fs/model/xattr_names.h"
#include "fs/resolver/goals.h"
#include "fs/resolver/notes.h"
#include "fs/resolver/versions.h"

namespace kvfs::fs::resolver {
namespace {

// An ancestor is an orphan that is not due until the user resolves the conflict.
constexpr int64_t kNeverMillis = INT64_MAX / 2;

pb::Inode OrphanOf(pb::Inode record, InodeRef ref, const pb::Inode& file) {
  record.set_ino(ref.ino);
  record.set_home(ref.home);
  record.set_realm(file.realm());
  record.mutable_conflict()->set_ino(file.ino());
  record.set_orphan_due_millis(kNeverMillis);
  return record;
}

// Returns false if some chunks are gone.
Planned<bool> AddReferences(const Snapshot& snapshot, InodeRef file, const pb::Inode& record) {
  KVFS_ASSIGN_OR_RETURN(const ContentAnswer* added,
                        snapshot.Ask({ContentQuery::Kind::kAddReferences, file, {record}}));
  if (!added->error.ok() && added->error != ENOENT) {
    return Fail(added->error);
  }
  return added->holds;
}

void DeferMoves(const Snapshot& snapshot, InodeRef file, const std::vector<ContentQuery>& puts,
                const std::vector<pb::Inode>& leaving, ChangeSet* changes) {
  std::map<Ino, pb::ReferenceWork> jobs;
  for (const ContentQuery& put : puts) {
    assert(put.file.home == file.home && "a job holds back only the drops of its directory");
    jobs.try_emplace(put.file.ino);
  }
  for (const pb::Inode& record : leaving) {
    *jobs[file.ino].add_former() = record;
  }
  for (const auto& [ino, work] : jobs) {
    PutReferenceJob(snapshot, {.ino = ino, .home = file.home}, work, changes);
  }
}

// Returns false if the ancestor is known to be unreadable.
Planned<bool> ReferToAncestor(const Snapshot& snapshot, InodeRef ref, const pb::Inode& record,
                              ChangeSet* changes) {
  if (!snapshot.context().defers_references) {
    return AddReferences(snapshot, ref, record);
  }
  pb::ReferenceWork work;
  work.set_is_ancestor(true);
  PutReferenceJob(snapshot, ref, work, changes);
  return true;
}

}  // namespace

InodeRef CopyRefOf(InodeRef original, const LostContent& lost) {
  return {.ino = CopyIno(original.ino, lost.stamp.dot), .home = original.home};
}

void SetOrigin(Ino winner, const VersionStamp& stamp, pb::Inode* record) {
  pb::ConflictOrigin* const origin = record->mutable_conflict();
  origin->set_ino(winner);
  origin->set_dot_epoch(stamp.dot.epoch);
  origin->set_dot_counter(stamp.dot.counter);
  origin->set_time(stamp.time);
}

Blocker PutCopy(const Snapshot& snapshot, const Original& original, const LostContent& lost,
                pb::ConflictNote* note, ChangeSet* changes) {
  const InodeRef copy = CopyRefOf(original.ref, lost);
  const Ino parent = original.link.parent();
  KVFS_ASSIGN_OR_RETURN(const Bytes name,
                        FreeName(snapshot, parent, original.link.name(), lost.stamp, copy.ino));
  KVFS_ASSIGN_OR_RETURN(
      const Place place,
      FindPlace(snapshot, copy.ino, {LinkAt(parent, name, DerivedLinkId(copy.ino, parent, name))}));
  pb::Inode record = original.record;
  record.set_ino(copy.ino);
  record.set_mode(record.mode() & ~uint32_t{S_ISUID | S_ISGID});
  CopyContent(lost.record, &record);
  *record.mutable_mtime() = lost.record.mtime();
  record.clear_orphan_due_millis();
  record.clear_copies();
  SetOrigin(original.ref.ino, lost.stamp, &record);
  record.mutable_conflict()->set_earlier_conflicts(lost.record.content_conflicts());
  *record.mutable_sole_link() = place.link;
  record.set_nlink(1);
  if (!RecordFits(record)) {
    return Fail(EIO);
  }
  AddVersion(lost.stamp, record, copy.ino, place.link, note);
  changes->AssertAbsent(copy.home, keys::Inode(copy.ino));
  changes->Put(copy.home, keys::Inode(copy.ino), EncodeInode(record));
  changes->Put(copy.home, keys::Inline(copy.ino), ContentMark(record) + lost.inline_content);
  for (const auto& [xattr, value] : original.xattrs) {
    if (xattr != kCapabilityName) {
      changes->Put(copy.home, keys::Xattr(copy.ino, xattr), value);
    }
  }
  PutEntry(snapshot, copy, record.mode(), place, /*rewrite=*/false, changes);
  PutRecountJob(record.project(), snapshot.now_millis(), changes);
  return {};
}

// It drops no references of the file: the commit that replaced the version has done that.
Planned<Plan> PlanCopyForWriter(const Snapshot& snapshot, InodeRef file, const LostContent& lost) {
  KVFS_ASSIGN_OR_RETURN(const auto copy, snapshot.Inode(CopyRefOf(file, lost)));
  if (copy.has_value()) {
    return Plan();
  }
  KVFS_ASSIGN_OR_RETURN(const auto winner, snapshot.Inode(file));
  if (!winner.has_value()) {
    return Fail(ENOENT);
  }
  KVFS_ASSIGN_OR_RETURN(const FileItems items, ReadFile(snapshot, file));
  Original original{.ref = file, .record = winner->record, .link = winner->record.sole_link()};
  if (!winner->record.has_sole_link()) {
    if (items.links->empty()) {
      return Fail(ESTALE);
    }
    KVFS_ASSIGN_OR_RETURN(original.link, Decoded(DecodeLink(items.links->front().value())));
  }
  for (const client::Item& item : *items.xattrs) {
    if (const auto name = keys::ParseXattrName(item.ck)) {
      original.xattrs.emplace_back(Bytes(*name), item.value());
    }
  }
  KVFS_ASSIGN_OR_RETURN(const bool has_chunks,
                        AddReferences(snapshot, CopyRefOf(file, lost), lost.record));
  if (!has_chunks) {
    return Fail(ENODATA);
  }
  Plan plan;
  pb::ConflictNote note = NewNote(pb::ConflictNote::CONTENT, file);
  AddVersion(StampOf(items.record->siblings.front()), winner->record, file.ino, original.link,
             &note);
  KVFS_RETURN_IF_ERROR(PutCopy(snapshot, original, lost, &note, &plan.changes));
  PutCompareJob(snapshot, file, CopyRefOf(file, lost), &plan.changes);
  PutNote(std::move(note), &plan.changes);
  return plan;
}

Blocker MoveReferences(const Snapshot& snapshot, InodeRef file, const ReferenceMoves& moves,
                       ChangeSet* changes) {
  using Kind = ContentQuery::Kind;
  std::vector<ContentQuery> puts;
  if (moves.renews && HasChunks(moves.kept)) {
    puts.push_back({Kind::kRenewReferences, file, {moves.kept}});
  }
  std::vector<pb::Inode> leaving = moves.discarded;
  for (const LostContent& lost : moves.copied) {
    leaving.push_back(lost.record);
    if (HasChunks(lost.record)) {
      puts.push_back({Kind::kAddReferences, CopyRefOf(file, lost), {lost.record}});
    }
  }
  std::erase_if(leaving, std::not_fn(HasChunks));
  if (snapshot.context().defers_references) {
    DeferMoves(snapshot, file, puts, leaving, changes);
    return {};
  }
  for (ContentQuery& put : puts) {
    KVFS_ASSIGN_OR_RETURN(const ContentAnswer* answer, snapshot.Ask(std::move(put)));
    KVFS_RETURN_IF_ERROR(Fail(answer->error));
  }
  KVFS_ASSIGN_OR_RETURN(std::ignore, DropSurplus(snapshot, file, leaving, moves.kept, changes));
  return {};
}

Planned<bool> DropSurplus(const Snapshot& snapshot, InodeRef file,
                          const std::vector<pb::Inode>& former, const pb::Inode& kept,
                          ChangeSet* changes) {
  bool has_drops = false;
  for (const pb::Inode& record : former) {
    KVFS_ASSIGN_OR_RETURN(const ContentAnswer* answer,
                          snapshot.Ask({ContentQuery::Kind::kSurplus, file, {record}, {kept}}));
    // The tree of a version that nobody needs may be gone. The sweep then takes what is left.
    KVFS_RETURN_IF_ERROR(Fail(answer->error == ENOENT ? Errno() : answer->error));
    for (const client::ChunkDrop& drop : answer->drops) {
      changes->Drop(drop);
      has_drops = true;
    }
  }
  return has_drops;
}

Blocker PutAncestor(const Snapshot& snapshot, const std::vector<pb::Inode>& records,
                    client::Dot dot, pb::ConflictNote* note, ChangeSet* changes) {
  const pb::Inode& winner = records.front();
  KVFS_ASSIGN_OR_RETURN(const auto ancestor, FindAncestor(snapshot, records));
  if (!ancestor.has_value()) {
    return {};
  }
  const InodeRef ref{.ino = CopyIno(CopyIno(winner.ino(), dot), dot), .home = winner.home()};
  const pb::Inode record = OrphanOf(ancestor->bytes.record, ref, winner);
  if (!RecordFits(record)) {
    return {};
  }
  const Planned<bool> is_readable =
      HasChunks(record) ? ReferToAncestor(snapshot, ref, record, changes) : true;
  if (!is_readable.ok() || !*is_readable) {
    return is_readable.ok() || is_readable.error().error == EIO ? Blocker() : is_readable.error();
  }
  if (HasInlineBytes(record)) {
    changes->Put(ref.home, keys::Inline(ref.ino),
                 ContentMark(record) + ancestor->bytes.inline_bytes);
  }
  changes->Put(ref.home, keys::Inode(ref.ino), EncodeInode(record));
  changes->PutWork(ref.home, OrphanWork(record));
  note->set_ancestor(ref.ino);
  return {};
}

}  // namespace kvfs::fs::resolver
