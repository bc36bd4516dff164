#include "fs/meta/conflict/rivals.h"

#include <algorithm>
#include "fs/meta/conflict/copies.h"
#include "fs/meta/conflict/notes.h"
#include "fs/meta/model/posix.h"

namespace kvfs::fs::resolver {
namespace {

bool HasAllXattrs(const Items& own, const Items& wanted) {
  return std::ranges::all_of(wanted, [&own](const client::Item& xattr) {
    return std::ranges::any_of(own, [&xattr](const client::Item& other) {
      return keys::ParseXattrName(other.ck) == keys::ParseXattrName(xattr.ck) &&
             other.value() == xattr.value();
    });
  });
}

// Returns nullopt for a directory, and for a file that is absent, incomplete or in conflict.
Planned<std::optional<Rival>> ReadRival(const Snapshot& snapshot, InodeRef ref) {
  if (IsDirectory(ref)) {
    return std::optional<Rival>();
  }
  KVFS_ASSIGN_OR_RETURN(const InodeItems items, snapshot.ItemsOf(ref));
  if (items.record == nullptr || HasSiblings(items.record)) {
    return std::optional<Rival>();
  }
  Rival rival{.inode = {.ref = ref, .version = items.record->version}};
  KVFS_ASSIGN_OR_RETURN(rival.inode.record, Decoded(DecodeInode(items.record->value())));
  if (HasInlineBytes(rival.inode.record)) {
    auto bytes =
        items.content != nullptr ? InlineBytesOf(rival.inode.record, *items.content) : std::nullopt;
    if (!bytes.has_value()) {
      return std::optional<Rival>();
    }
    rival.inline_bytes = std::move(*bytes);
  }
  KVFS_ASSIGN_OR_RETURN(rival.xattrs, snapshot.Scan({ref.home, keys::XattrPrefix(ref.ino)}));
  return std::optional(std::move(rival));
}

Planned<bool> IsDuplicate(const Snapshot& snapshot, const Rival& loser, const Rival& winner) {
  const pb::Inode& lost = loser.inode.record;
  const pb::Inode& kept = winner.inode.record;
  if (kept.nlink() == 0 || lost.nlink() == 0 || (lost.mode() & S_IFMT) != (kept.mode() & S_IFMT) ||
      lost.rdev() != kept.rdev() || !HasAllXattrs(*winner.xattrs, *loser.xattrs)) {
    return false;
  }
  return HaveSameBytes(snapshot, {lost, loser.inline_bytes}, {kept, winner.inline_bytes});
}

// The caller writes the loser's record.
void DropDuplicate(const Snapshot& snapshot, LoadedInode* loser, const pb::Link& link,
                   LoadedInode winner, ChangeSet* changes) {
  pb::Inode& record = loser->record;
  if (record.has_sole_link()) {
    record.clear_sole_link();
  } else {
    changes->Erase(loser->ref.home, keys::Link(loser->ref.ino, link.link_id()));
  }
  record.set_nlink(record.nlink() - 1);
  if (record.nlink() == 0) {
    *record.mutable_former_link() = link;
    record.set_orphan_due_millis(snapshot.now_millis() + kGraceMillis);
    changes->PutWork(loser->ref.home, OrphanWork(record));
  }
  // As a change of the winner, this outweighs a concurrent delete, which did not mean the loser.
  SetTime(winner.record.mutable_ctime(), snapshot.context().now, snapshot.context().hybrid_now);
  changes->Update(winner);
}

Planned<NamedVersion> FindNamed(const Snapshot& snapshot, const pb::Link& link) {
  KVFS_ASSIGN_OR_RETURN(const ItemPointer entry,
                        snapshot.Get(link.parent(), snapshot.EntryKey(link.name())));
  if (entry == nullptr) {
    return Fail(ENOENT);
  }
  return NamedVersionOf(*entry, link.parent(), link.name());
}

}  // namespace

Planned<NamedVersion> NamedVersionOf(const client::Item& entry, Ino directory, ByteView name) {
  KVFS_ASSIGN_OR_RETURN(const pb::Dentry dentry, Decoded(DecodeDentry(entry.value())));
  return NamedVersion{.ref = RefOf(dentry),
                      .stamp = StampOf(entry.siblings.front()),
                      .place = LinkAt(directory, name, dentry.link_id())};
}

Planned<bool> DropIfDuplicate(const Snapshot& snapshot, InodeRef loser, const pb::Link& link,
                              InodeRef winner, ChangeSet* changes) {
  KVFS_ASSIGN_OR_RETURN(std::optional<Rival> lost, ReadRival(snapshot, loser));
  // A record that names another place is half of a rename, and has a name left there.
  if (!lost.has_value() ||
      (lost->inode.record.has_sole_link() && !IsSameName(lost->inode.record.sole_link(), link))) {
    return false;
  }
  KVFS_ASSIGN_OR_RETURN(const std::optional<Rival> kept, ReadRival(snapshot, winner));
  if (!kept.has_value()) {
    return false;
  }
  KVFS_ASSIGN_OR_RETURN(const bool is_duplicate, IsDuplicate(snapshot, *lost, *kept));
  if (is_duplicate) {
    DropDuplicate(snapshot, &lost->inode, link, kept->inode, changes);
    changes->Update(lost->inode);
  }
  return is_duplicate;
}

Planned<bool> MeetOccupant(const Snapshot& snapshot, Rival* returning, const Place& taken,
                           NamedVersion version, ChangeSet* changes) {
  if (HasSiblings(taken.entry)) {
    return false;
  }
  KVFS_ASSIGN_OR_RETURN(const NamedVersion occupant,
                        NamedVersionOf(*taken.entry, taken.parent(), taken.link.name()));
  KVFS_ASSIGN_OR_RETURN(const std::optional<Rival> rival, ReadRival(snapshot, occupant.ref));
  if (!rival.has_value()) {
    return false;
  }
  KVFS_ASSIGN_OR_RETURN(const bool is_duplicate, IsDuplicate(snapshot, *returning, *rival));
  if (is_duplicate) {
    changes->AssertVersion(taken.parent(), taken.ck, taken.entry->version);
    DropDuplicate(snapshot, &returning->inode, taken.link, rival->inode, changes);
  } else {
    version.record = returning->inode.record;
    KVFS_RETURN_IF_ERROR(NoteRivals(snapshot, {occupant, std::move(version)}, changes));
  }
  return true;
}

Blocker NoteRivals(const Snapshot& snapshot, const std::vector<NamedVersion>& versions,
                   ChangeSet* changes) {
  assert(versions.size() > 1);
  pb::ConflictNote note = NewNote(pb::ConflictNote::NAME, versions.front().ref);
  std::vector<pb::Inode> records;
  for (const NamedVersion& version : versions) {
    KVFS_ASSIGN_OR_RETURN(const auto stored, snapshot.Inode(version.ref));
    records.push_back(version.record.value_or(stored.has_value() ? stored->record : pb::Inode()));
    AddVersion(version.stamp, records.back(), version.ref.ino, version.place, &note);
  }
  KVFS_RETURN_IF_ERROR(PutAncestor(snapshot, records, versions[1].stamp.dot, &note, changes));
  PutNote(std::move(note), changes);
  return {};
}

Planned<Bytes> NoteRival(const Snapshot& snapshot, const pb::Link& winner, const pb::Link& loser,
                         ChangeSet* changes) {
  KVFS_ASSIGN_OR_RETURN(const NamedVersion kept, FindNamed(snapshot, winner));
  KVFS_ASSIGN_OR_RETURN(NamedVersion lost, FindNamed(snapshot, loser));
  KVFS_ASSIGN_OR_RETURN(
      Bytes name, FreeName(snapshot, winner.parent(), winner.name(), lost.stamp, lost.ref.ino));
  lost.place = LinkAt(winner.parent(), name, lost.place.link_id());
  KVFS_RETURN_IF_ERROR(NoteRivals(snapshot, {kept, lost}, changes));
  return name;
}

}  // namespace kvfs::fs::resolver
