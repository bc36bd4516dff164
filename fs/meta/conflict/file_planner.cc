// Plans the resolution of a file: its names, its record and the copies of its losing versions.
#include <algorithm>
#include "fs/meta/conflict/copies.h"
#include "fs/meta/conflict/goals.h"
#include "fs/meta/conflict/notes.h"
#include "fs/meta/conflict/rivals.h"
#include "fs/meta/model/conflict_items.h"
#include "fs/meta/model/posix.h"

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

// Removes from `named` the names that yield to another name of the same link, and returns them.
Places TakeYielding(Places* named) {
  Places kept;
  Places yielding;
  for (const Place& place : *named) {
    const bool yields =
        place.link.yields() && place.entry != nullptr && !HasSiblings(place.entry) &&
        std::ranges::any_of(*named, [&](const Place& other) {
          return !other.link.yields() && other.link.link_id() == place.link.link_id();
        });
    (yields ? yielding : kept).push_back(place);
  }
  *named = std::move(kept);
  return yielding;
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
    if (named_.empty() && !merged_.is_deleted) {
      KVFS_RETURN_IF_ERROR(GiveName());
    }
    PutNames();
    Xattrs xattrs = MergeXattrs(ref_, items_, merged_.owner_conflict, &record(), &changes_);
    if (HasSiblings(items_.content)) {
      changes_.AssertVersion(ref_.home, items_.content->ck, items_.content->version);
      changes_.Put(ref_.home, items_.content->ck, merged_.inline_content.value_or(Bytes()));
    }
    PutOrphanJob();
    if (!is_in_conflict_ && changes_.empty() && EncodeInode(record()) == items_.record->value()) {
      return Plan();
    }
    KVFS_RETURN_IF_ERROR(SkipNeedlessCopies());
    KVFS_RETURN_IF_ERROR(MoveReferences());
    KVFS_RETURN_IF_ERROR(PutCopiesAndNote(std::move(xattrs)));
    changes_.Update(Loaded());
    return Plan{std::move(changes_)};
  }

 private:
  pb::Inode& record() { return merged_.record; }
  LoadedInode Loaded() {
    return {.ref = ref_, .record = record(), .version = items_.record->version};
  }
  const VersionStamp& latest() const { return versions_.front().stamp; }
  bool survives_deletion() const {
    return is_in_conflict_ && merged_.was_deleted && !merged_.is_deleted;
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
    if (!merged_.is_deleted) {
      std::ranges::copy_if(places_, std::back_inserter(named_), &Place::is_here);
    }
    return {};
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

  // Names a live file that has no name, unless an equal file has taken its place.
  Blocker GiveName() {
    if (!is_in_conflict_) {
      KVFS_RETURN_IF_ERROR(AwaitOtherHalf(snapshot_, ref_, places_));
    }
    KVFS_ASSIGN_OR_RETURN(const Place chosen, ChoosePlace(snapshot_, ref_, places_, latest()));
    named_ = {chosen};
    was_nameless_ = true;
    const auto taken = std::ranges::find_if(places_, [&](const Place& place) {
      return place.entry != nullptr && place.parent() == chosen.parent();
    });
    if (taken == places_.end() || !merged_.lost.empty()) {
      return {};
    }
    record().set_nlink(1);
    *record().mutable_sole_link() = taken->link;
    Rival returning{Loaded(), InlineBytes(), items_.xattrs};
    KVFS_ASSIGN_OR_RETURN(
        has_met_occupant_,
        MeetOccupant(snapshot_, &returning, *taken, {ref_, latest(), chosen.link}, &changes_));
    if (returning.inode.record.nlink() == 0) {
      record() = std::move(returning.inode.record);
      named_.clear();
      merged_.is_deleted = true;
    }
    return {};
  }

  void PutNames() {
    const Places yielding = TakeYielding(&named_);
    EraseEntries(yielding, &changes_);
    if (is_in_conflict_ && merged_.is_deleted) {
      EraseEntries(places_, &changes_);  // a side that only read the file may have rewritten them
    } else if (is_in_conflict_) {
      Places missing = places_;
      std::erase_if(missing, [this](const Place& place) {
        return place.is_here || place.parent() == ref_.home;
      });
      RecheckLater(snapshot_, ref_, missing, &changes_);
    }
    PutLinks(ref_, items_, &named_, &record(), &changes_);
    // A rewritten name survives the other side's removal, if that directory is merged later.
    const bool is_threatened = survives_deletion() || !yielding.empty();
    for (const Place& place : named_) {
      PutEntry(snapshot_, ref_, record().mode(), place,
               is_threatened && place.parent() != ref_.home, &changes_);
    }
  }

  // Leaves a deleted file one job that reclaims it.
  void PutOrphanJob() {
    if (!merged_.is_deleted) {
      record().clear_orphan_due_millis();
      record().clear_former_link();
    } else if (is_in_conflict_) {
      for (const auto& [stamp, version] : versions_) {
        if (version.nlink() == 0 && OrphanWork(version) != OrphanWork(record())) {
          changes_.EraseWork(ref_.home, OrphanWork(version));
        }
      }
      changes_.PutWork(ref_.home, OrphanWork(record()));
    }
  }

  // A version needs no copy if it equals the winner. It may also have one already: from a writer
  // that found it lost, or from a side that resolved the conflict by itself.
  Blocker SkipNeedlessCopies() {
    for (LostContent& lost : std::exchange(merged_.lost, {})) {
      KVFS_ASSIGN_OR_RETURN(
          const bool is_same,
          HaveSameBytes(snapshot_, {lost.record, lost.inline_content}, {record(), InlineBytes()}));
      KVFS_ASSIGN_OR_RETURN(const InodeItems copy, snapshot_.ItemsOf(CopyRefOf(ref_, lost)));
      if (!is_same && copy.record == nullptr) {
        merged_.lost.push_back(std::move(lost));
      }
    }
    return {};
  }

  // Renews the winner's chunk references, and passes those of the losers on to their copies.
  Blocker MoveReferences() {
    using Kind = ContentQuery::Kind;
    std::vector<ContentQuery> queries;
    if (merged_.may_lose_references) {
      queries.push_back({Kind::kRenewReferences, ref_, {record()}});
    }
    for (const LostContent& lost : merged_.lost) {
      if (lost.record.content().is_chunked()) {
        queries.push_back({Kind::kAddReferences, CopyRefOf(ref_, lost), {lost.record}});
        queries.push_back({Kind::kSurplus, ref_, {lost.record}, {record()}});
      }
    }
    for (ContentQuery& query : queries) {
      KVFS_ASSIGN_OR_RETURN(const ContentAnswer* answer, snapshot_.Ask(std::move(query)));
      KVFS_RETURN_IF_ERROR(Fail(answer->error));
      for (const client::ChunkDrop& drop : answer->drops) {
        changes_.Drop(drop);
      }
    }
    return {};
  }

  Blocker PutCopiesAndNote(Xattrs xattrs) {
    const bool has_come_back = (survives_deletion() || was_nameless_) && !has_met_occupant_;
    if (named_.empty() || (merged_.lost.empty() && !has_come_back)) {
      return {};
    }
    const Original original{ref_, record(), std::move(xattrs), named_.front().link};
    pb::ConflictNote note = NewNote(
        merged_.lost.empty() ? pb::ConflictNote::EDIT_AND_DELETE : pb::ConflictNote::CONTENT, ref_);
    AddVersion(is_in_conflict_ ? merged_.content_stamp : latest(), record(), ref_.ino,
               original.link, &note);
    std::vector<pb::Inode> records{record()};
    for (const LostContent& lost : merged_.lost) {
      KVFS_RETURN_IF_ERROR(PutCopy(snapshot_, original, lost, &note, &changes_));
      records.push_back(lost.record);
    }
    if (!merged_.lost.empty()) {
      KVFS_RETURN_IF_ERROR(
          PutAncestor(snapshot_, records, merged_.lost.front().stamp.dot, &note, &changes_));
    }
    PutNote(std::move(note), &changes_);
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
  bool has_met_occupant_ = false;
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
