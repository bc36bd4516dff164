// Plans the resolution of a directory: whether it exists, and under which name.
#include <algorithm>
#include "fs/model/conflict_items.h"
#include "fs/model/names.h"
#include "fs/model/posix.h"
#include "fs/resolver/directory_union.h"
#include "fs/resolver/goals.h"
#include "fs/resolver/move_undoing.h"
#include "fs/resolver/notes.h"
#include "fs/resolver/places.h"
#include "fs/resolver/removed_directories.h"
#include "fs/resolver/rivals.h"
#include "fs/resolver/versions.h"

namespace kvfs::fs::resolver {
namespace {

// The steps of one plan for a directory that is to exist.
class DirectoryPlanner {
 public:
  DirectoryPlanner(const Snapshot& snapshot, Ino ino, const InodeItems& items)
      : snapshot_(snapshot),
        ref_(DirectoryRef(ino)),
        items_(items),
        is_in_conflict_(HasSiblings(items.record)) {}

  // `restoring` is as for ChoosePlace().
  Planned<Plan> Run(const std::vector<pb::Link>& hints, std::vector<Ino> restoring) {
    KVFS_RETURN_IF_ERROR(MergeVersions());
    if (ref_.ino != snapshot_.context().root) {
      restoring.push_back(ref_.ino);
      KVFS_RETURN_IF_ERROR(ChooseName(hints, restoring));
      // Collect the parents before PutName() drops those that no longer list this directory. An
      // earlier run may have erased such an entry and ended before it recounted the parent.
      std::vector<Goal> counts{CountSubdirectories(place_.parent())};
      for (const Place& other : others_) {
        counts.push_back(CountSubdirectories(other.parent()));
      }
      KVFS_ASSIGN_OR_RETURN(const bool is_united, UniteWithSuccessor());
      if (!is_united) {
        PutName();
      }
      plan_.stages = {{BreakCycle(ref_.ino, stamp_)}, std::move(counts)};
    }
    if (is_in_conflict_) {  // siblings that are resolved on a branch leave no job that would count
      plan_.stages.push_back({CountSubdirectories(ref_.ino)});
    }
    KVFS_RETURN_IF_ERROR(MergeTimes());
    ChangeSet& changes = plan_.changes;
    if (is_in_conflict_ || comes_back_ || EncodeInode(record_) != items_.record->value() ||
        !changes.empty()) {
      changes.Update({.ref = ref_, .record = record_, .version = VersionOf(items_.record)});
      changes.AssertVersion(ref_.ino, keys::Alive(), VersionOf(items_.alive));
      // A needless write of the mark would undo an rmdir that is merged later.
      if (!record_.is_frozen() && (is_disputed() || HasSiblings(items_.alive))) {
        changes.Put(ref_.ino, keys::Alive(), {});
      }
      if (items_.tombstone != nullptr) {
        changes.Erase(ref_.ino, keys::Grave());
      }
    }
    return std::move(plan_);
  }

 private:
  bool is_disputed() const { return changed_versions_ > 1 || comes_back_; }
  bool has_other_name() const {
    return std::ranges::any_of(
        others_, [](const Place& other) { return other.is_here && !other.is_provisional; });
  }

  // A side that has only listed the directory has no say in its name.
  void DemoteReads() {
    const std::vector<RecordVersion> all = versions_;
    const auto is_change = [&](const RecordVersion& one) {
      return std::ranges::none_of(all, [&](const RecordVersion& other) {
        return IsReadBeforeChange(one.record, other.record) &&
               !HasLaterNameOrMode(one.record, other.record);
      });
    };
    changed_versions_ =
        std::stable_partition(versions_.begin(), versions_.end(), is_change) - versions_.begin();
  }

  // Puts the version of the latest rename first, since other changes say nothing about the name.
  // Returns whether there is such a rename that another version has not seen.
  bool PromoteLastRename() {
    const auto named_at = [](const RecordVersion& one) {
      return one.record.sole_link().named_at();
    };
    const auto last = std::ranges::max_element(versions_, {}, named_at);
    std::rotate(versions_.begin(), last, last + 1);
    return std::ranges::any_of(versions_, [&](const RecordVersion& other) {
      return named_at(other) < named_at(versions_.front());
    });
  }

