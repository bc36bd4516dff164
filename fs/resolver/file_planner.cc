// Plans the resolution of a file: its names, its record and the copies of its losing versions.
#include <algorithm>
#include <set>
#include "fs/model/conflict_items.h"
#include "fs/model/posix.h"
#include "fs/resolver/content_choice.h"
#include "fs/resolver/copies.h"
#include "fs/resolver/databases.h"
#include "fs/resolver/deletions.h"
#include "fs/resolver/goals.h"
#include "fs/resolver/notes.h"
#include "fs/resolver/outdated_copies.h"
#include "fs/resolver/rivals.h"
#include "fs/resolver/versions.h"
#include "fs/resolver/yielding_names.h"

namespace kvfs::fs::resolver {
namespace {

// Erases what one side has left of a file whose record is gone on both.
Planned<Plan> PlanAbsentFile(const Snapshot& snapshot, InodeRef ref, const FileItems& items,
                             const std::vector<pb::Link>& hints) {
  constexpr uint32_t kMaxErasedBlocks = 1000;
  KVFS_ASSIGN_OR_RETURN(const Items* blocks,
                        snapshot.Scan({ref.home, keys::BlockPrefix(ref.ino), kMaxErasedBlocks}));
  Plan plan;
  for (const Items* list : {items.links, items.xattrs, blocks}) {
    for (const client::Item& item : *list) {
      plan.changes.Erase(ref.home, item.ck);
    }
  }
  if (items.content != nullptr) {
    plan.changes.Erase(ref.home, items.content->ck);
  }
  if (plan.changes.empty()) {
    KVFS_RETURN_IF_ERROR(EraseDanglingEntries(snapshot, ref, hints, &plan.changes));
    return plan;
  }
  plan.changes.AllowReserve();
  plan.changes.AssertAbsent(ref.home, keys::Inode(ref.ino));
  plan.changes.Erase(ref.home, keys::Lock(ref.ino));
  plan.stages = {{ResolveFile(ref, hints)}};
  return plan;
}

// The steps of one plan for a file that has a record.
class FilePlanner {
 public:
  FilePlanner(const Snapshot& snapshot, InodeRef ref, const FileItems& items)
      : snapshot_(snapshot), ref_(ref), items_(items), is_in_conflict_(HasSiblings(items.record)) {}

  Planned<Plan> Run(const std::vector<pb::Link>& hints) {
    KVFS_RETURN_IF_ERROR(MergeVersions());
    KVFS_RETURN_IF_ERROR(FindNames(hints));
    // One side has reclaimed the file. The other has changed only its attributes or its name, which
    // brings back the record without the bytes.
    if (HasInlineBytes(record()) && items_.content == nullptr) {
      EraseFile();
      return Plan{std::move(changes_)};
    }
    KVFS_RETURN_IF_ERROR(DeleteIfNeedless());
    KVFS_ASSIGN_OR_RETURN(const auto discarded, ReduceContents(snapshot_, &merged_));
    KVFS_RETURN_IF_ERROR(SkipExistingCopies());
    if (!discarded.empty() || !merged_.lost.empty()) {  // drops wait for the commit's first key
      changes_.AssertVersion(ref_.home, items_.record->ck, items_.record->version);
    }
    if (named_.empty() && !merged_.is_deleted) {
      KVFS_RETURN_IF_ERROR(GiveName());
    }
    Draft draft(snapshot_, &changes_);
    KVFS_RETURN_IF_ERROR(PutNames(&draft));
    Xattrs xattrs = MergeXattrs(ref_, items_, merged_.owner_conflict, &record(), &changes_);
    if (HasSiblings(items_.content)) {
      changes_.AssertVersion(ref_.home, items_.content->ck, items_.content->version);
      changes_.Put(ref_.home, items_.content->ck, merged_.inline_content.value_or(Bytes()));
    }
    EraseOrphanJobs();
    if (is_in_conflict_) {
      MarkUnseenChanges(LastChange(), &record());
    }
    if (!is_in_conflict_ && !occupant_ && changes_.empty() && draft.empty() &&
        EncodeInode(record()) == items_.record->value()) {
      return Plan();
    }
    KVFS_RETURN_IF_ERROR(MoveReferences(
        snapshot_, ref_, {record(), merged_.may_lose_references, merged_.lost, discarded},
        &changes_));
    KVFS_RETURN_IF_ERROR(UpdateCopies(&draft));
    draft.Adopt({record(), InlineBytes()}, items_.record->version);
    KVFS_RETURN_IF_ERROR(occupant_ ? MeetOccupant(&draft) : PutVersions(std::move(xattrs), &draft));
    draft.Finish();
    RecheckMissingNames();
    return Plan{std::move(changes_)};
  }

