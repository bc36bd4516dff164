// ConflictResolver: two files that contest a name (doc/design/conflict-resolution.md).

#include <algorithm>

#include "fs/meta/conflict/conflict_resolver.h"
#include "fs/meta/model/keys.h"
#include "fs/meta/model/names.h"
#include "fs/meta/model/posix.h"

namespace kvfs::fs {
namespace {

bool HasAllXattrs(const std::vector<client::Item>& own, const std::vector<client::Item>& wanted) {
  return std::ranges::all_of(wanted, [&own](const client::Item& xattr) {
    return std::ranges::any_of(own, [&xattr](const client::Item& other) {
      return keys::ParseXattrName(other.ck) == keys::ParseXattrName(xattr.ck) &&
             other.value() == xattr.value();
    });
  });
}

}  // namespace

Task<FsResult<std::optional<ConflictResolver::Rival>>> ConflictResolver::LoadRival(InodeRef ref) {
  if (ref.ino == ref.home) {
    co_return std::optional<Rival>();
  }
  auto items = co_await ReadFile(ref);
  if (!items.ok()) {
    co_return items.error();
  }
  const std::optional<client::Item>& item = items->record;
  if (!item || item->siblings.size() > 1) {
    co_return std::optional<Rival>();
  }
  auto record = DecodeInode(item->value());
  if (!record.ok()) {
    co_return ToErrno(record.error());
  }
  Rival rival{.inode = {.ref = ref, .record = std::move(*record), .version = item->version}};
  if (HasInlineBytes(rival.inode.record)) {
    const std::optional<client::Item>& content = items->content;
    auto bytes = content ? InlineBytesOf(rival.inode.record, *content) : std::nullopt;
    if (!bytes) {
      co_return std::optional<Rival>();
    }
    rival.inline_content = std::move(*bytes);
  }
  rival.xattrs = std::move(items->xattrs);
  co_return std::optional(std::move(rival));
}

Task<bool> ConflictResolver::HaveSameBytes(const pb::Inode* a, const Bytes* inline_a,
                                           const pb::Inode* b, const Bytes* inline_b) {
  if (a->size() != b->size()) {
    co_return false;
  }
  if (ContentMark(*a) == ContentMark(*b) && *inline_a == *inline_b && a->content().overlay() == 0) {
    co_return true;
  }
  if (contents_ == nullptr || (!HasChunks(*a) && !HasChunks(*b))) {
    co_return false;
  }
  co_return co_await contents_->Compare(a, inline_a, b, inline_b);
}

Task<bool> ConflictResolver::IsDuplicate(const Rival* loser, const Rival* winner) {
  const pb::Inode& lost = loser->inode.record;
  const pb::Inode& kept = winner->inode.record;
  if (kept.nlink() == 0 || lost.nlink() == 0 || (lost.mode() & S_IFMT) != (kept.mode() & S_IFMT) ||
      lost.rdev() != kept.rdev() || !HasAllXattrs(winner->xattrs, loser->xattrs)) {
    co_return false;
  }
  co_return co_await HaveSameBytes(&lost, &loser->inline_content, &kept, &winner->inline_content);
}

void ConflictResolver::DropDuplicate(LoadedInode* loser, const pb::Link& link, LoadedInode winner,
                                     ChangeSet* changes) {
  pb::Inode& record = loser->record;
  if (record.has_sole_link()) {
    record.clear_sole_link();
  } else {
    changes->Erase(loser->ref.home, keys::Link(loser->ref.ino, link.link_id()));
  }
  record.set_nlink(record.nlink() - 1);
  if (record.nlink() == 0) {
    *record.mutable_former_link() = link;
    record.set_orphan_due_millis(NowMillis() + kGraceMillis);
    changes->PutWork(loser->ref.home, OrphanWork(record));
  }
  // As a change of the winner, this outweighs a concurrent delete, which did not mean the loser.
  SetTime(winner.record.mutable_ctime(), WallTime(env_.clock), client_->Now());
  changes->Update(winner);
}

Task<FsResult<bool>> ConflictResolver::DropIfDuplicate(InodeRef loser, pb::Link link,
                                                       InodeRef winner, ChangeSet* changes) {
  auto lost = co_await LoadRival(loser);
  if (!lost.ok() || !lost->has_value()) {
    co_return lost.ok() ? FsResult<bool>(false) : lost.error();
  }
  auto kept = co_await LoadRival(winner);
  if (!kept.ok() || !kept->has_value()) {
    co_return kept.ok() ? FsResult<bool>(false) : kept.error();
  }
  Rival& duplicate = lost->value();
  const pb::Inode& record = duplicate.inode.record;
  // A record that names another place is half of a rename, and has a name left there.
  if (record.has_sole_link() &&
      (record.sole_link().parent() != link.parent() || record.sole_link().name() != link.name())) {
    co_return false;
  }
  const bool is_duplicate = co_await IsDuplicate(&duplicate, &kept->value());
  if (is_duplicate) {
    DropDuplicate(&duplicate.inode, link, kept->value().inode, changes);
    changes->Update(duplicate.inode);
  }
  co_return is_duplicate;
}

Task<FsResult<bool>> ConflictResolver::MeetOccupant(Rival* returning, const Place* taken,
                                                    NamedVersion version, ChangeSet* changes) {
  const client::Item& entry = taken->entry.value();
  const auto occupant = NamedVersionOf(entry, taken->link);
  if (!occupant.ok() || entry.siblings.size() > 1) {
    co_return false;
  }
  const auto rival = co_await LoadRival(occupant->ref);
  if (!rival.ok() || !rival->has_value()) {
    co_return rival.ok() ? FsResult<bool>(false) : rival.error();
  }
  const bool is_duplicate = co_await IsDuplicate(returning, &rival->value());
  if (is_duplicate) {
    changes->AssertVersion(taken->link.parent(), taken->ck, entry.version);
    DropDuplicate(&returning->inode, taken->link, rival->value().inode, changes);
    co_return true;
  }
  version.record = returning->inode.record;
  std::vector<NamedVersion> versions{*occupant, std::move(version)};
  const Errno noted = co_await NoteRivals(std::move(versions), changes);
  co_return noted.ok() ? FsResult<bool>(true) : noted;
}

FsResult<ConflictResolver::NamedVersion> ConflictResolver::NamedVersionOf(const client::Item& entry,
                                                                          pb::Link place) {
  const auto dentry = DecodeDentry(entry.value());
  if (!dentry.ok()) {
    return ToErrno(dentry.error());
  }
  place.set_link_id(dentry->link_id());
  const client::Sibling& sibling = entry.siblings.front();
  return NamedVersion{.ref = {.ino = dentry->ino(), .home = dentry->home()},
                      .stamp = {.time = sibling.time, .dot = sibling.dot},
                      .place = std::move(place)};
}

Task<FsResult<ConflictResolver::NamedVersion>> ConflictResolver::FindNamed(Ino directory,
                                                                           Bytes name) {
  const auto entry = co_await Get(directory, EntryKey(name));
  if (!entry.ok() || !entry->has_value()) {
    co_return entry.ok() ? Errno(ENOENT) : entry.error();
  }
  pb::Link place;
  place.set_parent(directory);
  place.set_name(name);
  co_return NamedVersionOf(entry->value(), std::move(place));
}

Task<FsResult<Bytes>> ConflictResolver::RecordRival(Ino directory, Bytes name, Ino rival_directory,
                                                    Bytes rival_name) {
  auto winner = co_await FindNamed(directory, name);
  auto loser = co_await FindNamed(rival_directory, std::move(rival_name));
  if (!winner.ok() || !loser.ok()) {
    co_return winner.ok() ? loser.error() : winner.error();
  }
  auto free = co_await FreeName(directory, std::move(name), loser->stamp, loser->ref.ino);
  if (!free.ok()) {
    co_return free;
  }
  loser->place.set_parent(directory);
  loser->place.set_name(*free);
  ChangeSet changes;
  std::vector<NamedVersion> versions{std::move(*winner), std::move(*loser)};
  Errno done = co_await NoteRivals(std::move(versions), &changes);
  if (done.ok()) {
    done = co_await changes.Commit(client_);
  }
  co_return done.ok() ? free : done;
}

Task<FsResult<bool>> ConflictResolver::TryDropEntry(Ino from, Ino to, Bytes name) {
  const Bytes ck = EntryKey(name);
  std::vector<client::ItemKey> wanted{{keys::DirectoryPk(from), ck}, {keys::DirectoryPk(to), ck}};
  const auto entries = co_await client_->GetMany(std::move(wanted));
  if (!entries.ok()) {
    co_return ToErrno(entries.error());
  }
  ChangeSet changes;
  std::vector<NamedVersion> versions;
  for (const Ino directory : {from, to}) {
    const std::optional<client::Item>& entry = (*entries)[versions.size()];
    if (!entry || entry->siblings.size() > 1) {
      co_return false;
    }
    pb::Link place;
    place.set_parent(directory);
    place.set_name(name);
    auto version = NamedVersionOf(*entry, std::move(place));
    if (!version.ok()) {
      co_return version.error();
    }
    versions.push_back(std::move(*version));
    changes.AssertVersion(directory, ck, entry->version);
  }
  if (versions[0].ref == versions[1].ref) {
    co_return false;
  }
  const auto is_dropped =
      co_await DropIfDuplicate(versions[0].ref, versions[0].place, versions[1].ref, &changes);
  if (!is_dropped.ok() || !*is_dropped) {
    co_return is_dropped;
  }
  changes.Erase(from, ck);
  changes.TouchDirectory(from, WallTime(env_.clock), client_->Now());
  const Errno done = co_await changes.Commit(client_);
  co_return done.ok() ? is_dropped : done;
}

Task<Errno> ConflictResolver::NoteRivals(std::vector<NamedVersion> versions, ChangeSet* changes) {
  pb::ConflictNote note;
  note.set_kind(pb::ConflictNote::NAME);
  note.set_ino(versions.front().ref.ino);
  note.set_home(versions.front().ref.home);
  std::vector<pb::Inode> records;
  for (NamedVersion& version : versions) {
    if (!version.record) {
      auto inode = co_await LoadInode(client_, version.ref);
      if (!inode.ok() && inode.error() != Errno(ENOENT)) {
        co_return inode.error();
      }
      version.record = inode.ok() ? std::move(inode->record) : pb::Inode();
    }
    records.push_back(std::move(version.record).value_or(pb::Inode()));
    Describe(version.stamp, records.back(), version.ref.ino, version.place, &note);
  }
  const Errno kept = co_await PutAncestor(&records, versions[1].stamp.dot, &note, changes);
  if (kept.ok()) {
    AddNote(std::move(note), changes);
  }
  co_return kept;
}

}  // namespace kvfs::fs
