#include "fs/meta/conflict/copies.h"

#include <algorithm>
#include "fs/meta/conflict/notes.h"
#include "fs/meta/model/lineage.h"
#include "fs/meta/model/posix.h"
#include "fs/meta/model/xattr_names.h"

namespace kvfs::fs::resolver {
namespace {

// An ancestor is an orphan that is not due until the user resolves the conflict.
constexpr int64_t kNeverMillis = INT64_MAX / 2;

std::optional<Revision> CommonToAll(const std::vector<pb::Inode>& contents) {
  const pb::Inode winner = AncestryOf(contents.front());
  std::optional<Revision> common = RevisionOf(winner);
  for (size_t i = 1; i < contents.size(); ++i) {
    const pb::Inode lost = AncestryOf(contents[i]);
    if (lost.ino() != winner.ino()) {
      return std::nullopt;
    }
    common = std::min(common, CommonRevision(winner, lost));  // nullopt is the least
  }
  return common;
}

pb::Inode OrphanOf(const pb::Ancestor& ancestor, InodeRef ref, const pb::Inode& file) {
  pb::Inode record;
  record.set_ino(ref.ino);
  record.set_home(ref.home);
  record.set_mode(S_IFREG);
  record.set_realm(file.realm());
  record.set_size(ancestor.size());
  record.set_allocated_bytes(ancestor.allocated_bytes());
  *record.mutable_content() = ancestor.content();
  *record.mutable_mtime() = ancestor.mtime();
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

Planned<bool> HaveSameBytes(const Snapshot& snapshot, const FileBytes& a, const FileBytes& b) {
  if (a.record.size() != b.record.size()) {
    return false;
  }
  if (ContentMark(a.record) == ContentMark(b.record) && a.inline_bytes == b.inline_bytes &&
      a.record.content().overlay() == 0) {
    return true;
  }
  if (!HasChunks(a.record) && !HasChunks(b.record)) {
    return false;
  }
  KVFS_ASSIGN_OR_RETURN(const ContentAnswer* compared, snapshot.Ask({.first = a, .second = b}));
  return compared->holds;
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
  record.set_size(lost.record.size());
  record.set_allocated_bytes(lost.record.allocated_bytes());
  *record.mutable_content() = lost.record.content();
  CopyHistory(lost.record, &record);
  *record.mutable_mtime() = lost.record.mtime();
  record.clear_orphan_due_millis();
  SetOrigin(original.ref.ino, lost.stamp, &record);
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
  KVFS_RETURN_IF_ERROR(PutCopy(snapshot, original, lost, &note, &plan.changes));
  PutNote(std::move(note), &plan.changes);
  return plan;
}

// A damaged ancestor is left out, so that it does not hold up the versions that people wrote.
Blocker PutAncestor(const Snapshot& snapshot, const std::vector<pb::Inode>& records,
                    client::Dot dot, pb::ConflictNote* note, ChangeSet* changes) {
  const pb::Inode& winner = records.front();
  const std::optional<Revision> common = CommonToAll(records);
  if (!common.has_value()) {
    return {};
  }
  // It lies in the birth directory of the version whose side saved it.
  const Bytes ck = keys::Ancestor(AncestryOf(winner).ino(), *common);
  KVFS_ASSIGN_OR_RETURN(ItemPointer item, snapshot.Get(winner.home(), ck));
  if (item == nullptr) {
    KVFS_ASSIGN_OR_RETURN(item, snapshot.Get(records.back().home(), ck));
  }
  pb::Ancestor ancestor;
  if (item == nullptr || !ancestor.ParseFromString(item->value())) {
    return {};
  }
  const InodeRef ref{.ino = CopyIno(CopyIno(winner.ino(), dot), dot), .home = winner.home()};
  const pb::Inode record = OrphanOf(ancestor, ref, winner);
  if (!RecordFits(record)) {
    return {};
  }
  const Planned<bool> is_readable = HasChunks(record) ? AddReferences(snapshot, ref, record) : true;
  if (!is_readable.ok() || !*is_readable) {
    return is_readable.ok() || is_readable.error().error == EIO ? Blocker() : is_readable.error();
  }
  if (HasInlineBytes(record)) {
    changes->Put(ref.home, keys::Inline(ref.ino), ContentMark(record) + ancestor.inline_content());
  }
  changes->Put(ref.home, keys::Inode(ref.ino), EncodeInode(record));
  changes->PutWork(ref.home, OrphanWork(record));
  note->set_ancestor(ref.ino);
  return {};
}

}  // namespace kvfs::fs::resolver