 private:
  pb::Inode& record() { return merged_.record; }
  const VersionStamp& latest() const { return versions_.front().stamp; }
  bool survives_deletion() const {
    return is_in_conflict_ && merged_.was_deleted && !merged_.is_deleted;
  }
  const pb::Inode& LastChange() const {
    return std::ranges::max_element(
               versions_, {}, [](const RecordVersion& one) { return one.record.ctime().set_at(); })
        ->record;
  }
  Bytes InlineBytes() {
    return merged_.inline_content ? merged_.inline_content->substr(ContentMark(record()).size())
                                  : "";
  }

  Blocker MergeVersions() {
    KVFS_ASSIGN_OR_RETURN(versions_, Decoded(RecordVersions(*items_.record)));
    for (const auto& [stamp, version] : versions_) {
      if (version.ino() != ref_.ino || version.home() != ref_.home || S_ISDIR(version.mode())) {
        return Fail(EIO);
      }
      KVFS_RETURN_IF_ERROR(is_in_conflict_ ? AwaitDatabase(snapshot_, version) : Blocker());
    }
    std::ranges::sort(versions_, std::greater(), &RecordVersion::stamp);
    merged_ = MergeInode(versions_, ContentVersions(items_.content));
    return {};
  }

  Blocker FindNames(const std::vector<pb::Link>& hints) {
    Places candidates;
    for (const auto& [stamp, version] : versions_) {
      if (version.has_sole_link() && version.nlink() != 0) {
        candidates.push_back({version.sole_link(), stamp});
      }
    }
    for (const client::Item& item : *items_.links) {
      for (const client::Sibling& sibling : item.siblings) {
        KVFS_ASSIGN_OR_RETURN(pb::Link link, Decoded(DecodeLink(sibling.value)));
        candidates.push_back({std::move(link), StampOf(sibling)});
      }
    }
    KVFS_ASSIGN_OR_RETURN(places_, FindOwnPlaces(snapshot_, ref_, std::move(candidates), hints));
    EraseOutdatedNames();
    if (!merged_.is_deleted) {
      std::ranges::copy_if(places_, std::back_inserter(named_), &Place::is_here);
    }
    return {};
  }

  // The record forgets these names, although their entries may yet arrive.
  void RecheckMissingNames() {
    Places missing = merged_.is_deleted ? Places() : places_;
    std::erase_if(missing, [this](const Place& place) {
      return place.is_here || place.parent() == ref_.home;
    });
    RecheckLater(snapshot_, ref_, missing, &changes_);
  }

  void EraseOutdatedNames() {
    const pb::Inode& last = LastChange();
    std::erase_if(places_, [&](const Place& place) {
      const bool is_outdated =
          place.is_provisional && last.has_sole_link() && !IsSameName(place.link, last.sole_link());
      EraseEntries(is_outdated ? Places{place} : Places(), &changes_);
      return is_outdated;
    });
  }

  void EraseFile() {
    changes_.AllowReserve();
    changes_.AssertVersion(ref_.home, items_.record->ck, items_.record->version);
    changes_.Erase(ref_.home, items_.record->ck);
    for (const Items* list : {items_.links, items_.xattrs}) {
      for (const client::Item& item : *list) {
        changes_.Erase(ref_.home, item.ck);
      }
    }
    EraseEntries(places_, &changes_);
  }

