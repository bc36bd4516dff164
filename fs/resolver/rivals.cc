#include "fs/resolver/rivals.h"

#include <algorithm>
#include "fs/model/appended_lines.h"
#include "fs/model/own_names.h"
#include "fs/model/posix.h"
#include "fs/resolver/copies.h"
#include "fs/resolver/databases.h"
#include "fs/resolver/directory_union.h"
#include "fs/resolver/goals.h"
#include "fs/resolver/notes.h"
#include "fs/resolver/versions.h"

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

// Whether the winner can stand in for the loser in everything but content.
Planned<bool> CanReplace(const Snapshot& snapshot, const pb::Inode& winner, const pb::Inode& loser,
                         const pb::Link& place) {
  // A record that names another place is half of a rename, and has a name left there.
  if (S_ISDIR(loser.mode()) || winner.nlink() == 0 || loser.nlink() == 0 ||
      (loser.mode() & S_IFMT) != (winner.mode() & S_IFMT) || loser.rdev() != winner.rdev() ||
      (loser.has_sole_link() && !IsSameName(loser.sole_link(), place))) {
    return false;
  }
  KVFS_ASSIGN_OR_RETURN(const Items* kept,
                        snapshot.Scan({winner.home(), keys::XattrPrefix(winner.ino())}));
  KVFS_ASSIGN_OR_RETURN(const Items* lost,
                        snapshot.Scan({loser.home(), keys::XattrPrefix(loser.ino())}));
  return HasAllXattrs(*kept, *lost);
}

// As a change of the winner, this outweighs a concurrent delete, which did not mean the loser.
void MarkAsHeir(const Snapshot& snapshot, Draft::Inode* winner) {
  SetTime(winner->record.mutable_ctime(), snapshot.context().now, snapshot.context().hybrid_now);
  winner->is_changed = true;
}

// The winner comes first.
Blocker NoteClaims(pb::ConflictNote::Kind kind, const std::vector<Claim>& claims, Draft* draft) {
  pb::ConflictNote note = NewNote(kind, claims.front().ref);
  std::vector<pb::Inode> records;
  for (const Claim& claim : claims) {
    KVFS_ASSIGN_OR_RETURN(const Draft::Inode* inode, draft->Get(claim.ref));
    records.push_back(inode != nullptr ? inode->record : pb::Inode());
    AddVersion(claim.stamp, records.back(), claim.ref.ino, claim.place, &note);
  }
  KVFS_RETURN_IF_ERROR(
      PutAncestor(draft->snapshot(), records, claims[1].stamp.dot, &note, draft->changes()));
  PutNote(std::move(note), draft->changes());
  return {};
}

Planned<bool> IsInTrash(const Snapshot& snapshot, Ino directory) {
  KVFS_ASSIGN_OR_RETURN(const auto path, AncestorsOf(snapshot, directory));
  return !path.empty() && path.back().sole_link().parent() == snapshot.context().root &&
         path.back().sole_link().name() == kTrashName;
}

// The steps of Contest().
class ContestPlanner {
 public:
  ContestPlanner(const pb::Link& name, Precedence precedence, Draft* draft)
      : name_(name), precedence_(precedence), snapshot_(draft->snapshot()), draft_(draft) {}

