// The calls of SplitVfsImpl that look up, list, make, remove or rename a name.
#include <cassert>
#include <format>
#include <optional>
#include <utility>

#include "fs/local/rename_rules.h"
#include "fs/local/split_vfs_impl.h"
#include "fs/model/posix.h"

namespace kvfs::fs {

// ---- Looking up and listing ----

Task<FsResult<NodeReply>> SplitVfsImpl::Lookup(Ino parent, Bytes name, PathAttempt attempt) {
  if (attempt == PathAttempt::kRepeated) {
    moved_.NoteRetry();
  }
  if (paths_.lags_behind_union()) {
    return AfterFollowing<FsResult<NodeReply>>([=, this] { return Lookup(parent, name, attempt); });
  }
  return !IsLocalIno(parent) && border_.LocalParent(parent) != 0
             ? LookUpBoth(parent, std::move(name), attempt)
             : Shown(IsLocalIno(parent),
                     Of(parent)->Lookup(Stored(parent), std::move(name), attempt));
}

Task<FsResult<NodeReply>> SplitVfsImpl::LookUpOn(Side side, EntryName entry) {
  const bool is_local = side == Side::kLocal;
  const Ino parent = is_local ? border_.LocalParent(entry.parent) : entry.parent;
  return parent == 0 ? Ready<FsResult<NodeReply>>(Errno(ENOENT))
                     : Shown(is_local, (is_local ? shadows_.vfs() : shared_.get())
                                           ->Lookup(parent, std::move(entry.name)));
}

Task<FsResult<NodeReply>> SplitVfsImpl::LookUpBoth(Ino parent, Bytes name, PathAttempt attempt) {
  const Ino shadow = border_.LocalParent(parent);
  const auto local = co_await Shown(true, shadows_.vfs()->Lookup(shadow, name));
  if (local.ok() || (local.error() != Errno(ENOENT) && local.error() != Errno(ESTALE))) {
    co_return local;
  }
  const EntryName entry{parent, name};
  KVFS_CO_ASSIGN_OR_RETURN(const bool is_hidden, co_await border_.IsHiddenCompanion(entry));
  if (is_hidden) {
    co_return Errno(ENOENT);
  }
  co_return co_await Shown(false, shared_->Lookup(parent, std::move(name), attempt));
}

Task<Errno> SplitVfsImpl::ReadDirectory(Ino ino, uint64_t handle, uint64_t cookie, bool with_attrs,
                                        DirSink sink) {
  if (shadows_.vfs() == nullptr) {
    return shared_->ReadDirectory(ino, handle, cookie, with_attrs, std::move(sink));
  }
  if (paths_.lags_behind_union()) {
    return AfterFollowing<Errno>(
        [=, this] { return ReadDirectory(ino, handle, cookie, with_attrs, sink); });
  }
  if (moved_.has_open()) {
    sink = ShowingOriginals(std::move(sink));
  }
  if (private_.any()) {
    sink = ShowingPrivateContent(std::move(sink));
  }
  return IsLocalIno(ino)
             ? listings_.ReadLocal(Stored(ino), handle, cookie, with_attrs, std::move(sink))
             : listings_.ReadShared(Stored(ino), handle, cookie, with_attrs, std::move(sink));
}

DirSink SplitVfsImpl::ShowingOriginals(DirSink sink) {
  return [this, sink = std::move(sink)](DirEntry entry, const Attr* attr) {
    const Ino original = moved_.OriginalOf(entry.ref.ino);
    if (original == 0) {
      return sink(entry, attr);
    }
    const Ino copy = std::exchange(entry.ref.ino, original);
    const bool is_taken = sink(entry, nullptr);
    if (is_taken && attr != nullptr) {
      Forget(copy, 1);
    }
    return is_taken;
  };
}

DirSink SplitVfsImpl::ShowingPrivateContent(DirSink sink) {
  return [this, sink = std::move(sink)](const DirEntry& entry, const Attr* stored) {
    Attr attr = stored != nullptr ? *stored : Attr();
    private_.Overlay(&attr);
    return sink(entry, stored != nullptr ? &attr : nullptr);
  };
}

// ---- Making ----

// Failures after a name has changed are not the call's. The next pass of LocalPaths reports them.
template <typename Reply, typename Call>
Task<FsResult<Reply>> SplitVfsImpl::MakeAt(Side side, EntryName entry, Call make) {
  if (side == SideOf(entry.parent)) {
    auto made =
        co_await Shown(side == Side::kLocal, make(Of(entry.parent), InoInStore(entry.parent)));
    if (side == Side::kShared) {
      NoteName(entry.parent, entry.name);
    }
    co_return made;
  }
  assert(side == Side::kLocal);
  const auto guard = co_await shadows_.Lock();
  KVFS_CO_ASSIGN_OR_RETURN(const Ino shadow, co_await border_.PrepareParent(entry.parent));
  auto made = co_await Shown(true, make(shadows_.vfs(), shadow));
  (void)co_await border_.Refresh(entry.parent);
  ShowInUnion(entry);
  co_return made;
}

template <typename Reply, typename Call>
Task<FsResult<Reply>> SplitVfsImpl::Make(Ino parent, Bytes name, bool is_directory, Call make) {
  if (IsLocalIno(parent) || Stored(parent) == 0) {
    co_return co_await Shown(IsLocalIno(parent), make(Of(parent), Stored(parent)));
  }
  const EntryName entry{parent, std::move(name)};
  KVFS_CO_ASSIGN_OR_RETURN(const Side side, co_await border_.SideForMade(entry, is_directory));
  auto made = co_await MakeAt<Reply>(side, entry, make);
  if (side == Side::kShared && is_directory && paths_.Awaits(entry.name)) {
    (void)co_await paths_.Follow();
    paths_.FollowSoon();
  }
  if (made.ok()) {
    co_await NoteMade(entry, is_directory);
  }
  co_return made;
}

Task<FsResult<NodeReply>> SplitVfsImpl::MakeOn(Side side, EntryName entry, Maker make) {
  return MakeAt<NodeReply>(side, std::move(entry), std::move(make));
}

Task<FsResult<NodeReply>> SplitVfsImpl::MakeNode(Ino parent, Bytes name, uint32_t mode,
                                                 uint64_t rdev, Credentials who) {
  return Make<NodeReply>(parent, name, false, [=](Vfs* side, Ino at) {
    return side->MakeNode(at, name, mode, rdev, who);
  });
}

Task<FsResult<NodeReply>> SplitVfsImpl::MakeDirectory(Ino parent, Bytes name, uint32_t mode,
                                                      Credentials who) {
  return Make<NodeReply>(parent, name, true, [=](Vfs* side, Ino at) {
    return side->MakeDirectory(at, name, mode, who);
  });
}

Task<FsResult<NodeReply>> SplitVfsImpl::MakeSymlink(Ino parent, Bytes name, Bytes target,
                                                    Credentials who) {
  return Make<NodeReply>(parent, name, false, [=](Vfs* side, Ino at) {
    return side->MakeSymlink(at, name, target, who);
  });
}

Task<FsResult<NodeReply>> SplitVfsImpl::Link(Ino ino, Ino parent, Bytes name) {
  return OnFile(ino, 0, [=, this](Ino file, uint64_t /*handle*/) {
    return Make<NodeReply>(parent, name, false, [=, this](Vfs* side, Ino at) {
      return side == Of(file)
                 ? OnceShared<FsResult<NodeReply>>(
                       file, [=, this] { return side->Link(Stored(file), at, name); })
                 : Ready<FsResult<NodeReply>>(Errno(Stored(file) == 0 ? ESTALE : EXDEV));
    });
  });
}

Task<FsResult<CreateReply>> SplitVfsImpl::CreateFile(Ino parent, Bytes name, uint32_t mode,
                                                     int flags, Credentials who,
                                                     PathAttempt attempt) {
  return Make<CreateReply>(parent, name, false, [=, this](Vfs* side, Ino at) {
    const bool may_be_private = side == shared_.get() && at != 0 &&
                                (shadows_.vfs() != nullptr || !lists_.IsKnownAbsent(at));
    return may_be_private ? private_.Create({at, name}, mode, flags, who, attempt)
                          : side->CreateFile(at, name, mode, flags, who, attempt);
  });
}

Task<void> SplitVfsImpl::NoteMade(EntryName entry, bool is_directory) {
  // An existing name overrides the record.
  (void)co_await border_.KeepSide(entry, is_directory, Side::kNone);
  const Errno united = co_await paths_.path_mover()->UniteGroup(entry);
  if (!united.ok()) {
    warn_("cannot share the machine-local files of a database or git directory: " +
          ToJobStatus(united).message() + "; see `kvfs local list`");
  }
}

// ---- Removing and renaming ----

Task<Errno> SplitVfsImpl::RemoveShadowAt(Ino parent, Bytes name) {
  if (shadows_.vfs() == nullptr) {
    co_return Errno();
  }
  KVFS_CO_ASSIGN_OR_RETURN(const Border::Found found,
                           co_await border_.FindShared(parent, std::move(name)));
  if (shadows_.Find(found.ino) == 0) {
    co_return Errno();
  }
  const auto guard = co_await shadows_.Lock();
  co_return co_await shadows_.Remove(found.ino);
}

Task<Errno> SplitVfsImpl::RemoveOn(Side side, EntryName entry, bool is_directory,
                                   PathAttempt attempt) {
  const auto remove = is_directory ? &Vfs::RemoveDirectory : &Vfs::Unlink;
  if (IsLocalIno(entry.parent)) {
    co_return co_await (shadows_.vfs()->*remove)(InoInStore(entry.parent), entry.name, attempt);
  }
  Errno done;
  if (side == Side::kLocal) {
    const auto guard = co_await shadows_.Lock();
    const Ino shadow = border_.LocalParent(entry.parent);
    done = co_await (shadows_.vfs()->*remove)(shadow, entry.name, attempt);
    KVFS_CO_RETURN_IF_ERROR(done);
    done = co_await border_.Refresh(entry.parent);
    ShowInUnion(entry);
    co_return done;
  }
  if (is_directory) {
    done = co_await RemoveShadowAt(entry.parent, entry.name);
    KVFS_CO_RETURN_IF_ERROR(done);
  }
  KVFS_CO_ASSIGN_OR_RETURN(const auto held, co_await private_.Pin(entry));
  done = co_await (shared_.get()->*remove)(entry.parent, entry.name, attempt);
  NoteName(entry.parent, entry.name);
  const Errno unpinned = co_await private_.Unpin(held, /*is_removed=*/done.ok());
  co_return done.ok() ? unpinned : done;
}

Task<Errno> SplitVfsImpl::Remove(Ino parent, Bytes name, bool is_directory, PathAttempt attempt) {
  if (Stored(parent) == 0) {
    co_return Errno(ESTALE);
  }
  const EntryName entry{parent, std::move(name)};
  Border::Found found{SideOf(parent)};
  Side exception = Side::kNone;
  if (!IsLocalIno(parent)) {
    KVFS_CO_ASSIGN_OR_RETURN(const Border::Found local,
                             co_await border_.FindLocal(parent, entry.name));
    found = local.side == Side::kLocal ? local : found;
  }
  found.is_directory = is_directory;
  if (!is_directory || found.side == Side::kShared) {
    KVFS_CO_ASSIGN_OR_RETURN(exception, co_await border_.ExceptionOf(entry, found));
  }
  const Errno removed = co_await RemoveOn(found.side, entry, is_directory, attempt);
  KVFS_CO_RETURN_IF_ERROR(removed);
  // The kernel holds the directory's lock, so no program makes the name before this.
  co_return co_await border_.KeepSide(entry, is_directory, exception);
}

Task<Errno> SplitVfsImpl::RenameOn(Side side, EntryName from, EntryName to, RenameMode mode,
                                   PathAttempt attempt) {
  Errno done;
  if (side == Side::kLocal) {
    const auto guard = co_await shadows_.Lock();
    KVFS_CO_ASSIGN_OR_RETURN(const Ino parent, co_await border_.PrepareParent(to.parent));
    done = co_await shadows_.vfs()->Rename(border_.LocalParent(from.parent), from.name, parent,
                                           to.name, mode);
    KVFS_CO_RETURN_IF_ERROR(done);
    done = co_await border_.Refresh(from.parent);
    KVFS_CO_RETURN_IF_ERROR(done);
    co_return co_await border_.Refresh(to.parent);
  }
  if (mode == RenameMode::kReplace) {
    done = co_await RemoveShadowAt(to.parent, to.name);
    KVFS_CO_RETURN_IF_ERROR(done);
  }
  // The content must reach the other machines before the name does.
  done = co_await private_.ShareNamed(from);
  if (done.ok() && mode == RenameMode::kExchange) {
    done = co_await private_.ShareNamed(to);
  }
  KVFS_CO_RETURN_IF_ERROR(done);
  KVFS_CO_ASSIGN_OR_RETURN(const auto replaced, co_await private_.Pin(to));
  done = co_await shared_->Rename(from.parent, from.name, to.parent, to.name, mode, attempt);
  if (from.parent != to.parent) {
    lists_.NoteMove();
  }
  NoteName(from.parent, from.name);
  NoteName(to.parent, to.name);
  const Errno unpinned = co_await private_.Unpin(replaced, /*is_removed=*/done.ok());
  co_return done.ok() ? unpinned : done;
}

// A private file stays held for as long as its copy takes.
Task<Errno> SplitVfsImpl::RenameAcross(EntryName from, EntryName to, Side target, RenameMode mode) {
  PrivateFiles::FilePtr held;
  if (target == Side::kLocal) {
    KVFS_CO_ASSIGN_OR_RETURN(held, co_await private_.Pin(from));
  }
  const Errno renamed = co_await mover_.Rename(from, to, target, mode);
  const Errno unpinned = co_await private_.Unpin(held, /*is_removed=*/false);
  co_return renamed.ok() ? unpinned : renamed;
}

Task<Errno> SplitVfsImpl::ShareTrashInfo(EntryName moved) {
  KVFS_CO_ASSIGN_OR_RETURN(const auto trash, co_await border_.TrashOf(moved.parent, trash::kFiles));
  if (!trash.has_value()) {
    co_return Errno();
  }
  const auto shared = co_await paths_.path_mover()->Move(
      std::format("{}/{}/{}{}", *trash, trash::kInfo, moved.name, trash::kInfoSuffix),
      Side::kShared, /*is_dry_run=*/false);
  co_return shared.ok() || shared.error() == Errno(ENOENT) ? Errno() : shared.error();
}

Task<Errno> SplitVfsImpl::Rename(Ino parent, Bytes name, Ino new_parent, Bytes new_name,
                                 RenameMode mode, PathAttempt attempt) {
  if (Stored(parent) == 0 || Stored(new_parent) == 0) {
    co_return ESTALE;
  }
  if (IsLocalIno(parent) && IsLocalIno(new_parent)) {
    co_return co_await shadows_.vfs()->Rename(InoInStore(parent), name, InoInStore(new_parent),
                                              new_name, mode, attempt);
  }
  const EntryName from{parent, std::move(name)};
  const EntryName to{new_parent, std::move(new_name)};
  if (shadows_.vfs() == nullptr && !IsAlwaysLocal(to.name)) {
    KVFS_CO_ASSIGN_OR_RETURN(const bool leaves_list, co_await lists_.MayApply(from.parent));
    KVFS_CO_ASSIGN_OR_RETURN(const bool meets_list, co_await lists_.MayApply(to.parent));
    if (!leaves_list && !meets_list) {
      co_return co_await RenameOn(Side::kShared, from, to, mode, attempt);
    }
  }
  KVFS_CO_ASSIGN_OR_RETURN(const Border::Found source,
                           co_await border_.Find(from.parent, from.name));
  KVFS_CO_ASSIGN_OR_RETURN(const Side exception, co_await border_.ExceptionOf(from, source));
  KVFS_CO_ASSIGN_OR_RETURN(const Side target,
                           co_await border_.SideForRenamed(from, source, exception, to));
  const bool crosses = (source.side == Side::kNone ? SideOf(parent) : source.side) != target;
  if (crosses && mode == RenameMode::kExchange) {
    co_return Errno(EXDEV);
  }
  auto renaming =
      crosses ? RenameAcross(from, to, target, mode) : RenameOn(target, from, to, mode, attempt);
  const Errno renamed = co_await renaming;
  if (crosses || target == Side::kLocal) {
    ShowInUnion(from);
    ShowInUnion(to);
  }
  if (target == Side::kShared && source.is_directory) {
    paths_.FollowSoon();
  }
  if (!renamed.ok() || mode == RenameMode::kExchange) {
    co_return renamed;
  }
  co_await NoteMade(to, source.is_directory);
  if (target == Side::kShared && from.parent != to.parent) {
    if (const Errno shared = co_await ShareTrashInfo(to); !shared.ok()) {
      warn_("the other machines cannot restore " + to.name +
            " from the trash, because its .trashinfo could not be shared: " +
            ToJobStatus(shared).message() + "; see `kvfs local list`");
    }
  }
  co_return co_await border_.KeepSide(from, /*is_directory=*/false,
                                      source.is_directory ? Side::kNone : exception);
}

}  // namespace kvfs::fs