  Blocker MergeVersions() {
    const ItemPointer source = items_.record != nullptr ? items_.record : items_.tombstone;
    if (source == nullptr) {  // only entries are left of it
      const Snapshot::Context& context = snapshot_.context();
      FillNewRecord(ref_, S_IFDIR | S_IRWXU, context.now, context.hybrid_now, &record_);
      KVFS_ASSIGN_OR_RETURN(const Ino realm, RealmOf(snapshot_, ref_.ino));
      record_.set_realm(realm);
    } else {
      KVFS_ASSIGN_OR_RETURN(versions_, Decoded(RecordVersions(*source)));
      std::ranges::sort(versions_, std::greater(), &RecordVersion::stamp);
      stamp_ = versions_.front().stamp;
      record_ = MergeInode(versions_, {}).record;
      DemoteReads();
    }
    // The side that kept the directory may not know that it has lost its name to another.
    if (items_.tombstone != nullptr && !record_.has_conflict()) {
      if (const auto removed = DecodeInode(items_.tombstone->value());
          removed.ok() && removed->has_conflict()) {
        *record_.mutable_conflict() = removed->conflict();
      }
    }
    record_.set_nlink(1);
    record_.clear_orphan_due_millis();
    // The record and the liveness mark outlive a removal if the resolver rewrote them meanwhile.
    // A snapshot takes no names, and so has no such mark.
    comes_back_ = items_.record == nullptr || items_.tombstone != nullptr ||
                  (items_.alive == nullptr && !record_.is_frozen());
    return record_.ino() == ref_.ino && S_ISDIR(record_.mode()) ? Blocker() : Fail(EIO);
  }

  // Takes the latest of the names that exist, or else the latest that can be had.
  Blocker ChooseName(const std::vector<pb::Link>& hints, const std::vector<Ino>& restoring) {
    bool is_name_decided = !is_disputed();
    if (is_disputed() && !comes_back_) {
      is_name_decided = PromoteLastRename();
    }
    Places candidates;
    for (const auto& [stamp, version] : versions_) {
      if (version.has_sole_link()) {
        candidates.push_back({version.sole_link(), stamp});
      }
    }
    KVFS_ASSIGN_OR_RETURN(places_, FindOwnPlaces(snapshot_, ref_, std::move(candidates), hints));
    if (comes_back_ && !places_.empty() && std::ranges::none_of(places_, &Place::is_here)) {
      KVFS_RETURN_IF_ERROR(LeaveCycle());
    }
    others_ = places_;
    if (is_name_decided && !others_.empty() && !others_.front().is_here) {
      KVFS_ASSIGN_OR_RETURN(const bool may_arrive, MayNameArrive(snapshot_, ref_, others_));
      if (may_arrive) {
        return NameProvisionally();
      }
    }
    if (const auto named = std::ranges::find_if(others_, &Place::is_here); named != others_.end()) {
      place_ = *named;
      others_.erase(named);
      return {};
    }
    if (!is_disputed()) {
      KVFS_RETURN_IF_ERROR(AwaitOtherHalf(snapshot_, ref_, others_));
    }
    KVFS_ASSIGN_OR_RETURN(place_, ChoosePlace(snapshot_, ref_, others_, stamp_, restoring));
    return {};
  }

  // Removed directories can be each other's ancestors, so that none can be restored first. The one
  // whose move is undone prefers its former place.
  Blocker LeaveCycle() {
    KVFS_ASSIGN_OR_RETURN(auto above, AncestorsOf(snapshot_, places_.front().parent()));
    const auto self = std::ranges::find(above, ref_.ino, &pb::Inode::ino);
    if (self == above.end()) {
      return {};
    }
    above.erase(self + 1, above.end());
    KVFS_ASSIGN_OR_RETURN(const Undoing undone, FindMoveToUndo(snapshot_, std::move(above)));
    if (undone.directory == ref_.ino) {
      places_.insert(places_.begin(), {undone.place, stamp_});
      KVFS_ASSIGN_OR_RETURN(places_, FindOwnPlaces(snapshot_, ref_, places_, {}));
    }
    return {};
  }

  // Takes the latest name, whose entry may still arrive.
  Blocker NameProvisionally() {
    place_ = others_.front();
    KVFS_ASSIGN_OR_RETURN(place_.is_provisional, IsFree(snapshot_, place_));
    awaits_entry_ = !place_.is_provisional || has_other_name();
    // Siblings would block the directory's writers, so they do not wait.
    return awaits_entry_ && !is_in_conflict_ ? Fail(kPostponed) : Blocker();
  }

  // A directory that comes back and finds a new one under its name is united with it. That also
  // happens if it comes back before the new one arrives.
  Planned<bool> UniteWithSuccessor() {
    const auto former = std::ranges::find(others_, place_.parent(), &Place::parent);
    if (!comes_back_ || place_.is_here || former == others_.end() || former->entry == nullptr) {
      return false;
    }
    if (HasSiblings(former->entry)) {
      return After(ResolveName(former->parent(), former->ck));
    }
    KVFS_ASSIGN_OR_RETURN(const Claim successor,
                          ClaimOf(*former->entry, former->parent(), former->link.name()));
    Draft draft(snapshot_, &plan_.changes);
    KVFS_ASSIGN_OR_RETURN(const Draft::Inode* other,
                          IsDirectory(successor.ref) ? draft.Get(successor.ref) : nullptr);
    if (other == nullptr || !IsSameName(other->record.sole_link(), former->link)) {
      return false;
    }
    const bool stays = ref_.ino < successor.ref.ino;
    KVFS_ASSIGN_OR_RETURN(const bool can_unite, stays
                                                    ? CanUnite(snapshot_, other->record, record_)
                                                    : CanUnite(snapshot_, record_, other->record));
    if (!can_unite) {
      return false;
    }
    *record_.mutable_sole_link() = former->link;
    Draft::Inode* const own = draft.Adopt({record_, {}}, VersionOf(items_.record));
    std::vector<Claim> claims{successor};
    claims.insert(stays ? claims.begin() : claims.end(), {ref_, stamp_, former->link});
    KVFS_ASSIGN_OR_RETURN(std::ignore,
                          Contest(std::move(claims), former->link, Precedence::kByRank, &draft));
    record_ = own->record;
    own->is_changed = false;  // Run() writes it
    draft.Finish();
    RecheckLater(snapshot_, ref_, others_, &plan_.changes);
    return true;
  }

