// ConflictResolver: files: content, links, extended attributes.

#include <algorithm>
#include <set>

#include "fs/meta/conflict/conflict_resolver.h"
#include "fs/meta/model/conflict_items.h"
#include "fs/meta/model/keys.h"
#include "fs/meta/model/names.h"
#include "fs/meta/model/posix.h"
#include "fs/meta/model/posix_acl.h"
#include "fs/meta/model/xattr_names.h"
#include "kvcore/base/coding.h"

namespace kvfs::fs {
namespace {

// One side deleted the file for good, content and all; the other changed its attributes or name
// alone, which bring the record back but nothing to go with it.
bool IsHollow(const pb::Inode& record, const std::optional<client::Item>& content) {
  return HasInlineBytes(record) && !content.has_value();
}

// Of an inode that is deleted.
template <typename Places>
void EraseNames(const Places& places, ChangeSet* changes) {
  for (const auto& place : places) {
    if (place.is_here && place.entry->siblings.size() == 1) {
      changes->AssertVersion(place.link.parent(), place.ck, place.entry->version);
      changes->Erase(place.link.parent(), place.ck);
    }
  }
}

// Takes out of `named` the names that yield to another name of the same link, and returns them.
template <typename Places>
Places TakeYielding(Places* named) {
  Places kept;
  Places yielding;
  for (const auto& place : *named) {
    const bool yields = place.link.yields() && place.entry->siblings.size() == 1 &&
                        std::ranges::any_of(*named, [&](const auto& other) {
                          return !other.link.yields() &&
                                 other.link.link_id() == place.link.link_id();
                        });
    (yields ? yielding : kept).push_back(place);
  }
  *named = std::move(kept);
  return yielding;
}

// A version may have its copy already: of a writer who has found it lost, or of a side that has
// resolved the conflict by itself.
Task<Errno> LeaveOutCopied(client::Client* client, InodeRef file, std::vector<LostContent>* lost) {
  for (auto version = lost->begin(); version != lost->end();) {
    const InodeRef copy{.ino = CopyIno(file.ino, version->stamp.dot), .home = file.home};
    const auto there = co_await LoadInode(client, copy);
    if (!there.ok() && there.error() != Errno(ENOENT)) {
      co_return there.error();
    }
    version = there.ok() ? lost->erase(version) : std::next(version);
  }
  co_return Errno();
}

}  // namespace

Task<FsResult<ConflictResolver::FileItems>> ConflictResolver::ReadFile(InodeRef ref) {
  FileItems items;
  const Bytes pk = keys::DirectoryPk(ref.home);
  std::vector<client::ItemKey> wanted;
  wanted.emplace_back(pk, keys::Inode(ref.ino));
  wanted.emplace_back(pk, keys::Inline(ref.ino));
  auto found = co_await client_->GetMany(std::move(wanted));
  if (!found.ok()) {
    co_return ToErrno(found.error());
  }
  items.record = std::move((*found)[0]);
  items.content = std::move((*found)[1]);
  auto links = co_await ScanAll(ref.home, keys::LinkPrefix(ref.ino));
  if (!links.ok()) {
    co_return links.error();
  }
  items.links = std::move(*links);
  auto xattrs = co_await ScanAll(ref.home, keys::XattrPrefix(ref.ino));
  if (!xattrs.ok()) {
    co_return xattrs.error();
  }
  items.xattrs = std::move(*xattrs);
  co_return items;
}

// What a side left of a file whose record is gone on both.
Task<Errno> ConflictResolver::EraseStrays(InodeRef ref, const FileItems* items) {
  constexpr size_t kMostErases = 1000;
  auto blocks = co_await ScanAll(ref.home, keys::BlockPrefix(ref.ino));
  if (!blocks.ok()) {
    co_return blocks.error();
  }
  std::vector<Bytes> strays;
  if (items->content) {
    strays.push_back(items->content->ck);
  }
  const std::vector<client::Item>& found = *blocks;
  for (const auto* list : {&items->links, &items->xattrs, &found}) {
    for (const client::Item& item : *list) {
      strays.push_back(item.ck);
    }
  }
  while (!strays.empty()) {
    ChangeSet changes;
    changes.AllowReserve();
    changes.AssertAbsent(ref.home, keys::Inode(ref.ino));
    changes.Erase(ref.home, keys::Lock(ref.ino));
    for (size_t i = 0; i < kMostErases && !strays.empty(); ++i) {
      changes.Erase(ref.home, std::move(strays.back()));
      strays.pop_back();
    }
    const Errno done = co_await changes.Commit(client_);
    if (!done.ok()) {
      co_return done;
    }
  }
  co_return 0;
}

// The deletion stands: the record goes again, and the names that lead to it.
Task<Errno> ConflictResolver::EraseHollow(InodeRef ref, const FileItems* items,
                                          const std::vector<Place>* places) {
  ChangeSet changes;
  changes.AllowReserve();
  changes.AssertVersion(ref.home, items->record->ck, items->record->version);
  changes.Erase(ref.home, items->record->ck);
  for (const auto* list : {&items->links, &items->xattrs}) {
    for (const client::Item& item : *list) {
      changes.Erase(ref.home, item.ck);
    }
  }
  EraseNames(*places, &changes);
  const Errno done = co_await changes.Commit(client_);
  co_return done;
}

Task<Errno> ConflictResolver::EraseDangling(InodeRef ref, Bytes record,
                                            const std::vector<pb::Link>* names) {
  if (client_->ReplicasOf(keys::DirectoryPk(ref.home)) < 2) {
    co_return 0;  // nothing is merged here, so it is damage, which fsck is to find
  }
  std::vector<Place> candidates;
  for (const pb::Link& name : *names) {
    candidates.push_back({.link = name});
  }
  auto places = co_await FindPlaces(ref.ino, std::move(candidates));
  if (!places.ok()) {
    co_return places.error();
  }
  ChangeSet changes;
  changes.AllowReserve();
  EraseNames(*places, &changes);
  if (changes.empty()) {
    co_return 0;
  }
  const auto is_whole = co_await client_->IsWhole(keys::DirectoryPk(ref.home));
  if (!is_whole.ok() || !*is_whole) {
    co_return 0;
  }
  changes.AssertAbsent(ref.home, std::move(record));
  const Errno done = co_await changes.Commit(client_);
  co_return done;
}

Task<FsResult<std::vector<ConflictResolver::Place>>> ConflictResolver::FindPlaces(
    Ino ino, std::vector<Place> candidates) {
  std::vector<Place> places;
  std::vector<client::ItemKey> wanted;
  for (Place& candidate : candidates) {
    if (std::find(places.begin(), places.end(), candidate) == places.end()) {
      candidate.ck = EntryKey(candidate.link.name());
      wanted.emplace_back(keys::DirectoryPk(candidate.link.parent()), candidate.ck);
      places.push_back(std::move(candidate));
    }
  }
  auto found = co_await client_->GetMany(std::move(wanted));
  if (!found.ok()) {
    co_return ToErrno(found.error());
  }
  for (size_t i = 0; i < places.size(); ++i) {
    places[i].entry = std::move((*found)[i]);
    if (places[i].entry) {
      auto versions = DentryVersions(*places[i].entry);
      if (!versions.ok()) {
        co_return ToErrno(versions.error());
      }
      places[i].is_here =
          std::any_of(versions->begin(), versions->end(),
                      [ino](const DentryVersion& version) { return version.dentry.ino() == ino; });
    }
  }
  co_return places;
}

Task<FsResult<Ino>> ConflictResolver::RealmOf(Ino home) {
  auto mark = co_await Get(home, keys::Realm());
  if (!mark.ok()) {
    co_return mark.error();
  }
  Ino realm = 0;
  if (mark->has_value()) {
    ByteView value = (*mark)->value();
    if (!GetBigEndian64(&value, &realm)) {
      co_return Errno(EIO);
    }
  }
  co_return realm;
}

Task<FsResult<std::vector<ConflictResolver::Place>>> ConflictResolver::WithinRealm(
    InodeRef ref, std::vector<Place> candidates) {
  auto realm = co_await RealmOf(ref.home);
  if (!realm.ok()) {
    co_return realm.error();
  }
  const Ino around = *realm == ref.ino ? 0 : *realm;
  std::vector<Place> within;
  for (Place& candidate : candidates) {
    auto there = co_await RealmOf(candidate.link.parent());
    if (!there.ok()) {
      co_return there.error();
    }
    bool may_be_there = *there == around;
    if (!may_be_there && *there == 0) {
      auto any = co_await client_->Scan(keys::DirectoryPk(candidate.link.parent()), {}, {}, 1);
      may_be_there = any.ok() && any->items.empty();  // it has yet to come
    }
    if (may_be_there) {
      within.push_back(std::move(candidate));
    }
  }
  co_return within;
}

// Such an inode is usually the half of a rename or removal whose other directory is merged later.
// If that half is out of reach, a free name is restored, so that the content stays visible. A name
// that is taken would make a conflict copy of what one writer has merely replaced.
Task<Errno> ConflictResolver::AwaitOtherHalf(InodeRef ref, const std::vector<Place>* places) {
  std::set<Ino> directories{ref.home};
  for (const Place& place : *places) {
    directories.insert(place.link.parent());
  }
  bool is_merged = true;
  for (const Ino directory : directories) {
    const Bytes pk = keys::DirectoryPk(directory);
    const auto is_whole = co_await client_->IsWhole(pk);  // merges what it can
    is_merged &= is_whole.ok() && *is_whole;
    if (client::LocalReplica* const replica = client_->local_replica()) {
      const Status refreshed = co_await replica->Refresh(pk);
      is_merged &= refreshed.ok();
    }
  }
  const auto now = co_await FindPlaces(ref.ino, *places);
  if (!now.ok()) {
    co_return now.error();
  }
  const auto version_of = [](const Place& place) {
    return place.entry ? place.entry->version : client::VersionId{};
  };
  if (!std::ranges::equal(*now, *places, {}, version_of, version_of)) {
    co_return kRetry;
  }
  const bool is_taken =
      std::ranges::any_of(*places, [](const Place& place) { return place.entry.has_value(); });
  co_return is_taken && !is_merged ? kPostponed : Errno();
}

Task<FsResult<ConflictResolver::Place>> ConflictResolver::ChoosePlace(InodeRef ref,
                                                                      std::vector<Place> places,
                                                                      VersionStamp stamp) {
  // What is missing at home is certain, for all of the home has come at once; what is missing
  // elsewhere may be on its way.
  std::stable_partition(places.begin(), places.end(),
                        [&](const Place& place) { return place.link.parent() != ref.home; });
  for (Place& place : places) {
    const Errno there = co_await EnsureDirectory(place.link.parent(), 0);
    if (there == Errno(ENOENT)) {
      continue;
    }
    if (!there.ok()) {
      co_return there;
    }
    if (place.entry) {  // somebody else's by now
      auto name = co_await FreeName(place.link.parent(), place.link.name(), stamp, ref.ino);
      if (!name.ok()) {
        co_return name.error();
      }
      place.link.set_name(*name);
    }
    std::vector<Place> one(1, place);
    auto found = co_await FindPlaces(ref.ino, std::move(one));
    if (!found.ok()) {
      co_return found.error();
    }
    co_return std::move(found->front());
  }
  auto directory = co_await LostAndFound(ref);
  if (!directory.ok()) {
    co_return directory.error();
  }
  Place rescued;
  rescued.link.set_parent(*directory);
  rescued.link.set_name("#" + std::to_string(ref.ino));
  rescued.link.set_link_id(DerivedLinkId(ref.ino, *directory, rescued.link.name()));
  std::vector<Place> one(1, rescued);
  auto found = co_await FindPlaces(ref.ino, std::move(one));
  if (!found.ok()) {
    co_return found.error();
  }
  co_return std::move(found->front());
}

Task<Errno> ConflictResolver::TryFile(InodeRef ref, const std::vector<pb::Link>* hints) {
  auto items = co_await ReadFile(ref);
  if (!items.ok()) {
    co_return items.error();
  }
  if (!items->record) {
    const Errno erased = co_await EraseStrays(ref, &*items);
    if (!erased.ok()) {
      co_return erased;
    }
    const Errno unnamed = co_await EraseDangling(ref, keys::Inode(ref.ino), hints);
    co_return unnamed;
  }
  auto versions = RecordVersions(*items->record);
  if (!versions.ok()) {
    co_return ToErrno(versions.error());
  }
  for (const RecordVersion& version : *versions) {
    if (version.record.ino() != ref.ino || version.record.home() != ref.home ||
        S_ISDIR(version.record.mode())) {
      co_return EIO;
    }
  }

  // Everywhere the inode might have a name, as the latest version that says so has it.
  std::vector<Place> candidates;
  std::sort(versions->begin(), versions->end(),
            [](const RecordVersion& a, const RecordVersion& b) { return b.stamp < a.stamp; });
  for (const RecordVersion& version : *versions) {
    if (version.record.has_sole_link() && version.record.nlink() != 0) {
      candidates.push_back({.link = version.record.sole_link(), .stamp = version.stamp});
    }
  }
  for (const client::Item& item : items->links) {
    for (const client::Sibling& sibling : item.siblings) {
      auto link = DecodeLink(sibling.value);
      if (!link.ok()) {
        co_return ToErrno(link.error());
      }
      candidates.push_back(
          {.link = std::move(*link), .stamp = {.time = sibling.time, .dot = sibling.dot}});
    }
  }
  for (const pb::Link& hint : *hints) {
    candidates.push_back({.link = hint});
  }
  const VersionStamp latest = versions->front().stamp;
  const std::vector<RecordVersion> all = *versions;
  MergedInode merged = MergeInode(std::move(*versions),
                                  ContentVersions(items->content ? &*items->content : nullptr));

  auto within = co_await WithinRealm(ref, std::move(candidates));
  if (!within.ok()) {
    co_return within.error();
  }
  auto places = co_await FindPlaces(ref.ino, std::move(*within));
  if (!places.ok()) {
    co_return places.error();
  }
  if (IsHollow(merged.record, items->content)) {
    const Errno erased = co_await EraseHollow(ref, &*items, &*places);
    co_return erased;
  }
  std::vector<Place> named;
  std::vector<Place> missing;
  for (const Place& place : *places) {
    if (place.is_here && !merged.is_deleted) {
      named.push_back(place);
    } else if (!place.is_here && place.link.parent() != ref.home) {
      missing.push_back(place);
    }
  }
  const bool needs_name = named.empty() && !merged.is_deleted;
  const bool was_in_conflict = items->record->siblings.size() > 1;
  if (needs_name && !was_in_conflict) {
    const Errno awaited = co_await AwaitOtherHalf(ref, &*places);
    if (!awaited.ok()) {
      co_return awaited;
    }
  }
  if (needs_name) {
    auto chosen = co_await ChoosePlace(ref, *places, latest);
    if (!chosen.ok()) {
      co_return chosen.error();
    }
    named.push_back(std::move(*chosen));
  }

  LoadedInode inode{.ref = ref, .record = merged.record, .version = items->record->version};
  ChangeSet changes;
  const std::vector<Place> yielding = TakeYielding(&named);
  EraseNames(yielding, &changes);
  bool has_met_occupant = false;
  const auto taken = std::ranges::find_if(*places, [&](const Place& place) {
    return needs_name && place.entry && place.link.parent() == named.front().link.parent();
  });
  if (taken != places->end() && merged.lost.empty()) {
    inode.record.set_nlink(1);
    *inode.record.mutable_sole_link() = taken->link;
    Rival returning{.inode = inode, .xattrs = items->xattrs};
    if (merged.inline_content) {
      returning.inline_content = merged.inline_content->substr(ContentMark(inode.record).size());
    }
    NamedVersion version{.ref = ref, .stamp = latest, .place = named.front().link};
    const auto met = co_await MeetOccupant(&returning, &*taken, std::move(version), &changes);
    if (!met.ok()) {
      co_return met.error();
    }
    has_met_occupant = *met;
    if (returning.inode.record.nlink() == 0) {  // it is a duplicate
      inode = std::move(returning.inode);
      named.clear();
      merged.is_deleted = true;
    }
  }
  if (was_in_conflict && !merged.is_deleted) {
    LookAgain(ref, missing, &changes);
  } else if (was_in_conflict) {
    EraseNames(*places, &changes);  // that were written again where it was read
  }
  // Names that only one side has left in place are written again, so that what the other side
  // brings later does not take them away.
  const bool touch = was_in_conflict && merged.was_deleted && !merged.is_deleted;
  PutLinks(ref, *items, &named, &inode.record, &changes);
  for (const Place& place : named) {
    const bool rewrites = (touch || !yielding.empty()) && place.link.parent() != ref.home;
    PutEntry(ref, inode.record.mode(), place, rewrites, &changes);
  }
  std::vector<std::pair<Bytes, Bytes>> xattrs;
  MergeXattrs(ref, *items, merged.owner_conflict, &inode.record, &xattrs, &changes);
  if (items->content && items->content->siblings.size() > 1) {
    changes.AssertVersion(ref.home, items->content->ck, items->content->version);
    changes.Put(ref.home, items->content->ck, merged.inline_content.value_or(Bytes()));
  }
  for (const RecordVersion& version : all) {
    if (was_in_conflict && version.record.nlink() == 0) {
      if (!merged.is_deleted || OrphanWork(version.record) == OrphanWork(inode.record)) {
        continue;
      }
      changes.EraseWork(ref.home, OrphanWork(version.record));
    }
  }
  if (merged.is_deleted && was_in_conflict) {
    changes.PutWork(ref.home, OrphanWork(inode.record));
  } else if (!merged.is_deleted) {
    inode.record.clear_orphan_due_millis();
    inode.record.clear_former_link();
  }
  if (!was_in_conflict && changes.empty() && EncodeInode(inode.record) == items->record->value()) {
    co_return 0;
  }

  const Bytes kept_inline =
      merged.inline_content ? merged.inline_content->substr(ContentMark(inode.record).size()) : "";
  for (auto lost = merged.lost.begin(); lost != merged.lost.end();) {
    const bool is_same =
        co_await HaveSameBytes(&lost->record, &lost->inline_content, &inode.record, &kept_inline);
    lost = is_same ? merged.lost.erase(lost) : std::next(lost);
  }
  const Errno looked = co_await LeaveOutCopied(client_, ref, &merged.lost);
  if (!looked.ok()) {
    co_return looked;
  }
  const Errno referred = co_await KeepChunks(ref, &merged, &changes);
  if (!referred.ok()) {
    co_return referred;
  }
  pb::ConflictNote note;
  note.set_ino(ref.ino);
  note.set_home(ref.home);
  if (!named.empty()) {
    Describe(was_in_conflict ? merged.content_stamp : latest, inode.record, ref.ino,
             named.front().link, &note);
  }
  merged.record = inode.record;
  for (const LostContent& lost : merged.lost) {
    const Errno copied =
        co_await PutCopy(ref, &lost, &merged, &xattrs, &named.front(), &note, &changes);
    if (!copied.ok()) {
      co_return copied;
    }
  }
  if (!merged.lost.empty()) {
    std::vector<pb::Inode> contents(1, merged.record);
    for (const LostContent& lost : merged.lost) {
      contents.push_back(lost.record);
    }
    const Errno kept = co_await PutAncestor(&contents, merged.lost[0].stamp.dot, &note, &changes);
    if (!kept.ok()) {
      co_return kept;
    }
    note.set_kind(pb::ConflictNote::CONTENT);
    AddNote(std::move(note), &changes);
  } else if ((touch || needs_name) && !has_met_occupant) {
    note.set_kind(pb::ConflictNote::EDIT_AND_DELETE);
    AddNote(std::move(note), &changes);
  }
  changes.Update(inode);
  const Errno done = co_await changes.Commit(client_);
  co_return done;
}

}  // namespace kvfs::fs