  Planned<Ino> Run(std::vector<Claim> claims) {
    for (Claim& claim : claims) {
      KVFS_RETURN_IF_ERROR(Admit(std::move(claim), /*is_alone=*/claims.size() == 1));
    }
    if (rivals_.empty()) {
      return Ino{0};
    }
    if (rivals_.size() > 1 && !IsDirectory(rivals_.front().ref)) {
      KVFS_RETURN_IF_ERROR(Rank());
    }
    std::vector<DatabaseVersion> databases;
    for (const Rival& rival : rivals_) {
      DatabaseVersion& database =
          databases.emplace_back(DatabaseVersion{rival.inode->record, rival.stamp});
      KVFS_ASSIGN_OR_RETURN(const bool is_dropped, TryToDrop(rival));
      if (!is_dropped) {
        KVFS_RETURN_IF_ERROR(Keep(rival));
        database.ref = rival.ref;
        database.place = kept_.back().place;
      }
    }
    KVFS_RETURN_IF_ERROR(PlaceCompanions(databases, draft_));
    if (kept_.size() > 1 && !is_in_trash_) {
      KVFS_RETURN_IF_ERROR(
          NoteClaims(unites_ ? pb::ConflictNote::DIRECTORIES : pb::ConflictNote::NAME,
                     {kept_.begin(), kept_.end()}, draft_));
    }
    return kept_.front().ref.ino;
  }

 private:
  struct Rival : Claim {
    Draft::Inode* inode = nullptr;
  };

  Blocker Admit(Claim claim, bool is_alone) {
    KVFS_ASSIGN_OR_RETURN(Draft::Inode* const inode, draft_->Get(claim.ref));
    if (inode == nullptr) {  // its record has yet to be merged, or has been reclaimed
      KVFS_ASSIGN_OR_RETURN(const bool is_gone, snapshot_.AreMerged({claim.ref.home}));
      return is_gone ? draft_->RemoveName(claim.ref.ino, claim.place) : Fail(kPostponed);
    }
    if (inode->record.nlink() == 0) {  // the resolver rewrote the entry during the unlink
      return draft_->RemoveName(claim.ref.ino, claim.place);
    }
    KVFS_ASSIGN_OR_RETURN(const bool is_index,
                          is_alone ? false : IsSharedMemory(snapshot_, *inode, claim.place));
    if (is_index) {
      return Evict(inode, claim.place, draft_);
    }
    KVFS_ASSIGN_OR_RETURN(const auto link, draft_->LinkOf(*inode, claim.place));
    claim.place.set_link_id(link.value_or(claim.place).link_id());
    rivals_.push_back({std::move(claim), inode});
    return {};
  }

  // Brings the winner to the front.
  Blocker Rank() {
    KVFS_ASSIGN_OR_RETURN(is_in_trash_, IsInTrash(snapshot_, name_.parent()));
    if (is_in_trash_) {  // versions are numbered there, in the order in which they were deleted
      std::ranges::stable_sort(
          rivals_, {}, [](const Rival& rival) { return rival.inode->record.btime().set_at(); });
      return {};
    }
    if (precedence_ == Precedence::kByRank) {
      std::ranges::stable_sort(rivals_, std::greater(),
                               [](const Rival& rival) { return RankOf(rival.inode->record); });
    }
    for (size_t i = 1; i < rivals_.size(); ++i) {
      KVFS_ASSIGN_OR_RETURN(const bool yields,
                            AddsNothing(snapshot_, *rivals_.front().inode, *rivals_[i].inode));
      KVFS_ASSIGN_OR_RETURN(
          const bool is_mutual,
          yields ? AddsNothing(snapshot_, *rivals_[i].inode, *rivals_.front().inode) : false);
      if (yields && !is_mutual) {
        std::swap(rivals_.front(), rivals_[i]);
      }
    }
    return {};
  }

  Planned<bool> TryToDrop(const Rival& loser) {
    for (const Rival& heir : kept_) {
      KVFS_ASSIGN_OR_RETURN(const bool is_dropped, TryToDropFor(heir, loser));
      if (is_dropped) {
        return true;
      }
    }
    return false;
  }