  // Lets a deletion win over reads and the resolver's moves, and deletes a WAL index that two sides
  // have used.
  Blocker DeleteIfNeedless() {
    if (!is_in_conflict_ || merged_.is_deleted) {
      return {};
    }
    // A write on the reader's side would have left two contents.
    const bool is_final =
        survives_deletion() && !HasSiblings(items_.content) && IsDeletionFinal(versions_, named_);
    KVFS_ASSIGN_OR_RETURN(
        const bool is_index,
        survives_deletion() || HasSiblings(items_.content)
            ? IsSharedMemory(snapshot_, {record(), InlineBytes()}, record().sole_link())
            : false);
    if (is_final || is_index) {
      merged_.is_deleted = true;
      merged_.lost.clear();
      merged_.may_lose_references = false;
      named_.clear();
      record().set_orphan_due_millis(snapshot_.now_millis() + kGraceMillis);
      for (const auto& [stamp, version] : versions_) {
        if (IsRetained(version)) {
          record().set_orphan_due_millis(version.orphan_due_millis());
        }
      }
      record().set_content_conflicts(record().content_conflicts() + (is_index ? 1 : 0));
    }
    return {};
  }

  // Names a live file that has no name, or finds the file that has taken its place.
  Blocker GiveName() {
    if (places_.empty()) {  // a side that unlinks one of several names erases that link's item
      Places unlinked;
      for (const auto& [stamp, version] : versions_) {
        if (version.has_last_link()) {
          unlinked.insert(version.nlink() == 0 ? unlinked.begin() : unlinked.end(),
                          {version.last_link(), stamp});
        }
      }
      KVFS_ASSIGN_OR_RETURN(places_, FindOwnPlaces(snapshot_, ref_, std::move(unlinked), {}));
      places_.resize(std::min<size_t>(places_.size(), 1));
      if (!places_.empty() && places_.front().is_here) {  // its directory is merged later
        named_ = places_;
        return {};
      }
    }
    if (!is_in_conflict_ && !record().has_former_link()) {
      KVFS_RETURN_IF_ERROR(AwaitOtherHalf(snapshot_, ref_, places_));
    }
    KVFS_ASSIGN_OR_RETURN(const bool is_named, NameProvisionally());
    if (is_named) {
      return {};
    }
    KVFS_ASSIGN_OR_RETURN(const Place chosen, ChoosePlace(snapshot_, ref_, places_, latest()));
    named_ = {chosen};
    was_nameless_ = true;
    const auto taken = std::ranges::find_if(places_, [&](const Place& place) {
      return place.entry != nullptr && place.parent() == chosen.parent();
    });
    return taken != places_.end() && merged_.lost.empty() ? FindOccupant(*taken) : Blocker();
  }

  // Gives the file its latest name, if that name's entry may still arrive. Returns whether it did.
  Planned<bool> NameProvisionally() {
    const auto place = std::ranges::find_if(places_, [this](const Place& one) {
      return IsSameName(one.link, LastChange().sole_link());
    });
    if (place == places_.end() || place->parent() == ref_.home || survives_deletion() ||
        !merged_.lost.empty() || record().has_former_link()) {
      return false;
    }
    KVFS_ASSIGN_OR_RETURN(const bool may_arrive, MayNameArrive(snapshot_, ref_, places_));
    if (!may_arrive) {
      return false;
    }
    KVFS_ASSIGN_OR_RETURN(place->is_provisional, IsFree(snapshot_, *place));
    awaits_entry_ = !place->is_provisional;
    if (awaits_entry_ && !is_in_conflict_) {  // siblings would block the file's writers
      return Fail(kPostponed);
    }
    named_ = {*place};
    return true;
  }

