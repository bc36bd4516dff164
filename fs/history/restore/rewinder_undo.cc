// Rewinder: what an undo adds, so that it takes back one step and nothing else.
#include <algorithm>

#include "fs/history/restore/minor_changes.h"
#include "fs/history/restore/rewinder.h"
#include "fs/model/groups.h"
#include "fs/model/posix.h"
#include "fs/model/sqlite_format.h"

namespace kvfs::fs::history {
namespace {

bool IsSameVersion(const pb::Inode& a, const pb::Inode& b) {
  return HaveSameStamp(a, b) && HaveSameAccess(a, b);
}

}  // namespace

Errno ErrorOf(Selection::Obstacle obstacle) {
  switch (obstacle) {
    case pb::UndoPlan::NONE:
      return {};
    case pb::UndoPlan::NO_VERSION:
      return kNeverArrived;
    default:
      return kHasOtherChanges;
  }
}

bool Rewinder::IsSelected(const Target& target, const Bytes& name) const {
  return source_.selection == nullptr || target.is_selected_whole ||
         source_.selection->Has(target.path + "/" + name);
}

Task<Errno> Rewinder::FollowDirectory(const Target* target, Slot* slot) {
  const Selection& selection = *source_.selection;
  const Bytes path = target->path + "/" + slot->name;
  const Ino ino = selection.DirectoryAt(path, slot->is_directory() ? slot->present->ref.ino : 0);
  const bool is_on_the_way = !selection.Has(path);
  if (ino == 0 || !(is_on_the_way || selection.KeepsName(path))) {
    co_return Errno();
  }
  const InodeRef ref{.ino = ino, .home = ino};
  if (is_on_the_way && slot->is_directory()) {  // only its entries are read from the past
    slot->past = PastFile{.origin = ref, .source = *slot->present};
  } else if (is_on_the_way && !selection.RestoresBelow(path)) {
    slot->past.reset();
  } else {
    KVFS_CO_ASSIGN_OR_RETURN(slot->past, co_await past_.Load(ref));
  }
  co_return Errno();
}

// Its names are judged one by one. Its permissions must not undo a later chmod.
Task<Errno> Rewinder::UndoDirectory(const Target* target, Slot slot) {
  const Target directory{.inode = slot.present, .path = target->path + "/" + slot.name};
  if (IsSelected(*target, slot.name) && slot.was_directory()) {
    const auto left = co_await LoadInode(source_.after->client, slot.present->ref);
    if (left.ok() && HaveSameAccess(left->record, slot.present->record) &&
        source_.selection->ObstacleAt(directory.path) == pb::UndoPlan::NONE) {
      KVFS_CO_RETURN_IF_ERROR(co_await RewindAttributes(&*slot.past, &directory));
    } else if (source_.selection->KeepsName(directory.path) &&
               !HaveSameAccess(slot.past->source.record, slot.present->record)) {
      KVFS_CO_RETURN_IF_ERROR(Tolerate(kHasOtherChanges, directory.path));
    }
  }
  co_return co_await RewindSlot(target, std::move(slot), /*is_forced=*/false);
}

Task<Errno> Rewinder::UndoMove(const Target* target, Slot* slot) {
  if (!(co_await LoadInode(parts_->client, slot->past->origin)).ok()) {
    co_return Errno();  // it is gone, and so is copied from the past
  }
  if (slot->is_directory()) {
    if (source_.selection->IsMoved(slot->present->ref.ino)) {
      co_return kHasOtherChanges;  // two have changed places, and neither name can be freed
    }
    const Slot occupant{.name = slot->name, .present = slot->present};
    KVFS_CO_RETURN_IF_ERROR(co_await Remove(target, &occupant));
    slot->present.reset();
  }
  if (slot->present.has_value()) {
    co_return Errno();
  }
  if (!request_.is_dry_run) {
    KVFS_CO_RETURN_IF_ERROR(co_await restorer_.Flush());
  }
  co_return co_await MoveHere(target, slot);
}

Task<Errno> Rewinder::UndoFamily(const PastFile* past, const Target* target, Slot slot,
                                 std::set<Bytes>* names) {
  const Selection& selection = *source_.selection;
  const bool is_in_place =
      slot.is_directory() && slot.was_directory() && slot.present->ref == slot.past->origin;
  if (!is_in_place && request_.displacement == Displacement::kAny) {
    if (slot.was_directory() && selection.WasMoved(target->path + "/" + slot.name)) {
      KVFS_CO_RETURN_IF_ERROR(co_await UndoMove(target, &slot));
    } else if (slot.is_directory() && selection.IsMoved(slot.present->ref.ino)) {
      // It goes when the walk reaches the name that it had.
      co_return slot.past.has_value() ? kHasOtherChanges : Errno();
    }
  }
  if (target->is_selected_whole) {
    // A version that this machine lacks must not be passed over in silence.
    KVFS_CO_RETURN_IF_ERROR(ErrorOf(source_.selection->ObstacleAt(target->path + "/" + slot.name)));
    co_return co_await RewindFamily(past, target, std::move(slot), names);
  }
  if (slot.is_directory()) {
    co_return co_await UndoDirectory(target, std::move(slot));
  }
  const bool may_displace =
      request_.displacement == Displacement::kAny ||
      (request_.displacement == Displacement::kOnlyReplace && slot.past.has_value());
  if (slot.present.has_value() && !may_displace) {
    co_return Errno();
  }
  const bool is_selected = IsSelected(*target, slot.name);
  if (!is_selected && slot.present.has_value() && slot.was_directory()) {
    co_return kHasOtherChanges;  // a file has taken the place of a directory on the way
  }
  const auto may_be_database = [](const pb::Inode& record) {
    return groups::MayBeDatabase(record.mode(), record.size());
  };
  std::set<Bytes> companions;
  if ((slot.past.has_value() && may_be_database(slot.past->source.record)) ||
      (slot.present.has_value() && may_be_database(slot.present->record))) {
    companions = co_await FindCompanions(past, target, slot.name);
  }
  Errno checked = co_await CheckStaysShared(target, &slot);
  if (checked.ok() && (is_selected || !companions.empty())) {
    checked = co_await CheckUnchangedSince(target, &slot);
  }
  for (const Bytes& name : companions) {
    // Readers write the WAL index.
    if (checked.ok() && sqlite::ParseCompanion(name)->kind != sqlite::Companion::kWalIndex) {
      KVFS_CO_ASSIGN_OR_RETURN(const Slot companion, co_await ReadSlot(nullptr, target, name));
      checked = co_await CheckUnchangedSince(target, &companion);
    }
  }
  if (!checked.ok()) {
    for (const Bytes& name : companions) {
      names->erase(name);
    }
    co_return checked;
  }
  names->merge(companions);
  co_return co_await RewindFamily(past, target, std::move(slot), names);
}

Task<Errno> Rewinder::CheckStaysShared(const Target* target, const Slot* slot) {
  if (!request_.is_local_name || target->is_new || !slot->past.has_value() ||
      slot->present.has_value()) {
    co_return Errno();
  }
  const EntryName entry{target->inode->ref.ino, slot->name};
  KVFS_CO_ASSIGN_OR_RETURN(const bool is_local,
                           co_await request_.is_local_name(entry, slot->was_directory()));
  co_return is_local ? kWouldBeShared : Errno();
}

// Any other program that has the file open for writing stops the whole undo (databases_in_use.h).
Task<Errno> Rewinder::CheckNotWritten(const Slot* slot) {
  const Ino ino = slot->present->ref.ino;
  if (source_.written_elsewhere.contains(ino)) {
    co_return kBeingWritten;
  }
  if (!parts_->files->IsOpen(ino) || !parts_->is_open_for_writing(ino)) {
    co_return Errno();
  }
  std::optional<FileVersion> before;
  if (slot->past.has_value()) {
    before = {.items = source_.client, .inode = slot->past->source};
  }
  const FileVersion after{.items = parts_->client, .inode = *slot->present};
  const bool is_log = co_await HasOnlyAppendedText(parts_, before ? &*before : nullptr, &after);
  co_return is_log ? kBeingWritten : Errno();
}

Task<Errno> Rewinder::CheckUnchangedSince(const Target* target, const Slot* slot) {
  const Bytes path = target->path + "/" + slot->name;
  const bool is_dirty =
      slot->present.has_value() && parts_->files->DirtyBytes(slot->present->ref.ino) > 0;
  // An earlier run may have restored it.
  const bool is_restored = slot->present.has_value() && slot->past.has_value() && !is_dirty &&
                           IsSameVersion(slot->past->source.record, slot->present->record);
  const Selection::Obstacle obstacle = source_.selection->ObstacleAt(path);
  if (is_restored && obstacle != pb::UndoPlan::NO_VERSION) {
    co_return Errno();
  }
  KVFS_CO_RETURN_IF_ERROR(ErrorOf(obstacle));
  if (!slot->present.has_value()) {
    co_return Errno();
  }
  KVFS_CO_RETURN_IF_ERROR(co_await CheckNotWritten(slot));
  // An undo since may have made the directory anew.
  const Ino present_directory = target->inode->ref.ino;
  const Ino directory = source_.selection->DirectoryAt(target->path, present_directory);
  KVFS_CO_ASSIGN_OR_RETURN(
      const auto left,
      co_await FindPresent(source_.after->client, source_.after->names,
                           directory != 0 ? directory : present_directory, slot->name));
  if (!left.has_value() || is_dirty) {
    co_return kHasOtherChanges;
  }
  if (IsSameVersion(left->record, slot->present->record)) {
    co_return Errno();
  }
  const FileVersion before{.items = source_.after->client, .inode = *left};
  const FileVersion after{.items = parts_->client, .inode = *slot->present};
  const MinorChange change = co_await CompareMeaning(parts_, path, &before, &after);
  co_return change != MinorChange::kNone ? Errno() : kHasOtherChanges;
}

Task<Errno> Rewinder::CheckOnlySelectedNames(const Target* directory) {
  const Ino ino = directory->inode->ref.ino;
  if (request_.has_local_names && request_.has_local_names(ino)) {
    co_return kHasOtherChanges;
  }
  std::set<Bytes> names;
  KVFS_CO_RETURN_IF_ERROR(co_await AddPresentNames(parts_->client, ino, &names));
  const auto goes = [&](const Bytes& name) {
    const auto pretended = pretended_.find({ino, name});
    return IsSelected(*directory, name) ||
           (pretended != pretended_.end() && !pretended->second.has_value());
  };
  co_return std::ranges::all_of(names, goes) ? Errno() : kHasOtherChanges;
}

}  // namespace kvfs::fs::history
