#include "fs/history/restore/rewinder.h"

#include <algorithm>
#include "fs/history/restore/minor_changes.h"
#include "fs/model/groups.h"
#include "fs/model/own_names.h"
#include "fs/model/posix.h"
#include "fs/model/sqlite_format.h"
#include "fs/names/paths.h"
#include "fs/subtrees/trash.h"

namespace kvfs::fs::history {
namespace {

using Kind = RewindAction::Kind;

// Only its owner may delete such a directory, and nobody would delete a restored one.
bool IsFormerUnit(const Bytes& name) { return name.starts_with(kFormerPrefix); }

bool HasAllXattrs(const PastFile& directory) {
  size_t bytes = 0;
  for (const auto& [name, value] : directory.xattrs) {
    bytes += name.size() + 1;
  }
  return bytes >= directory.source.record.xattr_name_bytes();
}

std::set<Bytes> CompanionsOf(ByteView database) {
  std::set<Bytes> names;
  for (Bytes& name : groups::CompanionsOf(database)) {
    if (sqlite::ParseCompanion(name).has_value()) {  // LMDB makes its lock file anew
      names.insert(std::move(name));
    }
  }
  return names;
}

}  // namespace

void Rewinder::Report(Kind kind, const Bytes& path, const PastFile* version) {
  request_.report({kind, path, version});
}

void Rewinder::Report(Kind kind, const Target& target, const Slot& slot) {
  request_.report({.kind = kind,
                   .path = target.path + "/" + slot.name,
                   .version = kind == Kind::kRestored ? &*slot.past : nullptr,
                   .displaced = slot.present.has_value() ? &*slot.present : nullptr,
                   .directory = slot.present.has_value() ? target.inode->ref.ino : 0});
}

// One file's error must not keep the others from being restored. These errors would hit them too.
Errno Rewinder::Tolerate(Errno error, const Bytes& path) {
  if (error.ok() || error == Errno(EINTR) || error == Errno(ETIMEDOUT) || error == Errno(ENOSPC) ||
      error == Errno(ECANCELED)) {
    return error;
  }
  ++failures_;
  request_.report({Kind::kFailed, path, nullptr, error});
  return {};
}

Task<FsResult<bool>> Rewinder::WasRemoved(Ino directory, Bytes name) {
  if (source_.was_removed.has_value()) {
    co_return *source_.was_removed;
  }
  KVFS_CO_ASSIGN_OR_RETURN(const Entries entries,
                           co_await EntriesOfName(source_.client, directory, std::move(name)));
  co_return !entries.empty() && entries[0].entry.until() <= request_.at;
}

Task<Errno> Rewinder::Run() {
  std::vector<Bytes> path = SplitPath(request_.path);
  KVFS_CO_ASSIGN_OR_RETURN(std::vector<PastFile> chain, co_await past_.Resolve(path));
  Slot slot;
  if (chain.size() > path.size()) {
    slot.past = chain.back();
  } else {
    KVFS_CO_ASSIGN_OR_RETURN(const bool was_removed,
                             co_await WasRemoved(chain.back().origin.ino, path[chain.size() - 1]));
    const auto present = co_await FindPath(parts_->names, request_.path);
    if (request_.to.has_value() || !present.ok() || !was_removed) {
      co_return ENOENT;
    }
  }
  if (request_.only_makes_path) {
    const FsResult<Target> made = co_await OpenPath(path, &chain);
    co_return made.ok() ? Errno() : made.error();
  }
  const bool fills_target = slot.past.has_value() && slot.past->is_directory() &&
                            (request_.to.has_value() || path.empty());
  if (!fills_target) {
    slot.name = path.back();
    path.pop_back();
    chain.resize(std::min(chain.size(), path.size() + 1));
  }
  if (request_.to.has_value()) {
    path = SplitPath(*request_.to);
    if (!fills_target && request_.to_names_file && !path.empty()) {
      copied_as_.emplace(path.back(), slot.name);
      slot.name = path.back();
      path.pop_back();
    }
    chain.erase(chain.begin(), chain.end() - 1);
  }
  KVFS_CO_ASSIGN_OR_RETURN(const Target target, co_await OpenPath(path, &chain));
  Errno done;
  if (fills_target) {
    done = co_await RewindDirectory(&chain.back(), &target);
  } else {
    KVFS_CO_ASSIGN_OR_RETURN(const Slot found, co_await ReadSlot(nullptr, &target, slot.name));
    slot.present = found.present;
    std::set<Bytes> companions = co_await FindCompanions(&chain.back(), &target, slot.name);
    done = co_await RewindFamily(&chain.back(), &target, slot, &companions);
  }
  const Errno flushed = co_await restorer_.Flush();
  if (flushed == Errno(ENOENT) || flushed == Errno(EEXIST)) {
    co_return EBUSY;  // another program has changed the directory meanwhile
  }
  co_return flushed.ok()
      ? Tolerate(done, fills_target ? target.path : target.path + "/" + slot.name)
      : flushed;
}

// Without any, no content is read, which a thin machine may lack.
Task<std::set<Bytes>> Rewinder::FindCompanions(const PastFile* past, const Target* target,
                                               Bytes name) {
  std::set<Bytes> companions;
  for (const Bytes& companion : CompanionsOf(name)) {
    const FsResult<Slot> beside = co_await ReadSlot(past, target, companion);
    if (!beside.ok() || beside->past.has_value() || beside->present.has_value()) {
      companions.insert(companion);
    }
  }
  co_return companions;
}

Task<FsResult<Rewinder::Target>> Rewinder::OpenPath(std::vector<Bytes> path,
                                                    const std::vector<PastFile>* models) {
  Target target;
  KVFS_CO_ASSIGN_OR_RETURN(target.inode, co_await LoadInode(parts_->client, parts_->names->Root()));
  for (size_t i = 0; i < path.size(); ++i) {
    KVFS_CO_ASSIGN_OR_RETURN(Slot slot, co_await ReadSlot(nullptr, &target, path[i]));
    slot.past = (*models)[std::min(i + 1, models->size() - 1)];
    if (slot.present.has_value() ? !slot.is_directory() : !slot.past->is_directory()) {
      co_return Errno(ENOTDIR);
    }
    if (!slot.present.has_value() && !target.is_new) {
      changed_path_ = target.path + "/" + slot.name;
    }
    KVFS_CO_ASSIGN_OR_RETURN(target, co_await Enter(&target, &slot));
  }
  if (target.inode.has_value() && target.inode->record.is_frozen()) {
    co_return Errno(EROFS);
  }
  co_return target;
}

Task<FsResult<bool>> Rewinder::IsBelow(const LoadedInode* directory, Ino ancestor) {
  Ino parent = directory->record.sole_link().parent();
  for (size_t depth = 0; parent != ancestor && parent > kRootIno && depth < kMaxDepth; ++depth) {
    const InodeRef ref{.ino = parent, .home = parent};
    KVFS_CO_ASSIGN_OR_RETURN(const LoadedInode above, co_await LoadInode(parts_->client, ref));
    if (above.record.sole_link().parent() == kRootIno &&
        above.record.sole_link().name() == kTrashName) {
      co_return false;
    }
    parent = above.record.sole_link().parent();
  }
  co_return parent == ancestor;
}

Task<Errno> Rewinder::MoveHere(const Target* target, Slot* slot) {
  const auto moved = co_await LoadInode(parts_->client, slot->past->origin);
  if (!moved.ok()) {
    co_return Errno();
  }
  KVFS_CO_ASSIGN_OR_RETURN(const bool is_inside, co_await IsBelow(&*moved, top_));
  Errno done = is_inside ? 0 : EXDEV;
  const pb::Link& from = moved->record.sole_link();
  if (done.ok() && request_.is_dry_run) {
    pretended_[{from.parent(), from.name()}] = std::nullopt;
    if (target->inode.has_value()) {
      pretended_[{target->inode->ref.ino, slot->name}] = *moved;
    }
  } else if (done.ok()) {
    done = co_await restorer_.MoveDirectory(&*moved, target->inode->ref, slot->name);
  }
  if (done.ok()) {
    ++moves_;
    slot->present = *moved;
    Report(Kind::kRestored, target->path + "/" + slot->name, &*slot->past);
  }
  co_return Errno();
}

// It precedes all removals, which would take a moved directory apart. One that cannot move back,
// as when its name is taken, is copied like any other.
Task<Errno> Rewinder::MoveBack(const PastFile* past, const Target* target) {
  std::set<Bytes> names;
  const Selection* const selection = source_.selection;
  if (selection != nullptr) {
    names = selection->MovedNamesIn(target->path);
  } else {
    const Errno listed = co_await AddDirectoryNames(source_.client, past->origin.ino, &names);
    KVFS_CO_RETURN_IF_ERROR(listed);
  }
  std::erase_if(names, IsFormerUnit);
  ancestors_.push_back(past->origin.ino);
  for (const Bytes& name : names) {
    FsResult<Slot> slot = co_await ReadSlot(past, target, name);
    if (!slot.ok() || !slot->past.has_value() || !slot->past->is_directory() ||
        ancestors_.size() > kMaxDepth || slot->past->source.record.is_frozen()) {
      continue;  // the walk that follows reports it
    }
    const bool may_move = selection == nullptr || selection->WasMoved(target->path + "/" + name);
    if (!slot->present.has_value() && may_move) {
      KVFS_CO_RETURN_IF_ERROR(co_await MoveHere(target, &*slot));
    }
    const bool is_occupied = selection != nullptr && may_move && slot->is_directory() &&
                             slot->present->ref != slot->past->origin;
    if (slot->is_directory() && !is_occupied && !IsUntouched(*slot)) {
      const Target below{slot->present, target->path + "/" + name};
      const Errno done = co_await MoveBack(&*slot->past, &below);
      KVFS_CO_RETURN_IF_ERROR(done);
    }
  }
  ancestors_.pop_back();
  co_return Errno();
}

Task<FsResult<Rewinder::Target>> Rewinder::Enter(const Target* parent, const Slot* slot) {
  Target target{slot->present, parent->path + "/" + slot->name, !slot->present.has_value()};
  target.is_selected_whole = target.is_new && IsSelected(*parent, slot->name);
  if (target.is_new && !request_.is_dry_run) {
    KVFS_CO_ASSIGN_OR_RETURN(target.inode, co_await restorer_.MakeDirectory(
                                               &*slot->past, parent->inode->ref, slot->name));
    const Errno set = co_await RewindAttributes(&*slot->past, &target);
    KVFS_CO_RETURN_IF_ERROR(set);
  }
  if (target.is_new) {
    request_.report({.kind = Kind::kRestored,
                     .path = target.path,
                     .version = &*slot->past,
                     .is_new_directory = true});
  }
  co_return target;
}

Task<Errno> Rewinder::RewindAttributes(const PastFile* past, const Target* target) {
  if (!HasAllXattrs(*past)) {
    co_return Tolerate(kXattrsNotKept, target->path);
  }
  KVFS_CO_ASSIGN_OR_RETURN(const bool matches, co_await restorer_.Matches(past, &*target->inode));
  if (!matches && !request_.is_dry_run) {
    const Errno set = co_await restorer_.SetAttributes(past, &*target->inode, target->is_new);
    KVFS_CO_RETURN_IF_ERROR(set);
  }
  if (!target->is_new) {
    Report(matches ? Kind::kUnchanged : Kind::kRestored, target->path, past);
  }
  co_return Errno();
}

Task<Errno> Rewinder::RewindDirectory(const PastFile* past, const Target* target) {
  const Ino origin = past != nullptr ? past->origin.ino : 0;
  if (ancestors_.size() > kMaxDepth ||
      (past != nullptr && std::ranges::contains(ancestors_, origin))) {
    co_return ELOOP;
  }
  const bool only_brings_back = request_.only_brings_back && ancestors_.empty();
  const bool is_in_place = !target->is_new && !request_.to.has_value() && !only_brings_back;
  if (is_in_place && past != nullptr && ancestors_.empty() && !source_.at.has_value() &&
      request_.displacement == Displacement::kAny) {
    top_ = target->inode->ref.ino;
    // A move can free the name for another. Only an undo knows its moves, and can afford to repeat.
    for (size_t earlier = SIZE_MAX; earlier != moves_;) {
      earlier = moves_;
      KVFS_CO_RETURN_IF_ERROR(co_await MoveBack(past, target));
      if (source_.selection == nullptr) {
        break;
      }
    }
  }
  std::set<Bytes> names;
  // `only_brings_back` needs the present names for the companions that a database has got since.
  const bool adds_present = is_in_place || (only_brings_back && !target->is_new);
  KVFS_CO_ASSIGN_OR_RETURN(const TimeSpec mtime,
                           co_await ListNames(past, target, adds_present, &names));
  const Selection* const selection = target->is_selected_whole ? nullptr : source_.selection;
  Errno done;
  // First, so that no file shows under wider permissions.
  if (is_in_place && past != nullptr && selection == nullptr) {
    done = co_await RewindAttributes(past, target);
  }
  std::erase_if(names, IsFormerUnit);
  if (origin == kRootIno) {
    names.erase(Bytes(kSnapshotsName));
    names.erase(Bytes(kTrashName));
  }
  ancestors_.push_back(origin);
  while (!names.empty() && done.ok()) {
    const Bytes name = std::move(names.extract(names.begin()).value());
    FsResult<Slot> slot = co_await ReadSlot(past, target, name);
    if (slot.ok() && only_brings_back && (!slot->past.has_value() || slot->is_directory())) {
      continue;
    }
    if (slot.ok() && source_.selection != nullptr) {
      done = co_await UndoFamily(past, target, std::move(*slot), &names);
    } else if (slot.ok()) {
      done = co_await RewindFamily(past, target, std::move(*slot), &names);
    }
    done = Tolerate(slot.ok() ? done : slot.error(), target->path + "/" + name);
  }
  ancestors_.pop_back();
  const Errno flushed = co_await restorer_.Flush();
  if (!flushed.ok()) {
    co_return Errno(ECANCELED);  // Run() returns the cause
  }
  KVFS_CO_RETURN_IF_ERROR(done);
  if (past == nullptr || request_.is_dry_run || only_brings_back || selection != nullptr) {
    co_return Errno();
  }
  co_return co_await restorer_.SetMtime(target->inode->ref, mtime);
}

Task<FsResult<TimeSpec>> Rewinder::ListNames(const PastFile* past, const Target* target,
                                             bool adds_present, std::set<Bytes>* names) {
  TimeSpec mtime;
  if (source_.selection != nullptr && !target->is_selected_whole) {
    *names = source_.selection->NamesIn(target->path);
    std::set<Bytes> databases;  // a companion goes back only with its database
    for (const Bytes& name : *names) {
      if (const auto companion = sqlite::ParseCompanion(name)) {
        databases.insert(companion->database);
      }
    }
    names->merge(databases);
    co_return mtime;
  }
  if (source_.selection != nullptr) {  // another step may have made some while this one ran
    *names = source_.selection->NamesIn(target->path);
  }
  if (past != nullptr) {
    KVFS_CO_ASSIGN_OR_RETURN(mtime, co_await past_.AddNames(past, names));
  }
  if (adds_present) {
    const Errno listed = co_await AddPresentNames(parts_->client, target->inode->ref.ino, names);
    KVFS_CO_RETURN_IF_ERROR(listed);
  }
  co_return mtime;
}

Task<FsResult<Rewinder::Slot>> Rewinder::ReadSlot(const PastFile* past, const Target* target,
                                                  Bytes name) {
  if (request_.is_cancelled != nullptr && *request_.is_cancelled) {
    co_return Errno(EINTR);
  }
  Slot slot{.name = name};
  if (past != nullptr) {
    Bytes past_name = name;
    if (copied_as_.has_value()) {  // all names are then the copy's, or those of its companions
      past_name.replace(0, copied_as_->first.size(), copied_as_->second);
    }
    KVFS_CO_ASSIGN_OR_RETURN(slot.past, co_await past_.Find(past, std::move(past_name)));
  }
  if (const auto pretended = pretended_.find({target->is_new ? 0 : target->inode->ref.ino, name});
      pretended != pretended_.end()) {
    slot.present = pretended->second;
  } else if (!target->is_new) {
    KVFS_CO_ASSIGN_OR_RETURN(slot.present, co_await FindPresent(parts_->client, parts_->names,
                                                                target->inode->ref.ino, name));
  }
  if (source_.selection != nullptr && !target->is_selected_whole) {
    KVFS_CO_RETURN_IF_ERROR(co_await FollowDirectory(target, &slot));
  }
  co_return slot;
}

// SQLite would apply a WAL or journal of another time to the database, and damage it. So those
// return only with the exact database, and all get new inodes, which no running program has open.
Task<Errno> Rewinder::RewindFamily(const PastFile* past, const Target* target, Slot slot,
                                   std::set<Bytes>* names) {
  std::set<Bytes> beside = CompanionsOf(slot.name);
  std::erase_if(beside, [&](const Bytes& name) { return !names->contains(name); });
  Bytes head;
  if (!beside.empty() && slot.past.has_value() && S_ISREG(slot.past->source.record.mode())) {
    KVFS_CO_ASSIGN_OR_RETURN(head, co_await restorer_.Read(&*slot.past, 0, sqlite::kMagicBytes));
  }
  if (!sqlite::IsDatabase(head)) {
    if (!IsSelected(*target, slot.name) && !slot.is_directory() && !slot.was_directory()) {
      co_return Errno();  // its name only looks like that of a selected companion's database
    }
    co_return co_await RewindSlot(target, std::move(slot), false);
  }
  for (const Bytes& name : beside) {
    names->erase(name);
  }
  KVFS_CO_ASSIGN_OR_RETURN(bool is_unchanged, co_await IsUnchanged(&slot));
  std::vector<Slot> before;  // to be removed
  std::vector<Slot> after;   // to be restored
  for (const Bytes& name : beside) {
    const bool is_index = sqlite::ParseCompanion(name)->kind == sqlite::Companion::kWalIndex;
    // A WAL index is never restored: SQLite makes a new one from the WAL.
    const auto source = is_index ? nullptr : past;
    KVFS_CO_ASSIGN_OR_RETURN(Slot companion, co_await ReadSlot(source, target, name));
    if (companion.past.has_value() && !(companion.past->is_exact && slot.past->is_exact)) {
      companion.past.reset();
      slot.past->is_exact = false;
    }
    KVFS_CO_ASSIGN_OR_RETURN(const bool is_same, co_await IsUnchanged(&companion));
    is_unchanged &= is_same || is_index;
    before.push_back({name, std::nullopt, companion.present});
    after.push_back({name, companion.past, std::nullopt});
  }
  if (is_unchanged) {
    co_return co_await RewindSlot(target, std::move(slot), false);
  }
  // In this order, no companion ever lies beside a database of another time.
  std::vector<Slot> steps = std::move(before);
  steps.push_back(std::move(slot));
  steps.insert(steps.end(), after.begin(), after.end());
  for (const Slot& step : steps) {
    const Errno done = co_await RewindSlot(target, step, true);
    KVFS_CO_RETURN_IF_ERROR(done);
  }
  co_return Errno();
}

bool Rewinder::IsUntouched(const Slot& slot) const {
  return source_.changed.has_value() && slot.is_directory() &&
         slot.past->origin == slot.present->ref &&
         !source_.changed->contains(slot.present->ref.ino);
}

Task<FsResult<bool>> Rewinder::IsUnchanged(const Slot* slot) {
  if (!slot->past.has_value() || !slot->present.has_value()) {
    co_return slot->past.has_value() == slot->present.has_value();
  }
  co_return co_await restorer_.Matches(&*slot->past, &*slot->present);
}

Task<Errno> Rewinder::RewindSlot(const Target* target, Slot slot, bool is_forced) {
  const bool is_copy = request_.to.has_value();
  if (slot.present.has_value() &&
      (!slot.past.has_value() || slot.past->is_directory() != slot.is_directory())) {
    if (is_copy) {
      co_return slot.past.has_value() || is_forced ? kInTheWay : Errno();
    }
    if (request_.displacement != Displacement::kAny && !is_forced) {
      co_return slot.past.has_value() ? kInTheWay : Errno();
    }
    const Errno removed = co_await Remove(target, &slot);
    KVFS_CO_RETURN_IF_ERROR(removed);
    slot.present.reset();
  }
  if (!slot.past.has_value()) {
    co_return Errno();
  }
  const PastFile* const past = &*slot.past;
  if (IsUntouched(slot)) {
    Report(Kind::kUnchanged, target->path + "/" + slot.name);
    co_return Errno();
  }
  if (past->is_directory()) {
    KVFS_CO_ASSIGN_OR_RETURN(const Target below, co_await Enter(target, &slot));
    co_return co_await RewindDirectory(past, &below);
  }
  KVFS_CO_ASSIGN_OR_RETURN(const bool is_unchanged, co_await IsUnchanged(&slot));
  if (is_unchanged && !is_forced) {
    // History has no version of that time, and has offered the present one in its place.
    if (past->since > source_.at.value_or(INT64_MAX) && past->source.ref == slot.present->ref) {
      co_return ENODATA;
    }
    Report(Kind::kUnchanged, target->path + "/" + slot.name);
    co_return Errno();
  }
  if (is_copy && slot.present.has_value()) {
    co_return kInTheWay;
  }
  if (slot.present.has_value()) {
    KVFS_CO_RETURN_IF_ERROR(co_await CheckConfirmed(target, &slot));
  }
  if (!request_.is_dry_run) {
    auto restoring = slot.present.has_value() ? restorer_.Replace(past, &*target->inode, slot.name,
                                                                  slot.present->ref.ino)
                                              : restorer_.Create(past, &*target->inode, slot.name);
    const Errno restored = co_await restoring;
    KVFS_CO_RETURN_IF_ERROR(restored);
  }
  Report(Kind::kRestored, *target, slot);
  co_return Errno();
}

Task<Errno> Rewinder::Remove(const Target* target, const Slot* slot) {
  const Target below{slot->present, target->path + "/" + slot->name};
  if (slot->is_directory()) {
    if (!past_.MayRead(slot->present->record)) {
      co_return EACCES;
    }
    const size_t failures = failures_;
    const Errno emptied = co_await RewindDirectory(nullptr, &below);
    KVFS_CO_RETURN_IF_ERROR(emptied);
    if (!IsSelected(*target, slot->name)) {
      co_return slot->past.has_value() ? kHasOtherChanges : Errno();
    }
    if (source_.selection != nullptr) {
      if (failures != failures_) {
        co_return kHasOtherChanges;
      }
      const Errno checked = co_await CheckOnlySelectedNames(&below);
      KVFS_CO_RETURN_IF_ERROR(checked);
    }
  }
  KVFS_CO_RETURN_IF_ERROR(co_await CheckConfirmed(target, slot));
  if (!request_.is_dry_run) {
    const Errno removed =
        co_await restorer_.Remove(target->inode->ref, slot->name, slot->present->ref);
    KVFS_CO_RETURN_IF_ERROR(removed);
  }
  Report(Kind::kRemoved, *target, *slot);
  co_return Errno();
}

Task<Errno> Rewinder::CheckConfirmed(const Target* target, const Slot* slot) {
  if (!request_.planned_at.has_value()) {
    co_return Errno();
  }
  const pb::Inode& present = slot->present->record;
  const Past* const confirmed = source_.confirmed;
  if (confirmed == nullptr) {
    const int64_t changed_at = slot->is_directory() ? BornAt(present) : MicrosOf(present.ctime());
    co_return changed_at <= *request_.planned_at ? Errno() : kNotConfirmed;
  }
  KVFS_CO_ASSIGN_OR_RETURN(const auto shown,
                           co_await FindPresent(confirmed->client, confirmed->names,
                                                target->inode->ref.ino, slot->name));
  if (!shown.has_value() || (shown->record.mode() & S_IFMT) != (present.mode() & S_IFMT)) {
    co_return kNotConfirmed;
  }
  if (slot->is_directory() || HaveSameStamp(shown->record, present)) {
    co_return Errno();
  }
  const FileVersion before{.items = confirmed->client, .inode = *shown};
  const FileVersion after{.items = parts_->client, .inode = *slot->present};
  if (shown->ref == slot->present->ref && co_await HasOnlyAppendedText(parts_, &before, &after)) {
    co_return Errno();
  }
  const MinorChange change =
      co_await CompareMeaning(parts_, target->path + "/" + slot->name, &before, &after);
  co_return change != MinorChange::kNone ? Errno() : kNotConfirmed;
}

}  // namespace kvfs::fs::history
