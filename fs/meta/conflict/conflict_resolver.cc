#include "fs/meta/conflict/conflict_resolver.h"

#include <algorithm>

#include "fs/meta/model/conflict_items.h"
#include "fs/meta/model/item_pages.h"
#include "fs/meta/model/keys.h"
#include "fs/meta/model/names.h"
#include "kvcore/base/coding.h"
#include "kvcore/base/hash.h"

namespace kvfs::fs {

ConflictResolver::ConflictResolver(client::Client* client, env::Env env, ContentKeeper* contents)
    : client_(client),
      env_(env),
      contents_(contents),
      names_({.orphan_grace_micros = kGraceMillis * 1000, .is_shared = true, .renames_yield = true},
             client, env, nullptr) {}

int64_t ConflictResolver::NowMillis() const { return env_.clock->WallNanos() / 1'000'000; }

Bytes ConflictResolver::EntryKey(ByteView name) const {
  return keys::Dentry(keys::NameHash(client_->info().name_hash_key, name), name);
}

Task<FsResult<std::optional<client::Item>>> ConflictResolver::Get(Ino home, Bytes ck) {
  client::ItemKey key{keys::DirectoryPk(home), std::move(ck)};
  auto item = co_await client_->Get(std::move(key));
  if (!item.ok()) {
    co_return ToErrno(item.error());
  }
  co_return std::move(*item);
}

Task<FsResult<std::vector<client::Item>>> ConflictResolver::ScanAll(Ino home, Bytes prefix) {
  constexpr uint32_t kPageItems = 1000;
  std::vector<client::Item> found;
  ItemPages pages(client_, keys::DirectoryPk(home), prefix, keys::PrefixEnd(prefix), kPageItems);
  while (pages.HasMore()) {
    auto items = co_await pages.Next();
    if (!items.ok()) {
      co_return items.error();
    }
    std::move(items->begin(), items->end(), std::back_inserter(found));
  }
  co_return found;
}

void AddNote(pb::ConflictNote note, ChangeSet* changes) {
  Bytes identity(1, static_cast<char>(note.kind()));
  PutFixed64(&identity, note.ino());
  client::HybridTime time = 0;
  for (const auto& version : note.versions()) {
    PutFixed64(&identity, version.dot_epoch());
    PutFixed64(&identity, version.dot_counter());
    time = std::max<client::HybridTime>(time, version.time());
  }
  note.set_noted_at(time);
  const uint64_t hash = DecodeFixed64(AsBytes(Sha256(identity)).data());
  changes->PutNote(keys::ConflictNote(time, hash), note.SerializeAsString());
}

Task<Errno> ConflictResolver::ResolveInode(InodeRef ref) {
  const auto done = co_await Resolve(ref, {});
  co_return done.ok() ? Errno() : done.error();
}

Task<FsResult<bool>> ConflictResolver::Resolve(InodeRef ref, std::vector<pb::Link> hints) {
  const Errno done = co_await RetryOnConflict([&] {
    return ref.ino == ref.home ? TryDirectory(ref.ino, &hints, false, 0) : TryFile(ref, &hints);
  });
  if (!done.ok() && done != kPostponed) {
    co_return done;
  }
  co_return done.ok();
}

Task<Errno> ConflictResolver::ResolveEntry(Ino directory, Bytes ck) {
  std::vector<Bytes> cks(1, ck);
  auto done = co_await ResolveItems(directory, std::move(cks));
  co_return done.ok() ? Errno() : done.error();
}

// ---- entries ----------------------------------------------------------------

// The name beside `name` for one that lost it; counted on where somebody else has it.
Task<FsResult<Bytes>> ConflictResolver::FreeName(Ino directory, Bytes name, VersionStamp stamp,
                                                 Ino ino) {
  constexpr int kMostTries = 100;
  for (int i = 0; i < kMostTries; ++i) {
    VersionStamp attempt = stamp;
    attempt.dot.counter += static_cast<uint64_t>(i) << 48;
    Bytes candidate = ConflictName(name, attempt);
    auto entry = co_await Get(directory, EntryKey(candidate));
    if (!entry.ok()) {
      co_return entry.error();
    }
    if (!entry->has_value()) {
      co_return candidate;
    }
    auto dentry = DecodeDentry((*entry)->value());
    if (dentry.ok() && dentry->ino() == ino) {
      co_return candidate;
    }
  }
  co_return Errno(EEXIST);
}

Task<FsResult<bool>> ConflictResolver::MoveLoser(Ino directory, ByteView name,
                                                 const DentryVersion* loser, Bytes new_name,
                                                 Ino winner, ChangeSet* changes) {
  const InodeRef ref{.ino = loser->dentry.ino(), .home = loser->dentry.home()};
  auto inode = co_await LoadInode(client_, ref);
  if (!inode.ok()) {
    if (inode.error() == Errno(ENOENT)) {
      co_return false;
    }
    co_return inode.error();
  }
  const auto is_it = [&](const pb::Link& link) {
    return link.parent() == directory && link.name() == name;
  };
  pb::ConflictOrigin* origin = inode->record.mutable_conflict();
  origin->set_ino(winner);
  origin->set_dot_epoch(loser->stamp.dot.epoch);
  origin->set_dot_counter(loser->stamp.dot.counter);
  origin->set_time(loser->stamp.time);
  pb::Link link;
  link.set_parent(directory);
  link.set_name(new_name);
  link.set_link_id(loser->dentry.link_id());
  if (inode->record.has_sole_link()) {
    // A directory has this name only, though its record may not have heard of the move to here yet.
    if (is_it(inode->record.sole_link()) || ref.ino == ref.home) {
      link.set_link_id(inode->record.sole_link().link_id());
      *inode->record.mutable_sole_link() = link;
      changes->Update(*inode);
    }
  } else {
    auto links = co_await ScanAll(ref.home, keys::LinkPrefix(ref.ino));
    if (!links.ok()) {
      co_return links.error();
    }
    for (const client::Item& item : *links) {
      auto old = DecodeLink(item.value());
      if (old.ok() && is_it(*old)) {
        link.set_link_id(old->link_id());
        changes->Put(ref.home, item.ck, EncodeLink(link));
        changes->Update(*inode);  // so that nobody else is at its links
      }
    }
  }
  pb::Dentry dentry = loser->dentry;
  dentry.set_link_id(link.link_id());
  Bytes ck = EntryKey(new_name);
  auto there = co_await Get(directory, ck);
  if (!there.ok()) {
    co_return there.error();
  }
  changes->AssertVersion(directory, ck,
                         there->has_value() ? (*there)->version : client::VersionId{});
  changes->Put(directory, std::move(ck), EncodeDentry(dentry));
  co_return true;
}

Task<FsResult<bool>> ConflictResolver::IsElsewhere(const DentryVersion* version,
                                                   const Place* here) {
  const InodeRef ref{.ino = version->dentry.ino(), .home = version->dentry.home()};
  if (ref.ino != ref.home) {
    co_return false;  // files may have several names
  }
  auto self = co_await LoadInode(client_, ref);
  if (!self.ok()) {
    if (self.error() == Errno(ENOENT)) {
      co_return false;
    }
    co_return self.error();
  }
  std::vector<Place> own(1);
  own.front().link = self->record.sole_link();
  if (own.front() == *here) {
    co_return false;
  }
  auto found = co_await FindPlaces(ref.ino, std::move(own));
  if (!found.ok()) {
    co_return found.error();
  }
  co_return found->front().is_here;
}

Task<FsResult<bool>> ConflictResolver::TryEntry(Ino directory, Bytes ck,
                                                std::vector<InodeRef>* involved) {
  involved->clear();
  auto item = co_await Get(directory, ck);
  if (!item.ok()) {
    co_return item.error();
  }
  const auto parts = keys::ParseDentry(ck);
  if (!item->has_value() || !parts) {
    co_return true;
  }
  auto versions = DentryVersions(**item);
  if (!versions.ok()) {
    co_return ToErrno(versions.error());
  }
  MergedDentry merged = MergeDentry(std::move(*versions));
  involved->push_back({.ino = merged.winner.dentry.ino(), .home = merged.winner.dentry.home()});
  for (const DentryVersion& loser : merged.losers) {
    involved->push_back({.ino = loser.dentry.ino(), .home = loser.dentry.home()});
  }
  if ((*item)->siblings.size() < 2) {
    co_return true;
  }
  // Records first: one in conflict is not to be written, and this name is one of its own.
  for (const InodeRef& ref : *involved) {
    auto inode = co_await LoadInode(client_, ref);
    if (inode.ok() && inode->in_conflict) {
      const Errno done = co_await ResolveInode(ref);
      if (!done.ok()) {
        co_return done;
      }
    }
  }

  // A directory that was moved here on one side and elsewhere on the other has one of the names
  // only. Here it would be united with another one, and the other name lead to what is left.
  ChangeSet changes;
  Place here;
  here.link.set_parent(directory);
  here.link.set_name(Bytes(parts->name));
  std::vector<DentryVersion> stay;
  merged.losers.push_back(merged.winner);
  for (const DentryVersion& version : merged.losers) {
    const auto is_gone = co_await IsRemovedDirectory(version.dentry.ino(), version.dentry.home());
    if (!is_gone.ok()) {
      co_return is_gone.error();
    }
    if (*is_gone) {
      continue;
    }
    auto is_elsewhere = co_await IsElsewhere(&version, &here);
    if (!is_elsewhere.ok()) {
      co_return is_elsewhere.error();
    }
    if (!*is_elsewhere) {
      stay.push_back(version);
      continue;
    }
    // The record that says so may be older than the move to here, and its successor yet to come.
    const Ino ino = version.dentry.ino();
    const auto is_whole = co_await client_->IsWhole(keys::DirectoryPk(ino));
    if (!is_whole.ok() || !*is_whole) {
      co_return false;
    }
    is_elsewhere = co_await IsElsewhere(&version, &here);
    if (!is_elsewhere.ok() || !*is_elsewhere) {
      co_return is_elsewhere.ok() ? kRetry : is_elsewhere.error();
    }
    pb::ConflictNote moved;
    moved.set_kind(pb::ConflictNote::MOVED_TWICE);
    moved.set_ino(ino);
    moved.set_home(ino);
    Describe(version.stamp, {}, ino, here.link, &moved);
    AddNote(std::move(moved), &changes);
  }
  if (stay.empty()) {
    changes.AssertVersion(directory, ck, (*item)->version);
    changes.Erase(directory, ck);
    changes.TouchDirectory(directory, WallTime(env_.clock), client_->Now());
    const Errno done = co_await changes.Commit(client_);
    if (!done.ok()) {
      co_return done;
    }
    co_return true;
  }
  merged = MergeDentry(std::move(stay));
  std::iter_swap(involved->begin(),  // who has the name now
                 std::find_if(involved->begin(), involved->end(), [&](const InodeRef& ref) {
                   return ref.ino == merged.winner.dentry.ino();
                 }));
  changes.AssertVersion(directory, ck, (*item)->version);
  changes.Put(directory, ck, EncodeDentry(merged.winner.dentry));
  changes.TouchDirectory(directory, WallTime(env_.clock), client_->Now());
  const Ino winner = merged.winner.dentry.ino();
  const bool is_directory = winner == merged.winner.dentry.home();
  const InodeRef winner_ref{.ino = winner, .home = merged.winner.dentry.home()};
  std::vector<NamedVersion> rivals;
  rivals.push_back({.ref = winner_ref, .stamp = merged.winner.stamp, .place = here.link});
  bool unites = false;
  for (const DentryVersion& loser : merged.losers) {
    const InodeRef ref{.ino = loser.dentry.ino(), .home = loser.dentry.home()};
    pb::Link place = here.link;
    place.set_link_id(loser.dentry.link_id());
    const auto is_dropped = co_await DropIfDuplicate(ref, place, winner_ref, &changes);
    if (!is_dropped.ok()) {
      co_return is_dropped;
    }
    if (*is_dropped) {
      continue;
    }
    auto name = co_await FreeName(directory, Bytes(parts->name), loser.stamp, ref.ino);
    if (!name.ok()) {
      co_return name.error();
    }
    place.set_name(*name);
    rivals.push_back({.ref = ref, .stamp = loser.stamp, .place = std::move(place)});
    auto moved = co_await MoveLoser(directory, parts->name, &loser, *name, winner, &changes);
    if (!moved.ok() || !*moved) {
      co_return moved;  // its record has yet to come; both names stay as they are
    }
    if (is_directory && ref.ino == ref.home) {
      unites = true;
      PutUniteWork(ref.ino, winner, 0, &changes);
    }
  }
  if (unites) {
    pb::ConflictNote note;
    note.set_kind(pb::ConflictNote::DIRECTORIES);
    note.set_ino(winner);
    note.set_home(winner);
    for (const NamedVersion& rival : rivals) {
      Describe(rival.stamp, {}, rival.ref.ino, rival.place, &note);
    }
    AddNote(std::move(note), &changes);
  } else if (rivals.size() > 1) {
    const Errno noted = co_await NoteRivals(std::move(rivals), &changes);
    if (!noted.ok()) {
      co_return noted;
    }
  }
  const Errno done = co_await changes.Commit(client_);
  if (!done.ok()) {
    co_return done;
  }
  co_return true;
}

// ---- items ------------------------------------------------------------------

namespace {

std::optional<Ino> OwnerOf(ByteView ck) {
  uint64_t owner = 0;
  ck.remove_prefix(1);
  if (!GetBigEndian64(&ck, &owner)) {
    return std::nullopt;
  }
  return owner;
}

}  // namespace

// Only that it changes counts.
Task<Errno> ConflictResolver::TryMoves(Ino home) {
  const auto item = co_await client_->Get({keys::DirectoryPk(home), keys::Moves()});
  if (!item.ok()) {
    co_return ToErrno(item.error());
  }
  if (!item->has_value() || (*item)->siblings.size() < 2) {
    co_return 0;
  }
  ChangeSet changes;
  changes.AssertVersion(home, keys::Moves(), (*item)->version);
  changes.Put(home, keys::Moves(), {});
  co_return co_await changes.Commit(client_);
}

// What one call of ResolveItems goes through.
struct ConflictResolver::Pass {
  std::vector<Bytes> entries;
  std::set<Ino> files;                                         // at home here
  std::map<Ino, std::pair<Ino, std::vector<pb::Link>>> named;  // ino -> home, and names it has
};

Task<FsResult<bool>> ConflictResolver::ResolveItems(Ino home, std::vector<Bytes> cks, Hints hints) {
  Pass pass;
  for (const pb::SettleWork::Hint& hint : hints) {
    auto& named = pass.named[hint.ino()];
    named.first = hint.home();
    named.second.push_back(hint.place());
  }
  for (Bytes& ck : cks) {
    if (ck.empty()) {
      continue;
    }
    switch (static_cast<keys::Tag>(ck.front())) {
      case keys::Tag::kDentry:
        pass.entries.push_back(std::move(ck));
        break;
      case keys::Tag::kMoves: {
        const Errno done = co_await RetryOnConflict([&] { return TryMoves(home); });
        if (!done.ok()) {
          co_return done;
        }
        break;
      }
      case keys::Tag::kInode:
      case keys::Tag::kInline:
      case keys::Tag::kLink:
      case keys::Tag::kXattr:
      case keys::Tag::kBlock:
        if (const auto owner = OwnerOf(ck); owner && *owner != home) {
          pass.files.insert(*owner);
        }
        break;
      default:
        break;
    }
  }
  bool is_done = true;
  // The directory itself first: what is in it needs it.
  std::vector<Ino> inodes(1, home);
  inodes.insert(inodes.end(), pass.files.begin(), pass.files.end());
  for (const Ino ino : inodes) {
    const InodeRef ref{.ino = ino, .home = home};
    const auto done = co_await Resolve(ref, {});
    if (!done.ok()) {
      co_return done;
    }
    is_done = is_done && *done;
  }
  for (const Bytes& ck : pass.entries) {
    std::vector<InodeRef> involved;
    auto done = co_await RetryOnConflict([&] { return TryEntry(home, ck, &involved); });
    if (!done.ok()) {
      co_return done.error();
    }
    is_done = is_done && *done;
    // The name as it is now is one that the winner's record must know.
    for (size_t i = 0; i < involved.size(); ++i) {
      auto& named = pass.named[involved[i].ino];
      named.first = involved[i].home;
      if (i == 0 && *done) {
        named.second.emplace_back();
        named.second.back().set_parent(home);
        named.second.back().set_name(Bytes(keys::ParseDentry(ck)->name));
      }
    }
  }
  for (auto& [ino, named] : pass.named) {
    const InodeRef ref{.ino = ino, .home = named.first};
    const auto done = co_await Resolve(ref, named.second);
    if (!done.ok()) {
      co_return done;
    }
    is_done = is_done && *done;
  }
  const Errno counted = co_await CountSubdirectories(home);
  if (!counted.ok()) {
    co_return counted;
  }
  co_return is_done;
}

}  // namespace kvfs::fs
