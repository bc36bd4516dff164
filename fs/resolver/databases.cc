#include "fs/resolver/databases.h"

#include <algorithm>
#include "fs/model/conflict_items.h"
#include "fs/model/lmdb_format.h"
#include "fs/model/posix.h"
#include "fs/model/sqlite_format.h"
#include "fs/model/xattr_names.h"
#include "fs/resolver/copies.h"
#include "fs/resolver/goals.h"

namespace kvfs::fs::resolver {
namespace {

using sqlite::Companion;

InodeRef RefOfMember(const pb::Family::Member& member) {
  return {.ino = member.ino(), .home = member.home()};
}

pb::Link PlaceBeside(const pb::Link& database, Companion kind) {
  return LinkAt(database.parent(), sqlite::NameOfCompanion(database.name(), kind));
}

// One sibling of a file's record, with its bytes.
struct StoredVersion {
  VersionStamp stamp;
  FileBytes bytes;
};

Planned<std::vector<StoredVersion>> VersionsOfFile(const InodeItems& items) {
  KVFS_ASSIGN_OR_RETURN(auto records, Decoded(RecordVersions(*items.record)));
  std::ranges::sort(records, std::greater(), &RecordVersion::stamp);
  std::vector<StoredVersion> versions;
  for (const RecordVersion& version : records) {
    const Bytes mark = ContentMark(version.record);
    std::vector<ContentVersion> contents = ContentVersions(items.content);
    std::erase_if(contents, [&](const ContentVersion& content) {
      return HasChunks(version.record) ? !content.value.starts_with(mark)
                                       : content.value.size() != version.record.size();
    });
    const auto own = std::ranges::max_element(contents, {}, [&](const ContentVersion& content) {
      return std::pair(content.stamp.dot == version.stamp.dot,
                       content.stamp.dot.epoch == version.stamp.dot.epoch);
    });
    StoredVersion& stored = versions.emplace_back(StoredVersion{version.stamp, {version.record}});
    if (own != contents.end()) {
      stored.bytes.inline_bytes = own->value.substr(mark.size());
    } else if (HasInlineBytes(version.record)) {  // its side changed only the record
      CopyContent({}, &stored.bytes.record);
    }
  }
  return versions;
}

// The steps of PlaceCompanions().
class CompanionPlacer {
 public:
  CompanionPlacer(const std::vector<DatabaseVersion>& databases, Draft* draft)
      : databases_(databases), snapshot_(draft->snapshot()), draft_(draft) {}

  Blocker Run() {
    std::map<Ino, InodeRef> companions;
    for (const DatabaseVersion& database : databases_) {
      for (const pb::Family::Member& member : database.record.family().companions()) {
        companions[member.ino()] = RefOfMember(member);
      }
    }
    for (const auto& [ino, ref] : companions) {
      KVFS_RETURN_IF_ERROR(Distribute(ref));
    }
    if (std::ranges::any_of(databases_, HasMoved)) {
      KVFS_RETURN_IF_ERROR(RemoveWalIndexes());
    }
    for (const pb::Link& name : std::vector(names_)) {
      KVFS_RETURN_IF_ERROR(LeaveOneAt(name));
    }
    return {};
  }

 private:
  static bool HasMoved(const DatabaseVersion& database) {
    const pb::Inode& record = database.record;
    return database.ref.ino != 0 && record.has_family() &&
           (database.ref.ino != record.ino() ||
            (record.has_sole_link() && !IsSameName(record.sole_link(), database.place)));
  }

  // Returns the version of a companion that was committed with `database`, or null.
  Planned<const StoredVersion*> Match(const DatabaseVersion& database, InodeRef ref,
                                      const std::vector<StoredVersion>& versions) const {
    const pb::Family& family = database.record.family();
    const StoredVersion* const none = nullptr;
    if (database.ref.ino == 0 ||
        !std::ranges::contains(family.companions(), ref.ino, &pb::Family::Member::ino)) {
      return none;
    }
    for (const StoredVersion& version : versions) {
      const pb::Inode& record = version.bytes.record;
      if (record.family().commit() == family.commit() &&
          sqlite::ParseCompanion(record.sole_link().name())) {
        return &version;
      }
    }
    KVFS_ASSIGN_OR_RETURN(const bool is_complete, ref.home == database.record.home()
                                                      ? true
                                                      : snapshot_.AreMerged({ref.home}));
    if (!is_complete) {
      return Fail(kPostponed);
    }
    return none;
  }