  Planned<bool> TryToDropFor(const Rival& heir, const Rival& loser) {
    KVFS_ASSIGN_OR_RETURN(const bool can_replace, CanReplace(snapshot_, heir.inode->record,
                                                             loser.inode->record, loser.place));
    if (!can_replace || heir.ref == loser.ref) {
      return false;
    }
    KVFS_ASSIGN_OR_RETURN(bool is_needless,
                          is_in_trash_ ? false : AddsNothing(snapshot_, *loser.inode, *heir.inode));
    if (!is_needless) {
      KVFS_ASSIGN_OR_RETURN(const bool is_duplicate, DropIfDuplicate(loser, heir.ref, draft_));
      KVFS_ASSIGN_OR_RETURN(is_needless, is_duplicate ? false : TakeLines(heir, loser));
      if (!is_needless) {
        return is_duplicate;
      }
    }
    KVFS_RETURN_IF_ERROR(DropLoser(loser.inode, loser.place, draft_));
    return true;
  }

  // Joins two logs that were each created by appending. One that was deleted with lines in it is
  // another log.
  Planned<bool> TakeLines(const Rival& heir, const Rival& loser) {
    const pb::Inode before = heir.inode->record;
    const pb::Inode& other = loser.inode->record;
    const bool has_same_readers = before.uid() == other.uid() && before.gid() == other.gid() &&
                                  (before.mode() & ~other.mode() & (S_IRGRP | S_IROTH)) == 0;
    const bool is_same_log = precedence_ != Precedence::kFirstStays || loser.was_dropped_empty ||
                             appended_lines::ShareWriter(before.appends(), other.appends());
    if (!has_same_readers || !is_same_log) {
      return false;
    }
    KVFS_ASSIGN_OR_RETURN(const bool is_joined, JoinLines(snapshot_, *loser.inode, heir.inode));
    if (is_joined) {
      heir.inode->has_new_content = true;
      MarkAsHeir(snapshot_, heir.inode);
      KVFS_RETURN_IF_ERROR(MoveReferences(snapshot_, heir.ref,
                                          {.kept = heir.inode->record, .discarded = {before}},
                                          draft_->changes()));
    }
    return is_joined;
  }

  Planned<Bytes> NameForLoser(const Rival& loser) {
    constexpr int kMaxVersions = 1000;
    for (int number = 2; is_in_trash_ && number <= kMaxVersions; ++number) {
      const Bytes suffix = "~" + std::to_string(number);
      const Bytes numbered = name_.name().substr(0, kMaxNameBytes - suffix.size()) + suffix;
      KVFS_ASSIGN_OR_RETURN(const auto there, draft_->InodesAt(LinkAt(name_.parent(), numbered)));
      if (there.empty()) {
        return numbered;
      }
    }
    return FreeName(snapshot_, name_.parent(), name_.name(), loser.stamp, loser.ref.ino);
  }

  Blocker Keep(Rival rival) {
    pb::Link place = LinkAt(name_.parent(), name_.name(), rival.place.link_id());
    if (!kept_.empty()) {
      KVFS_ASSIGN_OR_RETURN(*place.mutable_name(), NameForLoser(rival));
      KVFS_RETURN_IF_ERROR(is_in_trash_ ? Blocker() : MarkAsLoser(rival));
    }
    KVFS_RETURN_IF_ERROR(IsSameName(place, rival.place)
                             ? draft_->KeepName(rival.inode, place)
                             : draft_->Move(rival.inode, rival.place, place));
    rival.place = std::move(place);
    kept_.push_back(std::move(rival));
    return {};
  }

  Blocker MarkAsLoser(const Rival& loser) {
    const Rival& winner = kept_.front();
    pb::Inode& record = loser.inode->record;
    SetOrigin(winner.ref.ino, loser.stamp, &record);
    if (record.has_family()) {  // its connections would find the winner's companions
      record.set_content_conflicts(record.content_conflicts() + 1);
    }
    KVFS_ASSIGN_OR_RETURN(const bool can_unite, CanUnite(snapshot_, record, winner.inode->record));
    if (can_unite) {
      unites_ = true;
      PutUniteJob(loser.ref.ino, winner.ref.ino, snapshot_.now_millis(), draft_->changes());
    }
    KVFS_ASSIGN_OR_RETURN(const bool is_unfinished,
                          NeedsCompareJob(snapshot_, *loser.inode, *winner.inode));
    if (is_unfinished) {
      PutCompareJob(snapshot_, winner.ref, loser.ref, draft_->changes());
    }
    return {};
  }