  Blocker FindOccupant(const Place& taken) {
    KVFS_ASSIGN_OR_RETURN(const Claim claim,
                          ClaimOf(*taken.entry, taken.parent(), taken.link.name()));
    KVFS_ASSIGN_OR_RETURN(const auto inode, snapshot_.Inode(claim.ref));
    if (HasSiblings(taken.entry)) {
      return After(ResolveName(taken.parent(), taken.ck));
    }
    if (inode.has_value() && inode->in_conflict) {
      return After(ResolveInode(claim.ref, {claim.place}));
    }
    if (inode.has_value() && !IsDirectory(claim.ref)) {
      occupant_ = claim;
      named_ = {taken};
    }
    return {};
  }

  Blocker MeetOccupant(Draft* draft) {
    const pb::Link& name = named_.front().link;
    const bool was_dropped_empty = std::ranges::any_of(
        versions_, [](const RecordVersion& one) { return one.record.was_dropped_empty(); });
    const Claim own{ref_, latest(), name, was_dropped_empty};
    KVFS_ASSIGN_OR_RETURN(std::ignore,
                          Contest({*occupant_, own}, name, Precedence::kFirstStays, draft));
    return {};
  }

  // If one side has renamed the file and the other has read it, the removal of the old name may
  // still arrive, and would miss a rewritten entry. So the new name is rewritten, provisionally.
  Blocker SpareOldName() {
    const pb::Inode& last = LastChange();
    const auto renamed = std::ranges::find_if(
        named_, [&](const Place& place) { return IsSameName(place.link, last.sole_link()); });
    const bool was_read = std::ranges::any_of(
        versions_, [&](const RecordVersion& one) { return IsReadBeforeChange(one.record, last); });
    if (named_.size() < 2 || renamed == named_.end() || !was_read) {
      return {};
    }
    KVFS_ASSIGN_OR_RETURN(const bool may_arrive, MayNameArrive(snapshot_, ref_, named_));
    if (may_arrive) {
      renamed->is_provisional = true;
      RecheckLater(snapshot_, ref_, named_, &changes_);
    }
    return {};
  }

  Blocker PutNames(Draft* draft) {
    const Places yielding = TakeYielding(&named_, !is_in_conflict_);
    KVFS_RETURN_IF_ERROR(GiveUpNames(ref_.ino, yielding, draft));
    KVFS_RETURN_IF_ERROR(SpareOldName());
    if (merged_.is_deleted) {
      // The resolver, or a side that only read the file, may have rewritten its entries. Without a
      // conflict, an entry elsewhere may instead be ahead of a rename's record.
      const bool is_certain =
          is_in_conflict_ || std::ranges::none_of(places_, [this](const Place& place) {
            return place.is_here && place.parent() != ref_.home;
          });
      KVFS_ASSIGN_OR_RETURN(const bool erases,
                            is_certain ? true : snapshot_.AreMerged({ref_.home}));
      EraseEntries(erases ? places_ : Places(), &changes_);
    }
    // A rewritten name survives the other side's removal, if that directory is merged later.
    const bool is_threatened = survives_deletion() || !yielding.empty();
    for (Place& place : named_) {
      place.link.set_yields(place.link.yields() || is_threatened);
    }
    PutLinks(ref_, items_, &named_, &record(), &changes_);
    for (const Place& place : occupant_ || awaits_entry_ ? Places() : named_) {
      PutEntry(snapshot_, ref_, record().mode(), place,
               is_threatened && place.parent() != ref_.home, &changes_);
    }
    return {};
  }

  // Leaves a deleted file only the job that its record names.
  void EraseOrphanJobs() {
    if (!merged_.is_deleted) {
      record().clear_orphan_due_millis();
      record().clear_former_link();
      record().clear_was_dropped_empty();
      return;
    }
    for (const auto& [stamp, version] : versions_) {
      if (version.nlink() == 0 && OrphanWork(version) != OrphanWork(record())) {
        changes_.EraseWork(ref_.home, OrphanWork(version));
      }
    }
  }