  // Whether a listed companion has since been renamed, linked or given to another database.
  bool HasLeft(const StoredVersion& version) const {
    const pb::Inode& record = version.bytes.record;
    const auto is_its_database = [&](const DatabaseVersion& database) {
      return database.record.ino() == record.family().database().ino();
    };
    return record.nlink() > 0 &&
           (!sqlite::ParseCompanion(record.sole_link().name()) ||
            (record.has_family() && std::ranges::none_of(databases_, is_its_database)));
  }

  // Gives each version of the database its version of one companion.
  Blocker Distribute(InodeRef ref) {
    KVFS_ASSIGN_OR_RETURN(const InodeItems items, snapshot_.ItemsOf(ref));
    std::vector<StoredVersion> versions;
    if (items.record != nullptr && !IsDirectory(ref)) {
      KVFS_ASSIGN_OR_RETURN(versions, VersionsOfFile(items));
    }
    std::vector<std::pair<const DatabaseVersion*, const StoredVersion*>> matches;
    for (const DatabaseVersion& database : databases_) {
      KVFS_ASSIGN_OR_RETURN(const StoredVersion* const match, Match(database, ref, versions));
      if (match != nullptr) {
        matches.emplace_back(&database, match);
      }
    }
    if (versions.empty() ||
        std::ranges::any_of(versions, [this](const auto& version) { return HasLeft(version); })) {
      return {};
    }
    const auto keeper = std::ranges::find_if(matches, [](const auto& match) {
      return match.first->ref.ino == match.first->record.ino();
    });
    const bool is_kept = keeper != matches.end();
    const FileBytes& kept = is_kept ? keeper->second->bytes : versions.front().bytes;
    if (!HasSiblings(items.record) && matches.size() == (is_kept ? 1 : 0) &&
        IsSettled(kept.record, is_kept ? keeper->first : nullptr)) {
      placed_.insert(ref.ino);
      return {};
    }
    KVFS_ASSIGN_OR_RETURN(Draft::Inode* const inode, TakeOut(items, versions, kept));
    ReferenceMoves moves{.kept = kept.record, .renews = is_kept && HasSiblings(items.record)};
    for (const auto& [database, version] : matches) {
      KVFS_RETURN_IF_ERROR(Name(
          database->ref.ino == database->record.ino() ? inode : Copy(*version, *database, &moves),
          *database));
    }
    KVFS_RETURN_IF_ERROR(is_kept ? Blocker() : Evict(inode, kept.record.sole_link(), draft_));
    return MoveReferences(snapshot_, ref, moves, draft_->changes());
  }

  static bool IsSettled(const pb::Inode& companion, const DatabaseVersion* database) {
    if (database == nullptr) {
      return companion.nlink() == 0;
    }
    const Companion kind = sqlite::ParseCompanion(companion.sole_link().name()).value().kind;
    return IsSameName(companion.sole_link(), PlaceBeside(database->place, kind));
  }

  // Reduces a file to the version `kept`, and removes the entries of all versions.
  Planned<Draft::Inode*> TakeOut(const InodeItems& items,
                                 const std::vector<StoredVersion>& versions,
                                 const FileBytes& kept) {
    Draft::Inode* const inode = draft_->Adopt(kept, items.record->version);
    inode->has_new_content = HasSiblings(items.record);
    for (const StoredVersion& version : versions) {
      const pb::Inode& record = version.bytes.record;
      inode->record.set_content_conflicts(
          std::max(inode->record.content_conflicts(), record.content_conflicts()));
      inode->record.set_gc_gen(std::max(inode->record.gc_gen(), record.gc_gen()));
      if (record.has_sole_link()) {
        KVFS_RETURN_IF_ERROR(draft_->RemoveName(record.ino(), record.sole_link()));
        names_.push_back(record.sole_link());
      }
    }
    return inode;
  }

