#include "fs/resolver/places.h"

#include <algorithm>
#include <set>
#include "fs/model/conflict_items.h"
#include "fs/model/look_again.h"
#include "fs/model/names.h"
#include "fs/resolver/goals.h"
#include "kvcore/base/coding.h"

namespace kvfs::fs::resolver {
namespace {

constexpr size_t kMaxRestoredParents = 1000;
constexpr ByteView kLostAndFoundName = "lost+found";

// Returns false if the directory cannot take a name, even by being restored.
Planned<bool> EnsureDirectory(const Snapshot& snapshot, Ino ino,
                              const std::vector<Ino>& restoring) {
  KVFS_ASSIGN_OR_RETURN(const InodeItems items, snapshot.ItemsOf(DirectoryRef(ino)));
  if (items.record != nullptr && items.alive != nullptr) {
    return true;
  }
  if (items.record != nullptr) {
    KVFS_ASSIGN_OR_RETURN(const pb::Inode record, Decoded(MergedRecord(*items.record, nullptr)));
    if (record.is_frozen()) {
      return false;
    }
  }
  // Two sides can leave removed directories that name each other as their parents.
  if ((items.record == nullptr && items.tombstone == nullptr) ||
      std::ranges::contains(restoring, ino) || restoring.size() > kMaxRestoredParents) {
    return false;
  }
  return After(RestoreDirectory(ino, restoring));
}

Goal MakeLostAndFound(Ino root) {
  const auto plan = [root](const Snapshot& snapshot) -> Planned<Plan> {
    KVFS_ASSIGN_OR_RETURN(const ItemPointer entry,
                          snapshot.Get(root, snapshot.EntryKey(kLostAndFoundName)));
    if (entry != nullptr) {
      return Plan();
    }
    return Plan{
        .operations = {{Operation::Kind::kMakePrivateDirectory, root, Bytes(kLostAndFoundName)}}};
  };
  return {plan, "lost+found " + std::to_string(root)};
}

Planned<Ino> LostAndFound(const Snapshot& snapshot, InodeRef ref) {
  KVFS_ASSIGN_OR_RETURN(const Ino realm, RealmOf(snapshot, ref.home));
  const Ino root = realm != 0 && realm != ref.ino ? realm : snapshot.context().root;
  KVFS_ASSIGN_OR_RETURN(const ItemPointer entry,
                        snapshot.Get(root, snapshot.EntryKey(kLostAndFoundName)));
  if (entry == nullptr) {
    return After(MakeLostAndFound(root));
  }
  KVFS_ASSIGN_OR_RETURN(auto versions, Decoded(DentryVersions(*entry)));
  const InodeRef found = RefOf(MergeDentry(std::move(versions)).winner.dentry);
  if (!IsDirectory(found)) {
    return Fail(EEXIST);
  }
  KVFS_ASSIGN_OR_RETURN(const InodeItems items, snapshot.ItemsOf(found));
  if (items.alive == nullptr) {
    return Fail(kPostponed);
  }
  return found.ino;
}

}  // namespace

pb::Link LinkAt(Ino parent, ByteView name, uint64_t link_id) {
  pb::Link link;
  link.set_parent(parent);
  link.set_name(Bytes(name));
  link.set_link_id(link_id);
  return link;
}

bool IsSameName(const pb::Link& a, const pb::Link& b) {
  return a.parent() == b.parent() && a.name() == b.name();
}

Planned<Ino> RealmOf(const Snapshot& snapshot, Ino directory) {
  KVFS_ASSIGN_OR_RETURN(const ItemPointer mark, snapshot.Get(directory, keys::Realm()));
  Ino realm = 0;
  if (mark != nullptr) {
    if (ByteView value = mark->value(); !GetBigEndian64(&value, &realm)) {
      return Fail(EIO);
    }
  }
  return realm;
}

Planned<std::vector<pb::Inode>> AncestorsOf(const Snapshot& snapshot, Ino directory) {
  std::vector<pb::Inode> path;
  std::set<Ino> seen{snapshot.context().root};
  for (Ino ino = directory; seen.insert(ino).second; ino = path.back().sole_link().parent()) {
    KVFS_ASSIGN_OR_RETURN(const InodeItems items, snapshot.ItemsOf(DirectoryRef(ino)));
    const ItemPointer source = items.record != nullptr ? items.record : items.tombstone;
    if (source == nullptr) {
      break;
    }
    KVFS_ASSIGN_OR_RETURN(path.emplace_back(), Decoded(MergedRecord(*source, nullptr)));
  }
  return path;
}

Planned<bool> IsVacant(const Snapshot& snapshot, Ino directory) {
  KVFS_ASSIGN_OR_RETURN(const InodeItems items, snapshot.ItemsOf(DirectoryRef(directory)));
  if (items.record != nullptr || items.alive != nullptr) {
    return false;
  }
  KVFS_ASSIGN_OR_RETURN(const Items* entries, snapshot.Scan({directory, keys::DentryPrefix(), 1}));
  return entries->empty();
}

Planned<Places> FindPlaces(const Snapshot& snapshot, Ino ino, Places candidates) {
  Places places;
  std::set<std::pair<Ino, Bytes>> seen;
  std::vector<std::pair<Ino, Bytes>> wanted;
  for (Place& candidate : candidates) {
    candidate.ck = snapshot.EntryKey(candidate.link.name());
    if (seen.emplace(candidate.parent(), candidate.ck).second) {
      wanted.emplace_back(candidate.parent(), candidate.ck);
      places.push_back(std::move(candidate));
    }
  }
  KVFS_ASSIGN_OR_RETURN(const auto entries, snapshot.GetAll(std::move(wanted)));
  for (size_t i = 0; i < places.size(); ++i) {
    places[i].entry = entries[i];
    if (entries[i] != nullptr) {
      KVFS_ASSIGN_OR_RETURN(const auto versions, Decoded(DentryVersions(*entries[i])));
      places[i].is_here = std::ranges::any_of(
          versions, [ino](const DentryVersion& version) { return version.dentry.ino() == ino; });
      places[i].is_provisional =
          places[i].is_here && versions.size() == 1 && versions.front().dentry.is_provisional();
    }
  }
  return places;
}

Planned<Place> FindPlace(const Snapshot& snapshot, Ino ino, Place candidate) {
  KVFS_ASSIGN_OR_RETURN(Places places, FindPlaces(snapshot, ino, {std::move(candidate)}));
  return std::move(places.front());
}

Planned<Places> FindOwnPlaces(const Snapshot& snapshot, InodeRef ref, Places candidates,
                              const std::vector<pb::Link>& hints) {
  for (const pb::Link& hint : hints) {
    candidates.push_back({.link = hint});
  }
  std::set<std::pair<Ino, Bytes>> marks{{ref.home, keys::Realm()}};
  for (const Place& candidate : candidates) {
    marks.emplace(candidate.parent(), keys::Realm());
  }
  KVFS_ASSIGN_OR_RETURN(std::ignore, snapshot.GetAll({marks.begin(), marks.end()}));  // in one go
  KVFS_ASSIGN_OR_RETURN(const Ino realm, RealmOf(snapshot, ref.home));
  const Ino around = realm == ref.ino ? 0 : realm;
  Places within;
  for (Place& candidate : candidates) {
    KVFS_ASSIGN_OR_RETURN(const Ino there, RealmOf(snapshot, candidate.parent()));
    bool may_be_there = there == around;
    if (!may_be_there && there == 0) {
      KVFS_ASSIGN_OR_RETURN(const Items* any, snapshot.Scan({candidate.parent(), {}, 1}));
      may_be_there = any->empty();  // the directory has yet to be merged
    }
    if (may_be_there) {
      within.push_back(std::move(candidate));
    }
  }
  return FindPlaces(snapshot, ref.ino, std::move(within));
}

Planned<Bytes> FreeName(const Snapshot& snapshot, Ino directory, ByteView name, VersionStamp stamp,
                        Ino ino) {
  constexpr int kMaxNames = 100;
  for (int i = 0; i < kMaxNames; ++i, stamp.dot.counter += uint64_t{1} << 48) {
    Bytes candidate = ConflictName(name, stamp);
    KVFS_ASSIGN_OR_RETURN(const ItemPointer entry,
                          snapshot.Get(directory, snapshot.EntryKey(candidate)));
    if (entry == nullptr) {
      return candidate;
    }
    if (const auto dentry = DecodeDentry(entry->value()); dentry.ok() && dentry->ino() == ino) {
      return candidate;
    }
  }
  return Fail(EEXIST);
}

namespace {

Planned<bool> AreAllMerged(const Snapshot& snapshot, InodeRef ref, const Places& places) {
  std::set<Ino> directories{ref.home};
  for (const Place& place : places) {
    directories.insert(place.parent());
  }
  return snapshot.AreMerged({directories.begin(), directories.end()});
}

}  // namespace

Planned<bool> MayNameArrive(const Snapshot& snapshot, InodeRef ref, const Places& places) {
  if (places.empty()) {
    return false;
  }
  KVFS_ASSIGN_OR_RETURN(const bool is_merged, AreAllMerged(snapshot, ref, places));
  return !is_merged;
}

Planned<bool> IsFree(const Snapshot& snapshot, const Place& place) {
  KVFS_ASSIGN_OR_RETURN(const ItemPointer alive, snapshot.Get(place.parent(), keys::Alive()));
  return alive != nullptr && place.entry == nullptr;
}

// Such an inode is usually the half of a rename or removal whose other directory is merged later.
// If that half is out of reach, a free name is restored, so that the content stays visible. A name
// that is taken would make a conflict copy of what one writer has merely replaced.
Blocker AwaitOtherHalf(const Snapshot& snapshot, InodeRef ref, const Places& places) {
  KVFS_ASSIGN_OR_RETURN(const bool is_merged, AreAllMerged(snapshot, ref, places));
  const bool is_taken =
      std::ranges::any_of(places, [](const Place& place) { return place.entry != nullptr; });
  return is_taken && !is_merged ? Fail(kPostponed) : Blocker();
}

Planned<Place> ChoosePlace(const Snapshot& snapshot, InodeRef ref, Places places,
                           VersionStamp stamp, const std::vector<Ino>& restoring) {
  // A name in the birth directory was merged with the record, so its absence is certain. One
  // elsewhere may be on its way.
  std::stable_partition(places.begin(), places.end(),
                        [&](const Place& place) { return place.parent() != ref.home; });
  for (Place& place : places) {
    KVFS_ASSIGN_OR_RETURN(const bool is_usable,
                          EnsureDirectory(snapshot, place.parent(), restoring));
    if (!is_usable) {
      continue;
    }
    if (place.entry != nullptr && !place.is_here) {
      KVFS_ASSIGN_OR_RETURN(*place.link.mutable_name(),
                            FreeName(snapshot, place.parent(), place.link.name(), stamp, ref.ino));
    }
    return FindPlace(snapshot, ref.ino, std::move(place));
  }
  // A missing parent may be on a branch. This call requests its merge, and the plan is made again.
  KVFS_ASSIGN_OR_RETURN(std::ignore, MayNameArrive(snapshot, ref, places));
  KVFS_ASSIGN_OR_RETURN(const Ino directory, LostAndFound(snapshot, ref));
  const Bytes name = "#" + std::to_string(ref.ino);
  return FindPlace(snapshot, ref.ino,
                   {LinkAt(directory, name, DerivedLinkId(ref.ino, directory, name))});
}

void PutEntry(const Snapshot& snapshot, InodeRef ref, uint32_t mode, const Place& place,
              bool rewrite, ChangeSet* changes) {
  pb::Dentry dentry;
  dentry.set_ino(ref.ino);
  dentry.set_home(ref.home);
  dentry.set_type(DirentType(mode));
  dentry.set_link_id(place.link.link_id());
  dentry.set_is_provisional(place.is_provisional);
  Bytes value = EncodeDentry(dentry);
  if (HasSiblings(place.entry) ||
      (place.entry != nullptr && place.entry->value() == value && !rewrite)) {
    return;
  }
  changes->AssertVersion(place.parent(), place.ck, VersionOf(place.entry));
  changes->Put(place.parent(), place.ck, std::move(value));
  if (place.entry == nullptr) {
    changes->AssertPresent(place.parent(), keys::Alive());
    snapshot.Touch(place.parent(), changes);
  }
}

void EraseEntries(const Places& places, ChangeSet* changes) {
  for (const Place& place : places) {
    if (place.is_here && !HasSiblings(place.entry)) {
      changes->AssertVersion(place.parent(), place.ck, place.entry->version);
      changes->Erase(place.parent(), place.ck);
    }
  }
}

Blocker EraseDanglingEntries(const Snapshot& snapshot, InodeRef ref,
                             const std::vector<pb::Link>& names, ChangeSet* changes) {
  if (!snapshot.context().is_replicated) {
    return {};  // nothing is merged here, so this is damage for fsck to find
  }
  Places candidates;
  for (const pb::Link& name : names) {
    candidates.push_back({.link = name});
  }
  KVFS_ASSIGN_OR_RETURN(const Places places, FindPlaces(snapshot, ref.ino, std::move(candidates)));
  if (std::ranges::none_of(
          places, [](const Place& place) { return place.is_here && !HasSiblings(place.entry); })) {
    return {};
  }
  KVFS_ASSIGN_OR_RETURN(const bool is_merged, snapshot.AreMerged({ref.home}));
  if (is_merged) {
    changes->AllowReserve();
    EraseEntries(places, changes);
    changes->AssertAbsent(ref.home, keys::RecordItem(ref).ck);
  }
  return {};
}

void RecheckLater(const Snapshot& snapshot, InodeRef ref, const Places& places,
                  ChangeSet* changes) {
  std::vector<pb::Link> links(places.size());
  std::ranges::transform(places, links.begin(), &Place::link);
  LookAgainAt(ref, links, snapshot.now_millis(), changes);
}

}  // namespace kvfs::fs::resolver