  const pb::Link& name_;
  const Precedence precedence_;
  const Snapshot& snapshot_;
  Draft* const draft_;
  std::vector<Rival> rivals_;
  std::vector<Rival> kept_;  // at their new places; the winner first
  bool is_in_trash_ = false;
  bool unites_ = false;
};

Planned<Claim> FindClaim(const Snapshot& snapshot, const pb::Link& link) {
  KVFS_ASSIGN_OR_RETURN(const ItemPointer entry,
                        snapshot.Get(link.parent(), snapshot.EntryKey(link.name())));
  if (entry == nullptr) {
    return Fail(ENOENT);
  }
  return ClaimOf(*entry, link.parent(), link.name());
}

}  // namespace

Planned<Claim> ClaimOf(const client::Item& entry, Ino directory, ByteView name) {
  KVFS_ASSIGN_OR_RETURN(const pb::Dentry dentry, Decoded(DecodeDentry(entry.value())));
  return Claim{.ref = RefOf(dentry),
               .stamp = StampOf(entry.siblings.front()),
               .place = LinkAt(directory, name, dentry.link_id())};
}

Planned<Ino> Contest(std::vector<Claim> claims, const pb::Link& name, Precedence precedence,
                     Draft* draft) {
  return ContestPlanner(name, precedence, draft).Run(std::move(claims));
}

Blocker DropLoser(Draft::Inode* loser, const pb::Link& place, Draft* draft) {
  const uint64_t named_at = loser->record.sole_link().named_at();
  KVFS_RETURN_IF_ERROR(draft->Unlink(loser, place));
  if (loser->record.nlink() == 0) {
    *loser->record.mutable_former_link() = place;
    loser->record.mutable_former_link()->set_named_at(named_at);
    loser->record.set_was_dropped_empty(loser->record.size() == 0);
  }
  return {};
}

Planned<bool> DropIfDuplicate(const Claim& loser, InodeRef winner, Draft* draft) {
  const Snapshot& snapshot = draft->snapshot();
  KVFS_ASSIGN_OR_RETURN(Draft::Inode* const lost, draft->Get(loser.ref));
  KVFS_ASSIGN_OR_RETURN(Draft::Inode* const kept, draft->Get(winner));
  if (lost == nullptr || kept == nullptr || lost == kept) {
    return false;
  }
  KVFS_ASSIGN_OR_RETURN(const bool can_replace,
                        CanReplace(snapshot, kept->record, lost->record, loser.place));
  KVFS_ASSIGN_OR_RETURN(const bool is_duplicate,
                        can_replace ? AreEqual(snapshot, *lost, *kept) : false);
  if (is_duplicate) {
    KVFS_RETURN_IF_ERROR(DropLoser(lost, loser.place, draft));
    MarkAsHeir(snapshot, kept);
  }
  return is_duplicate;
}

Planned<Bytes> NoteRival(const Snapshot& snapshot, const pb::Link& winner, const pb::Link& loser,
                         ChangeSet* changes) {
  KVFS_ASSIGN_OR_RETURN(const Claim kept, FindClaim(snapshot, winner));
  KVFS_ASSIGN_OR_RETURN(Claim lost, FindClaim(snapshot, loser));
  KVFS_ASSIGN_OR_RETURN(
      Bytes name, FreeName(snapshot, winner.parent(), winner.name(), lost.stamp, lost.ref.ino));
  lost.place = LinkAt(winner.parent(), name, lost.place.link_id());
  Draft draft(snapshot, changes);
  KVFS_RETURN_IF_ERROR(NoteClaims(pb::ConflictNote::NAME, {kept, lost}, &draft));
  return name;
}

}  // namespace kvfs::fs::resolver
