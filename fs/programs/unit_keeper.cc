#include "fs/programs/unit_keeper.h"

#include <algorithm>
#include <cassert>

#include "fs/model/conflict.h"
#include "fs/model/item_pages.h"
#include "fs/model/keys.h"
#include "fs/model/own_names.h"
#include "fs/model/posix.h"
#include "fs/subtrees/tree_cloner.h"
#include "kvcore/base/coding.h"

namespace kvfs::fs {
namespace {

constexpr uint32_t kPageItems = 256;

InodeRef RefOfDirectory(Ino ino) { return {.ino = ino, .home = ino}; }
bool IsFormer(const pb::Inode& record) {
  return record.sole_link().name().starts_with(kFormerPrefix);
}

Bytes AsideName(const units::Takeover& takeover) {
  return Bytes(kFormerPrefix) + std::to_string(takeover.number);
}

// A strong directory has no conflicts, and a copy would lose a quota or a subtree's keys.
bool CanBeUnit(const pb::Inode& record) {
  return record.ino() != kRootIno && !record.is_frozen() && !IsStrong(record) &&
         record.project() != record.ino() && record.realm() != record.ino();
}

void AddSide(Ino ino, const EntryName& place, const std::string& machine, pb::ConflictNote* note) {
  pb::ConflictNote::Version* const version = note->add_versions();
  version->set_time(note->noted_at());
  version->set_ino(ino);
  version->set_home(ino);
  version->mutable_place()->set_parent(place.parent);
  version->mutable_place()->set_name(place.name);
  version->set_writer(machine);
}

}  // namespace

bool UnitKeeper::is_on() const { return parts_.policy.guards_file_groups; }

// ---- Reading and writing ----

Task<FsResult<std::optional<NodeInfo>>> UnitKeeper::Find(InodeRef directory, ByteView name) {
  const FsResult<NodeInfo> found = co_await parts_.names->Lookup(directory, Bytes(name));
  if (!found.ok() && found.error() != Errno(ENOENT)) {
    co_return found.error();
  }
  co_return found.ok() ? std::optional(*found) : std::nullopt;
}

Task<FsResult<bool>> UnitKeeper::HasMarkers(InodeRef directory, const units::Kind* kind,
                                            Bytes coming) {
  for (const ByteView marker : kind->markers) {
    if (!marker.empty() && marker != coming) {
      KVFS_CO_ASSIGN_OR_RETURN(const auto found, co_await Find(directory, marker));
      if (!found.has_value()) {
        co_return false;
      }
    }
  }
  co_return true;
}

Task<FsResult<std::vector<DirEntry>>> UnitKeeper::InnerUnits(InodeRef directory) {
  std::vector<DirEntry> inner;
  for (DirPage page{.more = true}; page.more;) {
    KVFS_CO_ASSIGN_OR_RETURN(
        page, co_await parts_.names->ReadDirectory(directory, page.next_cookie, kPageItems, false));
    for (const DirEntry& entry : page.entries) {
      if (entry.ref.ino == entry.ref.home) {
        KVFS_CO_ASSIGN_OR_RETURN(const auto below, co_await LoadInode(parts_.client, entry.ref));
        if (below.record.has_unit()) {
          inner.push_back(entry);
        }
      }
    }
  }
  co_return inner;
}

Task<Errno> UnitKeeper::MoveInnerUnits(InodeRef from, InodeRef to) {
  KVFS_CO_ASSIGN_OR_RETURN(const std::vector<DirEntry> inner, co_await InnerUnits(from));
  for (const DirEntry& entry : inner) {
    const auto moved =
        co_await parts_.names->Rename(from, entry.name, to, entry.name, RenameMode::kNoReplace);
    if (!moved.ok() && moved.error() != Errno(EEXIST)) {
      co_return moved.error();
    }
    const std::lock_guard lock(opened_mutex_);
    if (const auto opened = opened_.find({from.ino, entry.name}); opened != opened_.end()) {
      opened_[{to.ino, entry.name}] = opened->second;
    }
  }
  co_return Errno();
}

Task<FsResult<uint64_t>> UnitKeeper::DigestOf(InodeRef top) {
  KVFS_CO_ASSIGN_OR_RETURN(const std::vector<DirEntry> inner, co_await InnerUnits(top));
  uint64_t digest = 0;
  for (std::vector<InodeRef> left(1, top); !left.empty();) {
    const InodeRef directory = left.back();
    left.pop_back();
    for (DirPage page{.more = true}; page.more;) {
      KVFS_CO_ASSIGN_OR_RETURN(page, co_await parts_.names->ReadDirectory(
                                         directory, page.next_cookie, kPageItems, false));
      for (const DirEntry& entry : page.entries) {
        if (std::ranges::contains(inner, entry.ref, &DirEntry::ref)) {
          continue;
        }
        Bytes facts = entry.name;
        if (entry.ref.ino == entry.ref.home) {
          left.push_back(entry.ref);
        } else {
          KVFS_CO_ASSIGN_OR_RETURN(const auto file, co_await LoadInode(parts_.client, entry.ref));
          PutVarint64(&facts, file.record.ctime().set_at());
          PutVarint64(&facts, file.record.size() + parts_.files->DirtyBytes(entry.ref.ino));
        }
        digest += SipHash24({directory.ino, entry.ref.ino}, facts);
      }
    }
  }
  co_return digest;
}

Task<Errno> UnitKeeper::SetUnit(InodeRef directory, pb::Unit unit) {
  const auto attempt = [&]() -> Task<Errno> {
    KVFS_CO_ASSIGN_OR_RETURN(LoadedInode self, co_await LoadInode(parts_.client, directory));
    ChangeSet changes;
    // Only durable records are announced, and the former owner decides on what is announced.
    if (unit.has_worked() && !self.record.unit().has_worked()) {
      changes.MakeDurable();
    }
    unit.set_worked_at(std::max(unit.worked_at(), self.record.unit().worked_at()));
    *self.record.mutable_unit() = unit;
    changes.Update(self);
    co_return co_await changes.Commit(parts_.client);
  };
  co_return co_await RetryOnConflict(attempt);
}

Task<Errno> UnitKeeper::WriteItems(std::vector<client::Write> writes) {
  client::Commit commit;
  commit.may_use_reserve = true;
  commit.txns.emplace_back().pk = units::FormerPk();
  commit.txns.back().writes = std::move(writes);
  const client::CommitResult result = co_await parts_.client->Submit(std::move(commit));
  co_return ToErrno(result.status);
}

// ---- Programs on this machine ----

Task<Errno> UnitKeeper::BeforeWriting(InodeRef directory, Bytes name) {
  const units::Kind* const kind = units::KindOfName(name);
  assert(kind != nullptr && "callers ask Concerns() first");
  KVFS_CO_ASSIGN_OR_RETURN(const bool is_unit, co_await HasMarkers(directory, kind, name));
  if (!is_unit) {
    co_return Errno();
  }
  const auto guard = co_await mutex_.Lock();
  KVFS_CO_ASSIGN_OR_RETURN(const LoadedInode found, co_await LoadInode(parts_.client, directory));
  const pb::Inode& record = found.record;
  if (!CanBeUnit(record)) {
    co_return Errno();
  }
  if (IsFormer(record)) {
    const bool is_in_use = co_await IsInUse(directory);
    co_return Errno(is_in_use ? 0 : ESTALE);
  }
  if (record.has_unit() && record.unit().owner() != self()) {
    co_return co_await TakeOverUnlessLocked(directory, kind, record.unit().owner());
  }
  if (!record.has_unit()) {
    pb::Unit unit;
    unit.set_id(directory.ino);
    unit.set_owner(self());
    const Errno claimed = co_await SetUnit(directory, unit);
    KVFS_CO_RETURN_IF_ERROR(claimed);
  }
  const std::lock_guard lock(opened_mutex_);
  opened_[{record.sole_link().parent(), record.sole_link().name()}] = {directory, kind};
  has_opened_ = true;
  co_return Errno();
}

Task<Errno> UnitKeeper::TakeOverUnlessLocked(InodeRef directory, const units::Kind* kind,
                                             uint64_t owner) {
  KVFS_CO_ASSIGN_OR_RETURN(const auto lock, co_await Find(directory, kind->lock));
  // Taking an absent owner's lock would bring nothing, and cost its program the lock at the merge.
  const client::LocalReplica* const replica = parts_.client->local_replica();
  const bool is_absent = replica->offline_micros() > 0 || replica->IsAbsent(owner);
  const bool keeps_program_out = !kind->removes_stale_lock && !(is_absent && kind->keeps_lock_file);
  if (lock.has_value() && keeps_program_out) {
    const Errno caught_up = kind->keeps_lock_file ? co_await parts_.catch_up(lock->ref) : EAGAIN;
    if (!caught_up.ok()) {
      co_return caught_up == Errno(EAGAIN) ? Errno() : caught_up;
    }
  }
  const FsResult<InodeRef> copy = co_await TakeOver(directory);
  co_return copy.ok() ? Errno(ESTALE) : copy.error();
}

Task<Errno> UnitKeeper::BeforeRewinding(InodeRef directory) {
  if (!is_on()) {
    co_return Errno();
  }
  const auto guard = co_await mutex_.Lock();
  KVFS_CO_ASSIGN_OR_RETURN(const LoadedInode found, co_await LoadInode(parts_.client, directory));
  if (!found.record.has_unit() || !CanBeUnit(found.record)) {
    co_return Errno();
  }
  if (found.record.unit().owner() != self()) {
    KVFS_CO_ASSIGN_OR_RETURN(directory, co_await TakeOver(directory));
  }
  co_return co_await MarkWorked(directory, parts_.client->Now());
}

Task<FsResult<InodeRef>> UnitKeeper::TakeOver(InodeRef directory) {
  KVFS_CO_ASSIGN_OR_RETURN(const LoadedInode old, co_await LoadInode(parts_.client, directory));
  if (IsFormer(old.record)) {
    co_return Errno(ESTALE);
  }
  pb::FormerUnit former;
  former.set_name(old.record.sole_link().name());
  KVFS_CO_ASSIGN_OR_RETURN(const client::HybridTime worked_at, co_await LatestWork(&old));
  former.set_worked_at(worked_at);
  former.set_machine(parts_.machine);
  // First, so that a change during the copy makes a conflict too.
  KVFS_CO_ASSIGN_OR_RETURN(const uint64_t digest, co_await DigestOf(directory));
  former.set_digest(digest);

  const units::Takeover takeover{.node = self(),
                                 .owner = old.record.unit().owner(),
                                 .directory = directory.ino,
                                 .parent = old.record.sole_link().parent(),
                                 .number = parts_.env.random->Next()};
  std::vector<client::Write> writes(
      1, {client::Write::Kind::kPut, units::TakeoverKey(takeover), former.SerializeAsString()});
  const Errno begun = co_await WriteItems(std::move(writes));
  KVFS_CO_RETURN_IF_ERROR(begun);
  const FsResult<InodeRef> copy = co_await PutCopyInPlace(&old, AsideName(takeover), worked_at);
  const Errno ended = co_await EndTakeover(takeover, former.SerializeAsString());
  if (copy.ok() && !ended.ok()) {
    co_return ended;
  }
  co_return copy;
}

Task<Errno> UnitKeeper::EndTakeover(units::Takeover takeover, Bytes former) {
  const InodeRef parent = RefOfDirectory(takeover.parent);
  const Bytes name = AsideName(takeover);
  KVFS_CO_ASSIGN_OR_RETURN(const auto aside, co_await Find(parent, name));
  std::vector<client::Write> writes(
      1, {client::Write::Kind::kErase, units::TakeoverKey(takeover), {}});
  if (aside.has_value() && aside->ref.ino == takeover.directory) {
    writes.push_back({client::Write::Kind::kPut,
                      units::FormerKey(takeover.owner, takeover.directory), std::move(former)});
  } else if (aside.has_value()) {
    // If the unit has been deleted meanwhile, so are those that were in it.
    Errno done = co_await MoveInnerUnits(aside->ref, RefOfDirectory(takeover.directory));
    if (done.ok() || done == Errno(ENOENT)) {
      done = co_await RemoveTree(parts_.names, parent, name);
    }
    KVFS_CO_RETURN_IF_ERROR(done);
  }
  co_return co_await WriteItems(std::move(writes));
}

Task<Errno> UnitKeeper::EndTakeovers() {
  const auto guard = co_await mutex_.Lock();  // so none of them is under way
  const Bytes prefix = units::TakeoverPrefix(self());
  ItemPages pages(parts_.client, units::FormerPk(), prefix, keys::PrefixEnd(prefix), kPageItems);
  while (pages.HasMore()) {
    KVFS_CO_ASSIGN_OR_RETURN(const std::vector<client::Item> items, co_await pages.Next());
    for (const client::Item& item : items) {
      const std::optional<units::Takeover> takeover = units::ParseTakeover(item.ck);
      if (!takeover.has_value()) {
        co_return Errno(EIO);
      }
      const Errno ended = co_await EndTakeover(*takeover, Bytes(item.value()));
      KVFS_CO_RETURN_IF_ERROR(ended);
    }
  }
  co_return Errno();
}

Task<FsResult<InodeRef>> UnitKeeper::PutCopyInPlace(const LoadedInode* old, Bytes aside,
                                                    client::HybridTime worked_at) {
  const pb::Link& place = old->record.sole_link();
  const InodeRef parent = RefOfDirectory(place.parent());
  KVFS_CO_ASSIGN_OR_RETURN(const std::vector<DirEntry> inner, co_await InnerUnits(old->ref));
  CloneOptions options{
      .policy = PolicyOf(true, parts_.client), .left_out = {}, .is_name_temporary = true};
  for (const DirEntry& entry : inner) {
    options.left_out.push_back(entry.ref.ino);
  }
  CloneProgress progress;
  TreeCloner cloner(options, parts_.client, parts_.env, parts_.files->contents(), &progress);
  Errno done = co_await cloner.Clone(old->ref, parent, aside);
  KVFS_CO_RETURN_IF_ERROR(done);
  KVFS_CO_ASSIGN_OR_RETURN(const NodeInfo copy, co_await parts_.names->Lookup(parent, aside));
  pb::Unit unit;
  unit.set_id(copy.ref.ino);
  unit.set_owner(self());
  unit.set_worked_at(worked_at);
  done = co_await SetUnit(copy.ref, unit);
  KVFS_CO_RETURN_IF_ERROR(done);
  done = co_await MoveInnerUnits(old->ref, copy.ref);
  KVFS_CO_RETURN_IF_ERROR(done);
  const ExpectedEntries expected{.from = copy.ref.ino, .to = old->ref.ino};
  const auto exchanged = co_await parts_.names->Rename(parent, aside, parent, place.name(),
                                                       RenameMode::kExchange, expected);
  if (!exchanged.ok()) {
    co_return exchanged.error();
  }
  co_return copy.ref;
}

Task<Errno> UnitKeeper::NoteWork(Ino directory, client::HybridTime time) {
  if (!has_opened_) {
    co_return Errno();
  }
  co_return co_await MarkWorked(RefOfDirectory(directory), time);
}

Task<Errno> UnitKeeper::MarkWorked(InodeRef directory, client::HybridTime time) {
  const auto found = co_await LoadInode(parts_.client, directory);
  if (!found.ok()) {
    co_return found.error() == Errno(ENOENT) ? Errno() : found.error();
  }
  pb::Unit unit = found->record.unit();
  if (unit.owner() != self() || (unit.has_worked() && unit.worked_at() >= time)) {
    co_return Errno();
  }
  unit.set_has_worked(true);
  unit.set_worked_at(time);
  co_return co_await SetUnit(found->ref, unit);
}

Task<FsResult<client::HybridTime>> UnitKeeper::LatestWork(const LoadedInode* unit) {
  client::HybridTime latest = unit->record.unit().worked_at();
  // Until its owner has worked, the files are those that were cloned.
  for (DirPage page{.more = unit->record.unit().has_worked()}; page.more;) {
    KVFS_CO_ASSIGN_OR_RETURN(
        page, co_await parts_.names->ReadDirectory(unit->ref, page.next_cookie, kPageItems, false));
    for (const DirEntry& entry : page.entries) {
      if (entry.ref.ino == entry.ref.home || !units::IsWorkName(entry.name)) {
        continue;
      }
      const FsResult<LoadedInode> file = co_await LoadInode(parts_.client, entry.ref);
      if (!file.ok() && file.error() != Errno(ENOENT)) {
        co_return file.error();
      }
      if (file.ok() && file->record.size() > 0) {
        latest = std::max(latest, file->record.mtime().set_at());
      }
    }
  }
  co_return latest;
}

Ino UnitKeeper::OpenedAt(const EntryName& entry) const {
  if (!has_opened_) {
    return 0;
  }
  const std::lock_guard lock(opened_mutex_);
  const auto found = opened_.find(entry);
  return found != opened_.end() ? found->second.directory.ino : 0;
}

void UnitKeeper::Forget(const EntryName& entry) {
  if (has_opened_) {
    const std::lock_guard lock(opened_mutex_);
    opened_.erase(entry);
  }
}

void UnitKeeper::NoteRemoved(const EntryName& entry) {
  if (has_opened_) {
    const std::lock_guard lock(opened_mutex_);
    std::erase_if(opened_, [&entry](const auto& one) {
      return one.first == entry ||
             (one.second.directory.ino == entry.parent && one.second.kind->lock == entry.name);
    });
  }
}

bool UnitKeeper::MayBeInUse(Ino directory) const {
  const units::Kind* const kind = KindOpenedIn(directory);
  // The kernel keeps the name of an open file.
  return kind != nullptr && (!kind->keeps_lock_file ||
                             parts_.is_open(parts_.cached_at({directory, Bytes(kind->lock)})));
}

const units::Kind* UnitKeeper::KindOpenedIn(Ino directory) const {
  const std::lock_guard lock(opened_mutex_);
  for (const auto& [entry, opened] : opened_) {
    if (opened.directory.ino == directory) {
      return opened.kind;
    }
  }
  return nullptr;
}

Task<bool> UnitKeeper::IsInUse(InodeRef directory) {
  const units::Kind* const kind = KindOpenedIn(directory.ino);
  if (kind == nullptr) {
    co_return false;
  }
  const FsResult<NodeInfo> lock = co_await parts_.names->Lookup(directory, Bytes(kind->lock));
  co_return lock.ok() && (!kind->keeps_lock_file || parts_.is_open(lock->ref.ino));
}

Task<std::optional<NodeInfo>> UnitKeeper::InUseAt(EntryName entry) {
  const InodeRef directory = RefOfDirectory(OpenedAt(entry));
  const bool is_in_use = co_await IsInUse(directory);
  if (is_in_use) {
    const FsResult<Attr> attr = co_await parts_.names->GetAttr(directory, Freshness::kRecent);
    if (attr.ok()) {
      co_return NodeInfo{.ref = directory, .attr = *attr};
    }
  }
  Forget(entry);
  co_return std::nullopt;
}

// ---- Former units ----

Task<Errno> UnitKeeper::Settle() {
  if (!is_on()) {
    co_return Errno();
  }
  const Bytes prefix = units::FormerPrefix(self());
  ItemPages pages(parts_.client, units::FormerPk(), prefix, keys::PrefixEnd(prefix), kPageItems);
  Errno first = co_await EndTakeovers();
  while (pages.HasMore()) {
    KVFS_CO_ASSIGN_OR_RETURN(const std::vector<client::Item> items, co_await pages.Next());
    // The commits that follow the item say whether the copy has seen work.
    if (!items.empty()) {
      const bool has_all = co_await parts_.client->local_replica()->AwaitIncoming(kIncomingMicros);
      if (!has_all) {
        co_return first;  // while they arrive, the job runs again
      }
    }
    for (const client::Item& item : items) {
      pb::FormerUnit former;  // of several, any will do: at worst there is a needless conflict
      const Ino directory = units::DirectoryOfFormer(item.ck);
      Errno done = directory != 0 && former.ParseFromString(item.value()) ? 0 : EIO;
      if (done.ok()) {
        done = co_await SettleFormer(RefOfDirectory(directory), &former);
      }
      if (done.ok()) {
        std::vector<client::Write> writes(1, {client::Write::Kind::kErase, item.ck, {}});
        done = co_await WriteItems(std::move(writes));
      }
      first = first.ok() ? done : first;
    }
  }
  co_return first;
}

Task<Errno> UnitKeeper::SettleFormer(InodeRef directory, const pb::FormerUnit* former) {
  const auto guard = co_await mutex_.Lock();
  const FsResult<LoadedInode> own = co_await LoadInode(parts_.client, directory);
  if (!own.ok() || !IsFormer(own->record)) {  // a person has deleted or renamed it
    co_return own.ok() || own.error() == Errno(ENOENT) ? Errno() : own.error();
  }
  const bool is_in_use = co_await IsInUse(directory);
  KVFS_CO_ASSIGN_OR_RETURN(const uint64_t digest, co_await DigestOf(directory));
  KVFS_CO_ASSIGN_OR_RETURN(const std::vector<DirEntry> inner, co_await InnerUnits(directory));
  // It has no files if the move of a second machine has brought it back.
  if (is_in_use || (digest != former->digest() && digest != 0) || !inner.empty()) {
    co_return co_await ShowBeside(&*own, former);
  }
  const InodeRef parent = RefOfDirectory(own->record.sole_link().parent());
  co_return co_await RemoveTree(parts_.names, parent, own->record.sole_link().name());
}

Task<Errno> UnitKeeper::ShowBeside(const LoadedInode* own, const pb::FormerUnit* former) {
  assert(IsFormer(own->record) && "the clone has the real name");
  const pb::Link& aside = own->record.sole_link();
  const InodeRef parent = RefOfDirectory(aside.parent());
  const VersionStamp stamp{.time = parts_.client->Now(), .dot = {self(), own->ref.ino}};
  const EntryName named{parent.ino, former->name()};
  KVFS_CO_ASSIGN_OR_RETURN(const auto other, co_await Find(parent, named.name));
  bool wins = false;
  if (other.has_value()) {
    KVFS_CO_ASSIGN_OR_RETURN(const LoadedInode copy, co_await LoadInode(parts_.client, other->ref));
    if (copy.record.has_unit()) {
      KVFS_CO_ASSIGN_OR_RETURN(const client::HybridTime own_work, co_await LatestWork(own));
      KVFS_CO_ASSIGN_OR_RETURN(const client::HybridTime other_work, co_await LatestWork(&copy));
      // A copy without work has the time of what was copied.
      wins = std::max(own_work, former->worked_at()) >= other_work;
    }
  }
  const std::string& loser = wins ? former->machine() : parts_.machine;
  const EntryName beside{
      parent.ino,
      ConflictName(named.name, stamp, static_cast<uint32_t>(own->ref.ino), kMaxNameBytes, loser)};
  auto renamed = co_await parts_.names->Rename(parent, aside.name(), parent, beside.name,
                                               RenameMode::kNoReplace);
  if (!renamed.ok()) {
    co_return renamed.error();
  }
  if (wins) {
    renamed = co_await parts_.names->Rename(parent, beside.name, parent, named.name,
                                            RenameMode::kExchange);
    if (!renamed.ok()) {
      co_return renamed.error();
    }
  }
  if (other.has_value() && S_ISDIR(other->attr.mode)) {
    const Errno moved =
        co_await MoveInnerUnits(wins ? other->ref : own->ref, wins ? own->ref : other->ref);
    KVFS_CO_RETURN_IF_ERROR(moved);
  }
  const Ino others = other.has_value() ? other->ref.ino : 0;
  pb::ConflictNote note;
  note.set_kind(pb::ConflictNote::NAME);
  note.set_noted_at(stamp.time);
  note.set_ino(wins || others == 0 ? own->ref.ino : others);
  note.set_home(note.ino());
  AddSide(wins ? own->ref.ino : others, named, wins ? parts_.machine : former->machine(), &note);
  AddSide(wins ? others : own->ref.ino, beside, loser, &note);
  ChangeSet changes;
  changes.AllowReserve();
  changes.PutNote(keys::ConflictNote(stamp.time, own->ref.ino), note.SerializeAsString());
  co_return co_await changes.Commit(parts_.client);
}

}  // namespace kvfs::fs