  void PutName() {
    ChangeSet* const changes = &plan_.changes;
    *record_.mutable_sole_link() = place_.link;
    if (awaits_entry_) {
      RecheckLater(snapshot_, ref_, others_, changes);
      return;
    }
    PutEntry(snapshot_, ref_, record_.mode(), place_, /*rewrite=*/is_disputed(), changes);
    if (is_in_conflict_ || !place_.is_here) {
      RecheckLater(snapshot_, ref_, others_, changes);
    }
    std::erase_if(others_, [](const Place& other) { return !other.is_here; });
    EraseEntries(others_, changes);
    for (const Place& other : others_) {
      if (!HasSiblings(other.entry)) {
        snapshot_.Touch(other.parent(), changes);
      }
    }
    // It was being united with another directory, and changes have arrived late.
    const bool unites = (is_in_conflict_ || comes_back_) && record_.has_conflict() &&
                        IsConflictName(place_.link.name());
    if (unites) {
      PutUniteJob(ref_.ino, record_.conflict().ino(), snapshot_.now_millis(), changes);
    }
    if (comes_back_ ? unites : std::ranges::all_of(others_, &Place::is_provisional)) {
      return;
    }
    pb::ConflictNote note = NewNote(
        comes_back_ ? pb::ConflictNote::EDIT_AND_DELETE : pb::ConflictNote::MOVED_TWICE, ref_);
    AddVersion(place_.stamp, {}, ref_.ino, place_.link, &note);
    if (!others_.empty()) {
      AddVersion(others_.front().stamp, {}, ref_.ino, others_.front().link, &note);
    }
    PutNote(std::move(note), changes);
  }

  Blocker MergeTimes() {
    if (items_.times == nullptr) {
      snapshot_.Touch(ref_.ino, &plan_.changes);
    } else if (HasSiblings(items_.times)) {
      pb::DirectoryTimes joined;
      for (const client::Sibling& sibling : items_.times->siblings) {
        KVFS_ASSIGN_OR_RETURN(const pb::DirectoryTimes times, Decoded(DecodeTimes(sibling.value)));
        JoinTime(joined.mutable_mtime(), times.mtime());
        JoinTime(joined.mutable_ctime(), times.ctime());
      }
      plan_.changes.AssertVersion(ref_.ino, keys::Times(), items_.times->version);
      plan_.changes.Put(ref_.ino, keys::Times(), EncodeTimes(joined));
    }
    return {};
  }

  const Snapshot& snapshot_;
  const InodeRef ref_;
  const InodeItems items_;
  const bool is_in_conflict_;
  bool comes_back_ = false;
  bool awaits_entry_ = false;            // the record is written ahead of its entry
  ptrdiff_t changed_versions_ = 0;       // the first of `versions_`; the rest were only read
  std::vector<RecordVersion> versions_;  // of the record, or else the tombstone; the latest first
  VersionStamp stamp_;
  pb::Inode record_;
  Places places_;  // the names that its versions or the hints give it
  Place place_;
  Places others_;  // those of `places_` that it does not keep
  Plan plan_;
};

}  // namespace

Goal ResolveDirectory(Ino ino, std::vector<pb::Link> hints) {
  Bytes key = hints.empty() ? "directory " + std::to_string(ino) : "";
  const auto plan = [ino, hints = std::move(hints)](const Snapshot& snapshot) -> Planned<Plan> {
    KVFS_ASSIGN_OR_RETURN(const InodeItems items, snapshot.ItemsOf(DirectoryRef(ino)));
    KVFS_ASSIGN_OR_RETURN(std::optional<Plan> removal, PlanRemoval(snapshot, ino, items, hints));
    if (removal.has_value()) {
      return std::move(*removal);
    }
    return DirectoryPlanner(snapshot, ino, items).Run(hints, {});
  };
  return {plan, std::move(key)};
}

Goal RestoreDirectory(Ino ino, std::vector<Ino> below) {
  const auto plan = [ino, below = std::move(below)](const Snapshot& snapshot) -> Planned<Plan> {
    KVFS_ASSIGN_OR_RETURN(const InodeItems items, snapshot.ItemsOf(DirectoryRef(ino)));
    return DirectoryPlanner(snapshot, ino, items).Run({}, below);
  };
  return {plan, "restore " + std::to_string(ino)};
}

}  // namespace kvfs::fs::resolver