  // A version may have a copy already: from a writer that found it lost, or from a side that
  // resolved the conflict by itself.
  Blocker SkipExistingCopies() {
    for (LostContent& lost : std::exchange(merged_.lost, {})) {
      KVFS_ASSIGN_OR_RETURN(const InodeItems copy, snapshot_.ItemsOf(CopyRefOf(ref_, lost)));
      if (copy.record == nullptr) {
        merged_.lost.push_back(std::move(lost));
      }
    }
    return {};
  }

  Blocker UpdateCopies(Draft* draft) {
    if (!is_in_conflict_ || !S_ISREG(record().mode())) {
      return {};
    }
    KVFS_RETURN_IF_ERROR(DropOutdatedCopies(versions_, places_, &record(), draft));
    for (const LostContent& lost : merged_.lost) {
      ListCopy(CopyRefOf(ref_, lost).ino, &record());
    }
    return {};
  }

  // Writes the copies, the companions of all versions, and the note.
  Blocker PutVersions(Xattrs xattrs, Draft* draft) {
    if (named_.empty()) {
      return {};
    }
    const Original original{ref_, record(), std::move(xattrs), named_.front().link};
    pb::ConflictNote note = NewNote(
        merged_.lost.empty() ? pb::ConflictNote::EDIT_AND_DELETE : pb::ConflictNote::CONTENT, ref_);
    AddVersion(is_in_conflict_ ? merged_.content_stamp : latest(), record(), ref_.ino,
               original.link, &note);
    std::vector<pb::Inode> records{record()};
    std::vector<DatabaseVersion> databases{
        {merged_.content_record, merged_.content_stamp, ref_, original.link}};
    for (const LostContent& lost : merged_.lost) {
      KVFS_RETURN_IF_ERROR(PutCopy(snapshot_, original, lost, &note, &changes_));
      records.push_back(lost.record);
      databases.push_back(
          {lost.record, lost.stamp, CopyRefOf(ref_, lost), note.versions().rbegin()->place()});
      KVFS_ASSIGN_OR_RETURN(const bool is_unfinished,
                            NeedsCompareJob(snapshot_, {lost.record, lost.inline_content},
                                            {record(), InlineBytes()}));
      if (is_unfinished) {
        PutCompareJob(snapshot_, ref_, CopyRefOf(ref_, lost), &changes_);
      }
    }
    for (const RecordVersion& version : versions_) {
      databases.push_back({version.record});
    }
    KVFS_RETURN_IF_ERROR(is_in_conflict_ ? PlaceCompanions(databases, draft) : Blocker());
    if (!merged_.lost.empty()) {
      KVFS_RETURN_IF_ERROR(
          PutAncestor(snapshot_, records, merged_.lost.front().stamp.dot, &note, &changes_));
    }
    if (!merged_.lost.empty() || survives_deletion() || was_nameless_) {
      PutNote(std::move(note), &changes_);
    }
    return {};
  }

  const Snapshot& snapshot_;
  const InodeRef ref_;
  const FileItems items_;
  const bool is_in_conflict_;
  std::vector<RecordVersion> versions_;  // the latest first
  MergedInode merged_;
  Places places_;  // all where the file might have a name
  Places named_;   // those where it is to have one
  bool was_nameless_ = false;
  bool awaits_entry_ = false;      // the record is written ahead of its entry
  std::optional<Claim> occupant_;  // has the name that the file is to get back
  ChangeSet changes_;
};

}  // namespace

Goal ResolveFile(InodeRef ref, std::vector<pb::Link> hints) {
  Bytes key = hints.empty() ? "file " + std::to_string(ref.ino) : "";
  const auto plan = [ref, hints = std::move(hints)](const Snapshot& snapshot) -> Planned<Plan> {
    KVFS_ASSIGN_OR_RETURN(const FileItems items, ReadFile(snapshot, ref));
    return items.record == nullptr ? PlanAbsentFile(snapshot, ref, items, hints)
                                   : FilePlanner(snapshot, ref, items).Run(hints);
  };
  return {plan, std::move(key)};
}

}  // namespace kvfs::fs::resolver
