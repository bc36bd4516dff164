// Namespace: rename(2) and renameat2(2).

#include <algorithm>
#include <set>
#include <utility>

#include "fs/model/keys.h"
#include "fs/model/look_again.h"
#include "fs/model/names.h"
#include "fs/model/own_names.h"
#include "fs/model/posix.h"
#include "fs/names/database_family.h"
#include "fs/names/namespace.h"

namespace kvfs::fs {
namespace {

// An attempt's answer: a directory moves to another directory, so take the move lock first.
constexpr Errno kNeedsMoveLock = EDEADLK;

// Whose item tells of moves in a realm: nothing moves across its border, and not all clients reach
// the root.
Ino TopOf(Ino realm) { return realm == 0 ? kRootIno : realm; }

void AssertNoOtherMove(const client::VersionId* moves, const LoadedInode& moved,
                       ChangeSet* changes) {
  if (moves != nullptr) {
    const Ino top = TopOf(RealmAround(moved));
    changes->AssertVersion(top, keys::Moves(), *moves);
    changes->Put(top, keys::Moves(), {});
  }
}

// The record may have come from another side before the entries of its move there. It is about to
// forget that place, where nothing but this line would look for a second name.
void NoteOtherPlace(const LoadedInode& moved, Ino dir, ByteView name, TimeSpec now,
                    ChangeSet* changes) {
  const pb::Link& known = moved.record.sole_link();
  if (moved.record.has_sole_link() && (known.parent() != dir || known.name() != name)) {
    LookAgainAt(moved.ref, {known}, now.seconds * 1000, changes);
  }
}

void RankByMtime(client::HybridTime now, pb::Inode* record) {
  constexpr int kMillisShift = 16;
  const int64_t millis = record->mtime().seconds() * 1000 + record->mtime().nanos() / 1'000'000;
  const auto past = static_cast<uint64_t>(std::clamp<int64_t>(millis, 0, client::MillisOf(now)));
  record->mutable_edition()->set_time(past << kMillisShift);
}

}  // namespace

Task<FsResult<RenameOutcome>> Namespace::Rename(InodeRef from_dir, Bytes from_name, InodeRef to_dir,
                                                Bytes to_name, RenameMode mode,
                                                ExpectedEntries expected) {
  for (const Bytes* name : {&from_name, &to_name}) {
    if (const Errno bad = CheckName(*name); !bad.ok()) {
      co_return bad;
    }
  }
  const auto attempt = [&](Freshness freshness) {
    return TryRename(from_dir, from_name, to_dir, to_name, mode, expected, freshness, nullptr);
  };
  auto outcome = co_await RecentThenNow(attempt, Freshness::kAnyAge);
  if (!outcome.ok() && outcome.error() == kNeedsMoveLock) {
    auto guard = co_await move_lock_.Lock();
    outcome = co_await RetryOnConflict(
        [&] { return TryMoveTree(from_dir, from_name, to_dir, to_name, mode, expected); });
  }
  if (!outcome.ok()) {
    co_return co_await WhyNoNames(to_dir, outcome.error());
  }
  co_return outcome;
}

Task<FsResult<RenameOutcome>> Namespace::TryMoveTree(InodeRef from_dir, Bytes from_name,
                                                     InodeRef to_dir, Bytes to_name,
                                                     RenameMode mode, ExpectedEntries expected) {
  auto directory = co_await Load(from_dir);
  if (!directory.ok()) {
    co_return directory.error();
  }
  const Bytes top = keys::DirectoryPk(TopOf(directory->record.realm()));
  const auto item = co_await client_->Get({top, keys::Moves()});
  if (!item.ok()) {
    co_return ToErrno(item.error());
  }
  const client::VersionId moves =
      item->has_value() ? (*item)->version : client::VersionId();  // absent: in version zero
  co_return co_await TryRename(from_dir, std::move(from_name), to_dir, std::move(to_name), mode,
                               expected, Freshness::kNow, &moves);
}

Task<FsResult<RenameOutcome>> Namespace::TryRename(InodeRef from_dir, Bytes from_name,
                                                   InodeRef to_dir, Bytes to_name, RenameMode mode,
                                                   ExpectedEntries expected, Freshness freshness,
                                                   const client::VersionId* moves) {
  RenameSide from{.dir = from_dir, .name = from_name, .entry = {}, .inode = {}};
  RenameSide to{.dir = to_dir, .name = to_name, .entry = {}, .inode = {}};
  auto from_entry = co_await FindEntry(from_dir, from_name, freshness);
  if (!from_entry.ok()) {
    co_return from_entry.error();
  }
  from.entry = std::move(*from_entry);
  if (expected.from && *expected.from != from.entry.ref().ino) {
    co_return Errno(ESTALE);
  }
  auto to_entry = co_await FindEntry(to_dir, to_name, freshness);
  const bool to_exists = to_entry.ok();
  if (to_exists) {
    to.entry = std::move(*to_entry);
    const bool is_hidden = co_await hidden_.IsHidden(to_dir, to_name, to.entry.dentry, freshness);
    if (is_hidden) {
      co_return co_await hidden_.SetAside(to_dir, to_name, kRetry);
    }
    if (mode == RenameMode::kNoReplace) {
      co_return Errno(EEXIST);
    }
    if (expected.to && *expected.to != to.entry.ref().ino) {
      co_return Errno(ESTALE);
    }
    if (to.entry.ref() == from.entry.ref()) {
      if (freshness != Freshness::kNow) {
        co_return kRetry;  // nothing will be asserted
      }
      co_return RenameOutcome{.moved = from.entry.ref(), .replaced = {}};
    }
  } else if (to_entry.error() != Errno(ENOENT)) {
    co_return to_entry.error();
  } else {
    if (expected.to.value_or(0) != 0) {
      co_return Errno(ESTALE);
    }
    to.entry.ck = DentryKey(to_name);
    if (mode == RenameMode::kExchange) {
      co_return Errno(ENOENT);
    }
  }

  if (from.entry.in_conflict || to.entry.in_conflict) {
    const RenameSide& contested = from.entry.in_conflict ? from : to;
    co_return co_await hidden_.SetAside(contested.dir, contested.name, kUnresolved);
  }
  const bool exchanges = mode == RenameMode::kExchange;
  const bool is_across = from_dir.ino != to_dir.ino;
  const bool from_moves_tree = is_across && from.entry.is_directory();
  const bool to_moves_tree = is_across && exchanges && to.entry.is_directory();
  if ((from_moves_tree || to_moves_tree) && moves == nullptr) {
    co_return kNeedsMoveLock;
  }
  if (from_moves_tree) {
    const Errno below = co_await CheckNotBelow(to_dir, from.entry.ref());
    if (!below.ok()) {
      co_return below;
    }
  }
  if (to_moves_tree) {
    const Errno below = co_await CheckNotBelow(from_dir, to.entry.ref());
    if (!below.ok()) {
      co_return below;
    }
  }
  if (to_exists && !exchanges && from.entry.is_directory() != to.entry.is_directory()) {
    co_return Errno(to.entry.is_directory() ? EISDIR : ENOTDIR);
  }

  for (RenameSide* side : {&from, &to}) {
    if (side == &to && !to_exists) {
      continue;
    }
    auto inode = co_await LoadNamed(side->dir, side->entry.ref(), freshness);
    if (!inode.ok()) {
      co_return inode.error() == Errno(ENOENT) ? kRetry : inode.error();
    }
    side->inode = std::move(*inode);
  }
  if (is_across) {
    const Errno counts_there = co_await CheckBorders(&from.inode, to_dir);
    const Errno counts_here = exchanges ? co_await CheckBorders(&to.inode, from_dir) : Errno();
    if (!counts_there.ok() || !counts_here.ok()) {
      co_return counts_there.ok() ? counts_here : counts_there;
    }
  }
  if (exchanges) {
    auto outcome = co_await TryExchange(&from, &to, moves);
    co_return outcome;
  }
  auto outcome = co_await TryReplace(&from, &to, to_exists, moves);
  co_return outcome;
}

Task<FsResult<RenameOutcome>> Namespace::TryReplace(RenameSide* from, RenameSide* to,
                                                    bool to_exists,
                                                    const client::VersionId* moves) {
  const Moment moment = Now();
  const Ino from_ino = from->dir.ino;
  const Ino to_ino = to->dir.ino;
  const bool is_across = from_ino != to_ino;
  RenameOutcome outcome{.moved = from->entry.ref(), .replaced = {}};
  ChangeSet changes;
  changes.AssertPresent(to_ino, keys::Alive(), ENOENT);
  // An absent entry is in version zero.
  changes.AssertVersion(to_ino, to->entry.ck, to->entry.version);
  changes.AssertVersion(from_ino, from->entry.ck, from->entry.version);
  changes.Put(to_ino, to->entry.ck, EncodeDentry(from->entry.dentry));
  changes.Erase(from_ino, from->entry.ck);
  changes.TouchDirectory(to_ino, moment.now, moment.set_at);
  if (is_across) {
    changes.TouchDirectory(from_ino, moment.now, moment.set_at);
    AssertBorders(from->inode, to->dir, &changes);
  }
  if (options_.policy.prepares_merges) {
    NoteOtherPlace(from->inode, from_ino, from->name, moment.now, &changes);
  }
  (void)co_await Record(history::Entry::RENAMED, from_ino, from->name, &from->inode, &changes);

  const pb::Inode unmoved = from->inode.record;
  const std::optional<pb::Inode> predecessor =
      Succeed(to->dir, to->name, to_exists ? &to->inode.record : nullptr, &from->inode.record);
  pb::Inode& record = from->inode.record;
  if (options_.policy.prepares_merges && from->name.starts_with(kImportPrefix)) {
    RankByMtime(moment.set_at, &record);
  }
  // As when a database and its WAL are copied here under temporary names.
  if (options_.policy.prepares_merges && S_ISREG(record.mode()) && record.has_sole_link() &&
      sqlite::ParseCompanion(to->name).has_value() && !to_exists) {
    *record.mutable_sole_link() = from->entry.LinkIn(to->dir, to->name);
    const Errno stamped = co_await StampFamily(&record, /*is_leaving=*/false, &changes);
    KVFS_CO_RETURN_IF_ERROR(stamped);
  }
  if (options_.unites_directories) {
    changes.AllowFrozen();
  }
  MoveLink(&from->inode, from->entry, to->dir, to->name, moment, &changes);

  env::AsyncMutex::Guard guard;
  int64_t to_delta = is_across && from->entry.is_directory() ? 1 : 0;
  const int64_t from_delta = -to_delta;
  if (to_exists) {
    if (to->entry.is_directory()) {
      --to_delta;
      auto removed = co_await DropDirectory(&to->inode, moment, &changes);
      if (!removed.ok()) {
        co_return removed.error();
      }
      outcome.replaced = *removed;
    } else {
      const pb::Link link = to->entry.LinkIn(to->dir, to->name);
      auto removed = co_await DropLink(&to->inode, link, true, moment, &guard, &changes);
      if (!removed.ok()) {
        co_return removed.error();
      }
      outcome.replaced = *removed;
    }
  }
  (void)co_await Record(history::Entry::NAMED, to_ino, to->name, &from->inode, &changes);
  const Errno to_counted = co_await CountSubdirectories(to->dir, to_delta, &changes);
  if (!to_counted.ok()) {
    co_return to_counted;
  }
  const Errno from_counted = co_await CountSubdirectories(from->dir, from_delta, &changes);
  if (!from_counted.ok()) {
    co_return from_counted;
  }
  AssertNoOtherMove(moves, from->inode, &changes);
  const Errno done = co_await changes.Commit(client_);
  if (!done.ok()) {
    co_return done;
  }
  NoteVacated(from->dir, from->name, unmoved);
  if (predecessor && changes.branch() != 0) {
    co_await ancestors_.KeepReplaced(&*predecessor, &from->inode, changes.branch());
  }
  co_return outcome;
}

Task<FsResult<RenameOutcome>> Namespace::TryExchange(RenameSide* from, RenameSide* to,
                                                     const client::VersionId* moves) {
  const Moment moment = Now();
  const bool is_across = from->dir.ino != to->dir.ino;
  ChangeSet changes;
  changes.AssertVersion(to->dir.ino, to->entry.ck, to->entry.version);
  changes.AssertVersion(from->dir.ino, from->entry.ck, from->entry.version);
  changes.Put(to->dir.ino, to->entry.ck, EncodeDentry(from->entry.dentry));
  changes.Put(from->dir.ino, from->entry.ck, EncodeDentry(to->entry.dentry));
  changes.TouchDirectory(to->dir.ino, moment.now, moment.set_at);
  if (is_across) {
    changes.TouchDirectory(from->dir.ino, moment.now, moment.set_at);
    AssertBorders(from->inode, to->dir, &changes);
    AssertBorders(to->inode, from->dir, &changes);
  }
  if (options_.policy.prepares_merges) {
    NoteOtherPlace(from->inode, from->dir.ino, from->name, moment.now, &changes);
    NoteOtherPlace(to->inode, to->dir.ino, to->name, moment.now, &changes);
  }
  for (const RenameSide* side : {from, to}) {
    const RenameSide* const other = side == from ? to : from;
    (void)co_await Record(history::Entry::RENAMED, side->dir.ino, side->name, &side->inode,
                          &changes);
    (void)co_await Record(history::Entry::NAMED, side->dir.ino, side->name, &other->inode,
                          &changes);
  }
  MoveLink(&from->inode, from->entry, to->dir, to->name, moment, &changes);
  MoveLink(&to->inode, to->entry, from->dir, from->name, moment, &changes);
  if (is_across) {
    const int64_t to_delta =
        int64_t{from->entry.is_directory()} - int64_t{to->entry.is_directory()};
    const Errno to_counted = co_await CountSubdirectories(to->dir, to_delta, &changes);
    if (!to_counted.ok()) {
      co_return to_counted;
    }
    const Errno from_counted = co_await CountSubdirectories(from->dir, -to_delta, &changes);
    if (!from_counted.ok()) {
      co_return from_counted;
    }
  }
  AssertNoOtherMove(moves, from->inode, &changes);
  const Errno done = co_await changes.Commit(client_);
  if (!done.ok()) {
    co_return done;
  }
  co_return RenameOutcome{.moved = from->entry.ref(), .replaced = {}};
}

void Namespace::AssertBorders(const LoadedInode& inode, InodeRef dir, ChangeSet* changes) const {
  if (options_.policy.has_restricted_subtrees) {  // else nobody is limited to anything
    changes->AssertRealm(dir.ino, RealmAround(inode));
  }
}

void Namespace::MoveLink(LoadedInode* inode, const FoundEntry& entry, InodeRef dir, ByteView name,
                         Moment moment, ChangeSet* changes) {
  pb::Link link = entry.LinkIn(dir, name);
  if (options_.unites_directories) {  // a user's concurrent rename wins, as in Draft::Move
    link.set_named_at(inode->record.sole_link().named_at());
    link.set_yields(!entry.is_directory());
  } else if (options_.policy.prepares_merges) {
    // The previous rename may be from a machine whose clock is ahead.
    link.set_named_at(std::max(moment.set_at, inode->record.sole_link().named_at() + 1));
  }
  if (!link.yields()) {
    SetTime(inode->record.mutable_ctime(), moment.now, moment.set_at);
  }
  if (options_.policy.prepares_merges && !client_->derives_tree() && entry.is_directory() &&
      inode->record.sole_link().parent() != dir.ino) {
    changes->PutWork(inode->ref.ino,
                     keys::Work(keys::WorkKind::kMoved, inode->ref,
                                moment.now.seconds * 1000 + moment.now.nanos / 1'000'000));
    if (!options_.unites_directories) {
      *inode->record.mutable_last_link() = inode->record.sole_link();
      inode->record.set_moved_at(moment.set_at);
      constexpr int kMaxFormerParents = 8;
      auto& parents = *inode->record.mutable_former_parents();
      if (parents.size() >= kMaxFormerParents) {
        parents.erase(parents.begin() + 1);
      }
      parents.Add(inode->record.last_link().parent());
    }
  }
  if (inode->record.has_sole_link()) {
    *inode->record.mutable_sole_link() = std::move(link);
  } else {
    changes->Put(inode->ref.home, keys::Link(inode->ref.ino, link.link_id()), EncodeLink(link));
  }
  changes->Update(*inode);
}

Task<Errno> Namespace::CheckBorders(const LoadedInode* inode, InodeRef new_dir) {
  const Ino project = inode->record.project();
  const bool takes_quota_along = project != 0 && project == inode->ref.ino;
  auto directory = co_await Load(new_dir, Freshness::kRecent);
  if (!directory.ok()) {
    co_return directory.error();
  }
  const bool is_other_quota =
      !takes_quota_along && !options_.unites_directories && directory->record.project() != project;
  co_return is_other_quota || directory->record.realm() != RealmAround(*inode) ? Errno(EXDEV)
                                                                               : Errno();
}

Task<Errno> Namespace::CheckNotBelow(InodeRef inner, InodeRef outer) {
  for (std::set<Ino> seen; seen.insert(inner.ino).second;) {
    if (inner.ino == outer.ino) {
      co_return EINVAL;
    }
    if (inner == RootOf(client_)) {
      co_return 0;
    }
    auto self = co_await Load(inner);
    if (!self.ok()) {
      co_return self.error();
    }
    const Ino above = self->record.sole_link().parent();
    inner = {.ino = above, .home = above};
  }
  co_return EIO;  // a cycle: the resolver or fsck breaks it
}

}  // namespace kvfs::fs
