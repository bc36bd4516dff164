#include "fs/tree/burst_rule.h"

#include <algorithm>

#include "fs/model/inode_store.h"
#include "fs/model/keys.h"
#include "fs/tree/contest.h"

namespace kvfs::fs::derive {
namespace {

// Whether programs change such an item when they create, write and delete.
bool IsEverydayItem(ByteView pk, ByteView ck) {
  using keys::Tag;
  constexpr Tag kEveryday[] = {Tag::kSelf,  Tag::kAlive,  Tag::kTimes, Tag::kGrave,   Tag::kDentry,
                               Tag::kInode, Tag::kInline, Tag::kXattr, Tag::kAncestor};
  return keys::HomeOfPk(pk).has_value()
             ? std::ranges::contains(kEveryday, static_cast<Tag>(ck.front()))
             : pk == writers::Pk();
}

bool HasOnlyEverydayItems(const client::Txn& txn) {
  const auto is_everyday = [&](const client::Write& write) {
    return IsEverydayItem(txn.pk, write.ck);
  };
  return !txn.set_strong.has_value() && std::ranges::all_of(txn.writes, is_everyday);
}

// The usage of a quota is derived, and other machines must hear of a unit's owner at once.
bool IsEverydayRecord(const pb::Inode& record) {
  return record.project() == 0 && !record.has_unit() && !record.is_frozen() && record.nlink() <= 1;
}

// The siblings of a directory's times are no conflict: they stay for as long as both sides write.
bool HasSiblings(const Facts& facts) {
  const auto are_siblings = [](const pb::Fact& a, const pb::Fact& b) {
    return a.kind() == b.kind() && a.key() == b.key() && a.kind() != pb::Fact::TIMES;
  };
  return std::ranges::adjacent_find(facts, are_siblings) != facts.end();
}

bool HasTheNameItWants(const pb::Seat& seat) {
  const pb::Outcome& outcome = seat.outcome();
  return outcome.name() == seat.claim().place().name() && outcome.heir() == 0 &&
         !outcome.has_origin() && !outcome.has_lines_to_join() && !seat.claim().is_pinned();
}

// A database and its WAL share a slot without being rivals.
bool IsInPeacefulSlot(const pb::Seat& seat, const SipHashKey& name_key, Workspace* tree) {
  if (!seat.outcome().is_contested()) {
    return true;
  }
  const Slot slot = SlotOf(name_key, seat.claim().place().name());
  for (const Ino member : tree->Get(DirectoryRef(seat.outcome().directory()))->state.members()) {
    for (const auto& claimant : tree->GetSlot(member, slot)->claimants()) {
      const Seats& seats = tree->Get({.ino = claimant.ino(), .home = claimant.home()})->seats;
      const auto found = seats.find(claimant.seat());
      if (found == seats.end() || !HasTheNameItWants(found->second)) {
        return false;
      }
    }
  }
  return true;
}

// Returns the only seat of an inode that no merge has left anything to decide about, or null.
const pb::Seat* UndisputedSeat(const Node& node, const SipHashKey& name_key, Workspace* tree) {
  if (node.seats.size() != 1 || HasSiblings(node.facts.own) || HasSiblings(node.facts.xattrs)) {
    return nullptr;
  }
  const pb::Seat& seat = node.seats.begin()->second;
  return HasTheNameItWants(seat) && IsInPeacefulSlot(seat, name_key, tree) ? &seat : nullptr;
}

bool IsSimpleFile(InodeRef ref, const SipHashKey& name_key, Workspace* tree) {
  const Node& file = *tree->Get(ref);
  const pb::Seat* const seat = UndisputedSeat(file, name_key, tree);
  const pb::Fact* const content = Latest(file.facts.own, pb::Fact::CONTENT);
  return seat != nullptr && seat->claim().kind() == pb::Claim::LINK &&
         file.state.far_links() == 0 && content != nullptr && content->withheld().empty() &&
         DraftWriterOf(file.facts, *content) == 0 &&
         FindAnnotation(file.facts.own, pb::Fact::FORMER, *content) == nullptr;
}

bool IsSimpleDirectory(InodeRef ref, const SipHashKey& name_key, Workspace* tree) {
  const Node& directory = *tree->Get(ref);
  const pb::Seat* const seat = UndisputedSeat(directory, name_key, tree);
  return seat != nullptr && !seat->claim().place().is_removed() && directory.state.choice() == 0 &&
         directory.state.members_size() == 1;
}

// It has facts, but neither a name nor a conflict copy.
bool IsSimpleOrphan(InodeRef ref, Workspace* tree) {
  const Node& file = *tree->Get(ref);
  return !file.facts.own.empty() && file.seats.empty();
}

bool HasRecord(InodeRef ref, Workspace* tree) {
  return tree->ItemBefore(ItemOf(ref.home, keys::Record(ref))).has_value();
}

}  // namespace

Result<bool> BurstRule::Admit(const std::vector<client::Txn>& txns, client::TreeReader* tree) {
  if (!std::ranges::all_of(txns, HasOnlyEverydayItems)) {
    return false;
  }
  KVFS_ASSIGN_OR_RETURN(const CommitItems commit, SortWrites(txns));
  KVFS_ASSIGN_OR_RETURN(name_key_, tree->NameKey());
  Workspace workspace(tree);
  const bool is_admitted = AdmitCommit(commit, &workspace);
  KVFS_RETURN_IF_ERROR(workspace.status());
  return is_admitted;
}

bool BurstRule::Is(Ino ino, State state) const {
  const auto found = inodes_.find(ino);
  return found != inodes_.end() && found->second == state;
}

bool BurstRule::AdmitCommit(const CommitItems& commit, Workspace* tree) {
  // A pin passes to the inode that takes its name, so the other machines must see it there.
  const auto moves_successor = [this](const EntryWrite& write) {
    return write.entry.has_value() && successors_.contains(write.entry->ino());
  };
  if (std::ranges::any_of(commit.entries, moves_successor)) {
    return false;
  }
  NoteSuccessors(commit, tree);
  for (const auto& [ino, writes] : commit.inodes) {
    const bool is_directory = writes.ref.ino == writes.ref.home;
    if (Is(ino, State::kDeleted) || (writes.record && !IsEverydayRecord(*writes.record)) ||
        !(is_directory ? AdmitDirectory(writes, commit, tree) : AdmitFile(writes, commit, tree))) {
      return false;
    }
  }
  const auto is_admitted = [&](const writers::Writer& writer) {
    return commit.inodes.contains(writer.file.ino) || AdmitChange(writer.file, tree);
  };
  // Marks, pins and file events follow an inode that the other machines know from name to name.
  const auto names_known_inode = [this](const EntryWrite& write) {
    return write.entry.has_value() && !Is(write.entry->ino(), State::kNew);
  };
  return std::ranges::all_of(commit.writers, is_admitted) &&
         std::ranges::none_of(commit.entries, names_known_inode);
}

void BurstRule::NoteSuccessors(const CommitItems& commit, Workspace* tree) {
  for (const EntryWrite& write : commit.entries) {
    if (write.entry.has_value() && !Is(write.directory, State::kNew) &&
        tree->ItemBefore(ItemOf(write.directory, write.ck)).has_value()) {
      successors_.insert(write.entry->ino());
    }
  }
  // The tree lacks a name that an earlier record has vacated, but a file knows its predecessor.
  for (const auto& [ino, writes] : commit.inodes) {
    if (writes.record.has_value() && writes.record->has_ancestry()) {
      successors_.insert(ino);
    }
  }
}

bool BurstRule::AdmitNew(const InodeWrites& writes, const CommitItems& commit) {
  const auto names_it = [&](const EntryWrite& write) {
    return write.entry.has_value() && write.entry->ino() == writes.ref.ino;
  };
  inodes_[writes.ref.ino] = State::kNew;
  return std::ranges::any_of(commit.entries, names_it);
}

bool BurstRule::AdmitChange(InodeRef file, Workspace* tree) {
  const auto [state, is_first] = inodes_.try_emplace(file.ino, State::kChanged);
  return is_first ? IsSimpleFile(file, name_key_, tree) : state->second != State::kDeleted;
}

bool BurstRule::AdmitFile(const InodeWrites& writes, const CommitItems& commit, Workspace* tree) {
  const InodeRef ref = writes.ref;
  if (writes.is_forgotten || (writes.record.has_value() && writes.record->nlink() == 0)) {
    // A deleted file can come back, and must then have the content that it was deleted with.
    const bool is_untouched = inodes_.try_emplace(ref.ino, State::kDeleted).second;
    return is_untouched &&
           (writes.is_forgotten ? IsSimpleOrphan(ref, tree) : IsSimpleFile(ref, name_key_, tree));
  }
  if (!writes.record.has_value()) {
    return false;
  }
  if (!inodes_.contains(ref.ino) && !HasRecord(ref, tree)) {
    return AdmitNew(writes, commit);
  }
  return AdmitChange(ref, tree);
}

bool BurstRule::AdmitDirectory(const InodeWrites& writes, const CommitItems& commit,
                               Workspace* tree) {
  const InodeRef ref = writes.ref;
  if (writes.is_forgotten) {
    return false;
  }
  if (writes.is_removed) {
    return inodes_.try_emplace(ref.ino, State::kDeleted).second &&
           IsSimpleDirectory(ref, name_key_, tree);
  }
  if (Is(ref.ino, State::kNew)) {
    return true;
  }
  if (writes.record.has_value() && !HasRecord(ref, tree)) {
    return AdmitNew(writes, commit);
  }
  // With the times, a record only counts the subdirectories. Without them it has new attributes,
  // which a watcher on another machine could not tell from that.
  return writes.times.has_value() && writes.xattrs.empty() &&
         AdmitTimes(ref.ino, *writes.times, tree);
}

// The translator moves times ahead of those from a faster clock, and the mount must see that.
bool BurstRule::AdmitTimes(Ino directory, const pb::DirectoryTimes& times, Workspace* tree) {
  if (!touched_directories_.insert(directory).second) {
    return true;
  }
  const auto shown =
      DecodeTimes(tree->ItemBefore(ItemOf(directory, keys::Times())).value_or(Bytes()));
  return shown.ok() && shown->mtime().set_at() < times.mtime().set_at();
}

}  // namespace kvfs::fs::derive