  // A loser never keeps the inode, because a third side may yet bring a version of it.
  Draft::Inode* Copy(const StoredVersion& version, const DatabaseVersion& database,
                     ReferenceMoves* moves) {
    moves->copied.push_back({database.stamp, version.bytes.record, {}});
    FileBytes copy = version.bytes;
    copy.record.set_ino(CopyIno(copy.record.ino(), database.stamp.dot));
    copy.record.mutable_family()->mutable_database()->set_ino(database.ref.ino);
    if ((copy.record.xattr_bits() & kXattrAclAccess) != 0) {  // the group's bits were its mask
      copy.record.set_mode(copy.record.mode() & ~uint32_t{S_IRWXG});
    }
    copy.record.clear_xattr_bits();
    copy.record.clear_xattr_name_bytes();
    Draft::Inode* const inode = draft_->Adopt(std::move(copy), {});
    inode->has_new_content = true;
    return inode;
  }

  Blocker Name(Draft::Inode* companion, const DatabaseVersion& database) {
    pb::Link& link = *companion->record.mutable_sole_link();
    pb::Link beside = PlaceBeside(database.place, sqlite::ParseCompanion(link.name()).value().kind);
    if (beside.name().size() > kMaxNameBytes) {
      KVFS_ASSIGN_OR_RETURN(*beside.mutable_name(),
                            FreeName(snapshot_, beside.parent(), link.name(), database.stamp,
                                     companion->record.ino()));
    }
    beside.set_link_id(link.link_id());
    link = beside;
    names_.push_back(link);
    placed_.insert(companion->record.ino());
    return draft_->AddName(*companion, link);
  }

  // As Draft::Get(), which would have a companion with siblings wait for this very plan.
  Planned<Draft::Inode*> GetLatest(InodeRef ref) {
    KVFS_ASSIGN_OR_RETURN(const InodeItems items, snapshot_.ItemsOf(ref));
    if (!HasSiblings(items.record) || IsDirectory(ref)) {
      return draft_->Get(ref);
    }
    KVFS_ASSIGN_OR_RETURN(const auto versions, VersionsOfFile(items));
    if (std::ranges::none_of(versions, [](const StoredVersion& one) {
          return one.bytes.record.family().has_database();
        })) {
      return draft_->Get(ref);
    }
    const auto latest = std::ranges::max_element(versions, {}, [](const StoredVersion& one) {
      return std::pair(one.bytes.record.nlink(), RankOf(one.bytes.record));
    });
    Draft::Inode* const inode = draft_->Adopt(latest->bytes, items.record->version);
    inode->has_new_content = true;
    return inode;
  }

  Blocker RemoveWalIndexes() {
    for (const DatabaseVersion& database : databases_) {
      for (const pb::Link& place : {database.record.sole_link(), database.place}) {
        KVFS_RETURN_IF_ERROR(place.parent() == 0
                                 ? Blocker()
                                 : RemoveWalIndex(PlaceBeside(place, Companion::kWalIndex)));
      }
    }
    return {};
  }

  Blocker RemoveWalIndex(const pb::Link& name) {
    KVFS_ASSIGN_OR_RETURN(const auto refs, draft_->InodesAt(name));
    for (const InodeRef ref : refs) {
      KVFS_ASSIGN_OR_RETURN(Draft::Inode* const index, GetLatest(ref));
      KVFS_ASSIGN_OR_RETURN(const bool is_index,
                            index == nullptr ? false : IsSharedMemory(snapshot_, *index, name));
      KVFS_RETURN_IF_ERROR(is_index ? Evict(index, name, draft_) : Blocker());
    }
    names_.push_back(name);
    return {};
  }

  // Moves other files out of a companion's way. Most are the empty WAL of a side that only read.
  Blocker LeaveOneAt(const pb::Link& name) {
    KVFS_ASSIGN_OR_RETURN(auto refs, draft_->InodesAt(name));
    std::stable_partition(refs.begin(), refs.end(),
                          [this](InodeRef ref) { return placed_.contains(ref.ino); });
    for (size_t i = 1; i < refs.size(); ++i) {
      KVFS_ASSIGN_OR_RETURN(Draft::Inode* const other, GetLatest(refs[i]));
      if (other == nullptr) {
        return Fail(kPostponed);
      }
      const pb::Inode& record = other->record;
      if (record.nlink() == 0 || (!RankOf(record).has_bytes && record.has_sole_link())) {
        KVFS_RETURN_IF_ERROR(Evict(other, name, draft_));
        continue;
      }
      const VersionStamp stamp{ContentTime(record), {other->version.high, other->version.low}};
      KVFS_ASSIGN_OR_RETURN(const Bytes free,
                            FreeName(snapshot_, name.parent(), name.name(), stamp, record.ino()));
      KVFS_RETURN_IF_ERROR(draft_->Move(other, name, LinkAt(name.parent(), free)));
    }
    return {};
  }

  const std::vector<DatabaseVersion>& databases_;
  const Snapshot& snapshot_;
  Draft* const draft_;
  std::set<Ino> placed_;
  std::vector<pb::Link> names_;  // whose entries have changed
};

}  // namespace

Blocker PlaceCompanions(const std::vector<DatabaseVersion>& versions, Draft* draft) {
  return CompanionPlacer(versions, draft).Run();
}

Blocker AwaitDatabase(const Snapshot& snapshot, const pb::Inode& companion) {
  const InodeRef ref = RefOfMember(companion.family().database());
  if (ref.ino == 0 || IsDirectory(ref)) {
    return {};
  }
  KVFS_ASSIGN_OR_RETURN(const ItemPointer item, snapshot.Get(ref.home, keys::Inode(ref.ino)));
  if (item == nullptr) {
    return {};
  }
  KVFS_ASSIGN_OR_RETURN(const auto versions, Decoded(RecordVersions(*item)));
  if (std::ranges::any_of(
          versions, [](const RecordVersion& one) { return one.record.family().has_database(); })) {
    return {};  // two files must not wait for each other
  }
  if (HasSiblings(item)) {
    return After(ResolveFile(ref, {}));
  }
  const bool may_lag = ref.home != companion.home() && companion.nlink() > 0 &&
                       companion.size() > 0 &&
                       versions.front().record.family().commit() != companion.family().commit();
  KVFS_ASSIGN_OR_RETURN(const bool is_complete, may_lag ? snapshot.AreMerged({ref.home}) : true);
  return is_complete ? Blocker() : Fail(kPostponed);
}

Planned<bool> IsSharedMemory(const Snapshot& snapshot, const FileBytes& file,
                             const pb::Link& name) {
  const std::optional<Bytes> sqlite_name = DatabaseOf(name.name(), FileRole::kWalIndex);
  const std::optional<Bytes> database_name =
      sqlite_name.has_value() ? sqlite_name : DatabaseOf(name.name(), FileRole::kLmdbLock);
  if (!database_name.has_value() || !S_ISREG(file.record.mode()) ||
      !IsSameName(file.record.sole_link(), name)) {
    return false;
  }
  KVFS_ASSIGN_OR_RETURN(const ItemPointer database,
                        snapshot.Get(name.parent(), snapshot.EntryKey(*database_name)));
  static_assert(sqlite::kMagicBytes == lmdb::kLockHeadBytes);
  KVFS_ASSIGN_OR_RETURN(const auto head, snapshot.Read(file, 0, sqlite::kMagicBytes));
  return database != nullptr && head.has_value() &&
         (sqlite_name.has_value() ? sqlite::MayBeWalIndex(*head) : lmdb::MayBeLockFile(*head));
}

Blocker Evict(Draft::Inode* file, const pb::Link& name, Draft* draft) {
  file->record.set_content_conflicts(file->record.content_conflicts() + 1);
  file->is_changed = true;
  return name.parent() == 0 ? Blocker() : draft->Unlink(file, name);
}

}  // namespace kvfs::fs::resolver
