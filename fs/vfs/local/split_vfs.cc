#include "fs/vfs/local/split_vfs.h"

#include "fs/meta/model/posix.h"
#include "fs/vfs/core/foreign_changes.h"
#include "fs/vfs/local/border_move.h"
#include "fs/vfs/local/local_locks.h"
#include "fs/vfs/local/mixed_listing.h"
#include "fs/vfs/local/private_files.h"
#include "fs/vfs/local/staged_name.h"

namespace kvfs::fs {
namespace {

using MovedFile = std::shared_ptr<MovedInodes::OpenFile>;

constexpr uint64_t kLocalHandleBit = uint64_t{1} << 60;

uint64_t Plain(uint64_t handle) { return handle & ~kLocalHandleBit; }

// Returns the side that a rename gives the new name, or kNone if the lists choose. `exception` is
// the source's side if the lists would not have given it that.
Side SidePassedOn(ByteView from, ByteView to, Side side, Side exception) {
  if (const std::optional<StagedName> staged = ParseStagedName(from)) {
    const bool is_chosen = staged->stays_home || !staged->final_name.empty();
    return is_chosen ? side : Side::kNone;
  }
  // A backup has the content of the file.
  if (side == Side::kLocal && OriginalOfBackup(to) == from) {
    return side;
  }
  // Otherwise a temporary name that was local once would keep all files made through it local.
  return exception == Side::kShared || to.starts_with(from) ? exception : Side::kNone;
}

template <typename T>
Task<T> Ready(T value) {
  co_return value;
}

class SplitVfsImpl final : public SplitVfs {
 public:
  SplitVfsImpl(const SplitOptions& options, client::Client* client, env::Env env)
      : shared_(Vfs::Create(Listening(options.shared), client, env)),
        names_({}, client, env, nullptr),
        warn_(options.warn),
        lists_({this, client, &names_, &shadows_, options.warn}, env),
        shadows_(options.local, options.open_local, env, &kernel_),
        kept_(&shadows_, options.shared.jobs),
        border_({shared_.get(), client, &names_, &lists_, &shadows_, &kept_}),
        moved_(this, env, &kernel_),
        mover_(this, &border_, &moved_, env, &kernel_),
        paths_(&border_, &mover_, &kernel_, env, options.shared.jobs, options.warn),
        private_(&border_, &kernel_, env, options.shared.jobs, options.warn),
        locks_(env.scheduler) {}

  LocalPaths* local_paths() override { return &paths_; }
  Task<Errno> Start(Credentials owner) override;
  Task<Errno> Stop() override;

  // ---- Names ----

  Task<FsResult<NodeReply>> Lookup(Ino parent, Bytes name, PathAttempt attempt) override {
    if (attempt == PathAttempt::kRepeated) {
      moved_.NoteRetry();
    }
    if (paths_.lags_behind_union()) {
      return AfterFollowing<FsResult<NodeReply>>(
          [=, this] { return Lookup(parent, name, attempt); });
    }
    return !IsLocalIno(parent) && border_.LocalParent(parent) != 0
               ? LookUpBoth(parent, std::move(name), attempt)
               : Shown(IsLocalIno(parent),
                       Of(parent)->Lookup(Stored(parent), std::move(name), attempt));
  }
  Task<FsResult<NodeReply>> MakeNode(Ino parent, Bytes name, uint32_t mode, uint64_t rdev,
                                     Credentials who) override {
    return Make<NodeReply>(parent, name, false, [=](Vfs* side, Ino at) {
      return side->MakeNode(at, name, mode, rdev, who);
    });
  }
  Task<FsResult<NodeReply>> MakeDirectory(Ino parent, Bytes name, uint32_t mode,
                                          Credentials who) override {
    return Make<NodeReply>(parent, name, true, [=](Vfs* side, Ino at) {
      return side->MakeDirectory(at, name, mode, who);
    });
  }
  Task<FsResult<NodeReply>> MakeSymlink(Ino parent, Bytes name, Bytes target,
                                        Credentials who) override {
    return Make<NodeReply>(parent, name, false, [=](Vfs* side, Ino at) {
      return side->MakeSymlink(at, name, target, who);
    });
  }
  Task<FsResult<NodeReply>> Link(Ino ino, Ino parent, Bytes name) override {
    return OnFile(ino, 0, [=, this](Ino file, uint64_t /*handle*/) {
      return Make<NodeReply>(parent, name, false, [=, this](Vfs* side, Ino at) {
        return side == Of(file)
                   ? OnceShared<FsResult<NodeReply>>(
                         file, [=, this] { return side->Link(Stored(file), at, name); })
                   : Ready<FsResult<NodeReply>>(Errno(Stored(file) == 0 ? ESTALE : EXDEV));
      });
    });
  }
  Task<FsResult<CreateReply>> CreateFile(Ino parent, Bytes name, uint32_t mode, int flags,
                                         Credentials who, PathAttempt attempt) override {
    return Make<CreateReply>(parent, name, false, [=, this](Vfs* side, Ino at) {
      const bool may_be_private = side == shared_.get() && at != 0 &&
                                  (shadows_.vfs() != nullptr || !lists_.is_known_absent());
      return may_be_private ? private_.Create({at, name}, mode, flags, who, attempt)
                            : side->CreateFile(at, name, mode, flags, who, attempt);
    });
  }
  Task<Errno> Unlink(Ino parent, Bytes name, PathAttempt attempt) override {
    return Remove(parent, std::move(name), false, attempt);
  }
  Task<Errno> RemoveDirectory(Ino parent, Bytes name, PathAttempt attempt) override {
    return Remove(parent, std::move(name), true, attempt);
  }
  Task<Errno> Rename(Ino parent, Bytes name, Ino new_parent, Bytes new_name, RenameMode mode,
                     PathAttempt attempt) override;

  Task<FsResult<NodeReply>> LookUpOn(Side side, EntryName entry) override {
    const bool is_local = side == Side::kLocal;
    const Ino parent = is_local ? border_.LocalParent(entry.parent) : entry.parent;
    return parent == 0 ? Ready<FsResult<NodeReply>>(Errno(ENOENT))
                       : Shown(is_local, (is_local ? shadows_.vfs() : shared_.get())
                                             ->Lookup(parent, std::move(entry.name)));
  }
  Task<FsResult<NodeReply>> MakeOn(Side side, EntryName entry, Maker make) override {
    return MakeAt<NodeReply>(side, std::move(entry), std::move(make));
  }
  Task<Errno> RemoveOn(Side side, EntryName entry, bool is_directory, PathAttempt attempt) override;
  Task<Errno> RenameOn(Side side, EntryName from, EntryName to, RenameMode mode,
                       PathAttempt attempt) override;

  // ---- Calls on one inode ----

  void Forget(Ino ino, uint64_t count) override { Of(ino)->Forget(InoInStore(ino), count); }
  bool MayKeepNames(Ino ino) const override {
    return IsLocalIno(ino) || shared_->MayKeepNames(ino);
  }
  Ino HeirOf(Ino ino) const override { return shared_->HeirOf(ino); }
  bool ReportsAllChanges() const override { return shared_->ReportsAllChanges(); }
  uint64_t DirtyBytes(Ino ino) const override { return Of(ino)->DirtyBytes(InoInStore(ino)); }
  bool IsOpen(Ino ino) const override { return Of(ino)->IsOpen(InoInStore(ino)); }
  Task<FsResult<Attr>> PeekAttr(Ino ino) override {
    return OnFile(ino, 0, [this](Ino file, uint64_t /*handle*/) { return PeekStored(file); });
  }
  Task<FsResult<Attr>> PeekStored(Ino ino) override {
    return Shown(IsLocalIno(ino), Of(ino)->PeekAttr(InoInStore(ino)));
  }
  Task<FsResult<Attr>> GetAttr(Ino ino) override {
    return OnFile(ino, 0, [this](Ino file, uint64_t /*handle*/) {
      return Shown(IsLocalIno(file), Of(file)->GetAttr(Stored(file)));
    });
  }
  Task<FsResult<Attr>> SetAttr(Ino ino, SetAttrRequest request, Credentials who) override {
    return OnFile(ino, 0, [=, this](Ino file, uint64_t /*handle*/) {
      auto held = FindPrivate(file);
      return Shown(IsLocalIno(file), held != nullptr
                                         ? private_.SetAttr(std::move(held), request, who)
                                         : Of(file)->SetAttr(Stored(file), request, who));
    });
  }
  Task<FsResult<Bytes>> ReadLink(Ino ino) override { return Of(ino)->ReadLink(Stored(ino)); }
  Task<FsResult<CreateReply>> CreateUnnamed(Ino ino, uint32_t mode, int flags,
                                            Credentials who) override {
    return Shown(IsLocalIno(ino), Of(ino)->CreateUnnamed(Stored(ino), mode, flags, who));
  }
  Task<FsResult<OpenReply>> Open(Ino ino, int flags, PathAttempt attempt,
                                 Credentials who) override {
    return (flags & O_TRUNC) != 0 && !lists_.is_known_absent()
               ? OpenAfterLists(ino, flags, attempt, who)
               : OpenFile(ino, flags, attempt, who);
  }
  Task<FsResult<ReadPieces>> Read(Ino ino, uint64_t handle, uint64_t offset,
                                  uint64_t size) override {
    return InStore(&Vfs::Read, ino, handle, offset, size);
  }
  Task<FsResult<uint64_t>> Write(Ino ino, uint64_t handle, uint64_t offset, Bytes data,
                                 WriteOptions options) override {
    return OnFile(ino, handle, [=, this, data = std::move(data)](Ino file, uint64_t open) mutable {
      const uint64_t end = offset + data.size();
      return ChangeContent(
          file, open, end, [=, this, data = std::move(data)](StoredHandle to) mutable {
            return to.store->Write(to.ino, to.handle, offset, std::move(data),
                                   to.store == shared_.get() ? options : WriteOptions());
          });
    });
  }
  Task<Errno> Flush(Ino ino, uint64_t handle, uint32_t pid) override {
    return InStore(&Vfs::Flush, ino, handle, pid);
  }
  Task<Errno> Release(Ino ino, uint64_t handle) override {
    if (IsLocalIno(ino)) {
      locks_.Release(ino, handle);
    }
    auto moved = moved_.FindOpen(ino);
    return moved != nullptr ? ReleaseMoved(std::move(moved), handle) : ReleaseStored(ino, handle);
  }
  Task<Errno> Fsync(Ino ino, uint64_t handle, bool data_only) override {
    Task<Errno> syncing = InStore(&Vfs::Fsync, ino, handle, data_only);
    return private_.any() && !IsLocalIno(ino) ? ThenSyncBoth(std::move(syncing))
                                              : std::move(syncing);
  }
  Task<Errno> Fallocate(Ino ino, uint64_t handle, int mode, uint64_t offset,
                        uint64_t size) override {
    return OnFile(ino, handle, [=, this](Ino file, uint64_t open) {
      return ChangeContent(file, open, offset + size, [=](StoredHandle to) {
        return to.store->Fallocate(to.ino, to.handle, mode, offset, size);
      });
    });
  }
  Task<FsResult<uint64_t>> Seek(Ino ino, uint64_t handle, uint64_t offset, int whence) override {
    return InStore(&Vfs::Seek, ino, handle, offset, whence);
  }
  Task<Errno> SetXattr(Ino ino, Bytes name, Bytes value, int flags, bool kill_sgid) override {
    return OnFile(ino, 0, [=, this](Ino file, uint64_t /*handle*/) {
      return Of(file)->SetXattr(Stored(file), name, value, flags, kill_sgid);
    });
  }
  Task<FsResult<Bytes>> GetXattr(Ino ino, Bytes name) override {
    return OnFile(ino, 0, [=, this](Ino file, uint64_t /*handle*/) {
      return Of(file)->GetXattr(Stored(file), name);
    });
  }
  Task<FsResult<std::vector<Bytes>>> ListXattrs(Ino ino) override {
    return OnFile(ino, 0, [this](Ino file, uint64_t /*handle*/) {
      return Of(file)->ListXattrs(Stored(file));
    });
  }
  Task<Errno> RemoveXattr(Ino ino, Bytes name) override {
    return OnFile(ino, 0, [=, this](Ino file, uint64_t /*handle*/) {
      return Of(file)->RemoveXattr(Stored(file), name);
    });
  }
  bool IsStale(uint64_t handle) override { return shared_->IsStale(handle); }
  bool IsFenced(uint64_t handle) override { return shared_->IsFenced(handle); }
  // After EXDEV the kernel copies the bytes itself.
  Task<FsResult<uint64_t>> CopyRange(Ino from, uint64_t from_offset, Ino to, uint64_t to_offset,
                                     uint64_t size) override {
    const auto is_in_place = [this](Ino ino) {
      return moved_.FindOpen(ino) == nullptr && private_.Find(ino) == nullptr;
    };
    return Of(from) == Of(to) && is_in_place(from) && is_in_place(to)
               ? Of(to)->CopyRange(Stored(from), from_offset, Stored(to), to_offset, size)
               : Ready<FsResult<uint64_t>>(Errno(EXDEV));
  }

  // ---- Directories ----

  Task<FsResult<uint64_t>> OpenDirectory(Ino ino) override {
    return Of(ino)->OpenDirectory(Stored(ino));
  }
  Task<Errno> ReadDirectory(Ino ino, uint64_t handle, uint64_t cookie, bool with_attrs,
                            DirSink sink) override {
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
  Task<Errno> ReleaseDirectory(Ino ino, uint64_t handle) override {
    return Of(ino)->ReleaseDirectory(InoInStore(ino), handle);
  }
  Task<Errno> FsyncDirectory(Ino ino) override;

  // ---- Locks ----

  Task<FsResult<std::optional<FileLock>>> TestLock(Ino ino, LockRequest request) override {
    return IsLocalIno(ino) ? Ready<FsResult<std::optional<FileLock>>>(locks_.Test(ino, request))
                           : shared_->TestLock(ino, request);
  }
  Task<Errno> SetLock(Ino ino, uint64_t handle, LockRequest request,
                      std::shared_ptr<LockWait> wait) override {
    return IsLocalIno(ino) ? locks_.Set(ino, handle, request, wait)
                           : OnceShared<Errno>(ino, [=, this] {
                               return shared_->SetLock(ino, handle, request, wait);
                             });
  }
  Task<Errno> ClearLock(Ino ino, uint64_t handle, LockRequest request) override {
    if (!IsLocalIno(ino)) {
      return shared_->ClearLock(ino, handle, std::move(request));
    }
    locks_.Clear(ino, request);
    return Ready(Errno());
  }
  Task<void> DropLocks(Ino ino, uint64_t owner) override {
    if (IsLocalIno(ino)) {
      locks_.Clear(ino, {.owner = owner});
    }
    return Of(ino)->DropLocks(InoInStore(ino), owner);
  }
  void EndLockWaits() override {
    locks_.EndWaits();
    shared_->EndLockWaits();
  }

  // ---- The whole mount ----

  Task<FsResult<FsSpace>> StatFs() override { return shared_->StatFs(); }
  void SetKernelCache(KernelCache* kernel) override {
    kernel_.SetKernel(kernel);
    shared_->SetKernelCache(kernel);
  }
  void SetEchoSink(EchoSink* sink) override { shared_->SetEchoSink(sink); }
  Task<Errno> WhileStill(std::function<Task<Errno>()> work) override {
    const Errno shared = co_await private_.AwaitShared();
    KVFS_CO_RETURN_IF_ERROR(shared);
    co_return co_await shared_->WhileStill(std::move(work));
  }
  Task<Errno> FinishDrafts() override { return shared_->FinishDrafts(); }
  Task<void> ForgetName(Ino directory, Bytes name) override {
    NoteName(directory, name);
    return shared_->ForgetName(directory, std::move(name));
  }
  Quotas* quotas() override { return shared_->quotas(); }
  history::History* history() override { return shared_->history(); }
  OnDemand* on_demand() override { return shared_->on_demand(); }
  Task<Errno> RunWorkNow() override { return shared_->RunWorkNow(); }
  void ReleaseMemory() override {
    shared_->ReleaseMemory();
    if (Vfs* const local = shadows_.vfs()) {
      local->ReleaseMemory();
    }
  }
  void LimitInodes(uint64_t limit) override {
    shared_->LimitInodes(limit);
    if (Vfs* const local = shadows_.vfs()) {
      local->LimitInodes(limit);
    }
  }
  Stats GetStats() const override { return shared_->GetStats(); }

 private:
  template <typename Reply>
  Task<Reply> AfterFollowing(std::function<Task<Reply>()> call) {
    (void)co_await paths_.Follow();
    co_return co_await call();
  }
  Vfs* Of(Ino ino) const { return IsLocalIno(ino) ? shadows_.vfs() : shared_.get(); }
  // Neither store knows the number 0, so both answer ESTALE for it.
  Ino Stored(Ino ino) { return moved_.IsReplaced(ino) ? 0 : InoInStore(ino); }

  // Calls `call` with the inode and the handle, or with those of the copy if the file has been
  // moved while it was open.
  template <typename Call, typename Reply = std::invoke_result_t<Call&, Ino, uint64_t>>
  Reply OnFile(Ino ino, uint64_t handle, Call call) {
    auto moved = moved_.FindOpen(ino);
    return moved == nullptr ? call(ino, handle)
                            : OnMoved<Reply>(std::move(moved), handle, std::move(call));
  }
  template <typename Reply, typename Call>
  static Reply OnMoved(MovedFile file, uint64_t handle, Call call) {
    const auto guard = co_await file->mutex.Lock();
    Reply calling = file->copy != nullptr ? call(file->copy->ino, file->handle)
                                          : call(file->original->ino, handle);
    co_return co_await calling;
  }
  template <typename Reply, typename... Rest>
  Reply InStore(Reply (Vfs::*method)(Ino, uint64_t, Rest...), Ino ino, uint64_t handle,
                Rest... rest) {
    return OnFile(ino, handle, [=, this](Ino file, uint64_t open) {
      const auto call = [=](StoredHandle at) {
        return (at.store->*method)(at.ino, at.handle, rest...);
      };
      auto held = FindPrivate(file);
      return held != nullptr ? private_.Use(std::move(held), open, call)
                             : call({Of(file), Stored(file), Plain(open)});
    });
  }
  template <typename Call, typename Reply = std::invoke_result_t<Call&, StoredHandle>>
  Reply ChangeContent(Ino ino, uint64_t handle, uint64_t end, Call call) {
    auto held = FindPrivate(ino);
    return held != nullptr ? private_.Change(std::move(held), handle, end, std::move(call))
                           : call({Of(ino), Stored(ino), Plain(handle)});
  }
  // A replaced inode must be answered ESTALE.
  PrivateFiles::FilePtr FindPrivate(Ino ino) {
    return private_.any() && Stored(ino) != 0 ? private_.Find(ino) : nullptr;
  }
  // For a call that shows the file to be more than a temporary one.
  template <typename Reply, typename Call>
  Task<Reply> OnceShared(Ino ino, Call call) {
    const Errno shared = co_await private_.Share(ino);
    KVFS_CO_RETURN_IF_ERROR(shared);
    co_return co_await call();
  }
  // A private file has its name in one store and its content in the other, and fsync(2) covers all
  // earlier changes.
  Task<Errno> ThenSyncBoth(Task<Errno> syncing) {
    const Errno synced = co_await syncing;
    KVFS_CO_RETURN_IF_ERROR(synced);
    co_return co_await FsyncDirectory(kRootIno);
  }
  Task<Errno> ReleaseStored(Ino ino, uint64_t handle) {
    auto held = private_.Find(ino);
    return held != nullptr ? private_.Release(std::move(held), handle)
                           : Of(ino)->Release(Stored(ino), Plain(handle));
  }
  Task<FsResult<OpenReply>> OpenStored(Ino ino, int flags, PathAttempt attempt, Credentials who) {
    auto held = FindPrivate(ino);
    return held != nullptr
               ? private_.Open(std::move(held), flags, attempt, who)
               : Shown(IsLocalIno(ino), Of(ino)->Open(Stored(ino), flags, attempt, who));
  }
  Task<FsResult<OpenReply>> OpenFile(Ino ino, int flags, PathAttempt attempt, Credentials who) {
    auto moved = moved_.FindOpen(ino);
    return moved != nullptr ? OpenMoved(std::move(moved), flags, attempt, who)
                            : OpenStored(ino, flags, attempt, who);
  }
  // The file may be a list that no name has needed yet, and that is about to be spoilt.
  Task<FsResult<OpenReply>> OpenAfterLists(Ino ino, int flags, PathAttempt attempt,
                                           Credentials who) {
    (void)co_await lists_.Get();
    co_return co_await OpenFile(ino, flags, attempt, who);
  }
  Task<FsResult<OpenReply>> OpenMoved(MovedFile file, int flags, PathAttempt attempt,
                                      Credentials who);
  Task<Errno> ReleaseMoved(MovedFile file, uint64_t handle);
  DirSink ShowingOriginals(DirSink sink);
  DirSink ShowingPrivateContent(DirSink sink);

  // These turn a store's reply into the kernel's.
  void ShowStored(bool is_local, Attr* attr) const {
    if (is_local) {
      attr->ino = ShownLocalIno(attr->ino);
    } else {
      shadows_.Overlay(attr);
      private_.Overlay(attr);
    }
  }
  // Returns the number that it has replaced by the original's, or 0.
  Ino ShowOriginal(Attr* attr) const {
    const Ino original = moved_.OriginalOf(attr->ino);
    attr->is_settled = attr->is_settled && original == 0;
    return original == 0 ? 0 : std::exchange(attr->ino, original);
  }
  void Show(bool is_local, Attr* attr) const {
    ShowStored(is_local, attr);
    ShowOriginal(attr);
  }
  static void Show(bool is_local, OpenReply* open) {
    open->handle |= is_local ? kLocalHandleBit : 0;
  }
  void Show(bool is_local, NodeReply* node) {
    ShowStored(is_local, &node->attr);
    if (const Ino copy = ShowOriginal(&node->attr); copy != 0) {
      Forget(copy, 1);
      node->is_provisional = true;
    }
  }
  void Show(bool is_local, CreateReply* created) const {
    ShowStored(is_local, &created->attr);
    Show(is_local, &created->open);
  }
  template <typename Reply>
  Task<FsResult<Reply>> AwaitShown(bool is_local, Task<FsResult<Reply>> call) {
    KVFS_CO_ASSIGN_OR_RETURN(Reply reply, co_await call);
    Show(is_local, &reply);
    co_return reply;
  }
  template <typename Reply>
  Task<FsResult<Reply>> Shown(bool is_local, Task<FsResult<Reply>> call) {
    return shadows_.vfs() == nullptr ? std::move(call) : AwaitShown(is_local, std::move(call));
  }

  VfsOptions Listening(VfsOptions options);
  void NoteName(Ino parent, ByteView name);
  Task<FsResult<NodeReply>> LookUpBoth(Ino parent, Bytes name, PathAttempt attempt);
  // Calls `make` with the store and the directory in which the name belongs.
  template <typename Reply, typename Call>
  Task<FsResult<Reply>> Make(Ino parent, Bytes name, bool is_directory, Call make);
  template <typename Reply, typename Call>
  Task<FsResult<Reply>> MakeAt(Side side, EntryName entry, Call make);
  // Follows a program's making of a name, or its rename to it.
  Task<void> NoteMade(EntryName entry, bool is_directory);
  Task<Errno> Remove(Ino parent, Bytes name, bool is_directory, PathAttempt attempt);
  Task<Errno> RenameAcross(EntryName from, EntryName to, Side target, RenameMode mode);
  // Precedes the removal of a shared directory. Fails with ENOTEMPTY if it has local children.
  Task<Errno> RemoveShadowAt(Ino parent, Bytes name);

  KernelRelay kernel_;
  const std::unique_ptr<Vfs> shared_;
  Namespace names_;
  const ListLoader::Warn warn_;
  ListLoader lists_;
  ShadowStore shadows_;
  KeptSides kept_;
  Border border_;
  MovedInodes moved_;
  BorderMover mover_;
  LocalPaths paths_;
  PrivateFiles private_;
  MixedListings listings_{&border_};
  LocalLocks locks_;
};

VfsOptions SplitVfsImpl::Listening(VfsOptions options) {
  options.on_changes = [this](const ForeignChanges& changes) {
    if (changes.everything || changes.homes.contains(kRootIno) ||
        changes.names.contains({kRootIno, Bytes(kIgnoreFileName)})) {
      lists_.NoteRenamed();
    }
    if (changes.everything ||
        std::ranges::any_of(changes.records, [](InodeRef ref) { return ref.ino == ref.home; })) {
      paths_.FollowSoon();
    }
    if (!changes.heirs.empty() && shadows_.vfs() != nullptr) {
      paths_.NoteUnion();
    }
    if (changes.everything || changes.history_setting) {
      paths_.FollowPeriodSoon();
    }
    SharedMatches* const matches = paths_.shared_matches();
    for (const auto& [directory, name] : changes.names) {
      matches->NoteName({directory, name});
    }
    for (const Ino directory : changes.homes) {
      matches->NoteDirectory(directory);
    }
    if (changes.everything) {
      matches->NoteDirectory(kRootIno);
    }
  };
  return options;
}

void SplitVfsImpl::NoteName(Ino parent, ByteView name) {
  if (parent == kRootIno && name == kIgnoreFileName) {
    lists_.NoteRenamed();
  }
  paths_.shared_matches()->NoteName({parent, Bytes(name)});
}

Task<Errno> SplitVfsImpl::Start(Credentials owner) {
  Errno started = co_await shadows_.Start();
  if (started.ok()) {
    started = co_await kept_.Load();
  }
  if (started.ok()) {
    started = co_await private_.Load();
  }
  if (started.ok()) {
    started = co_await shared_->Start(owner);
  }
  if (started.ok()) {
    co_await private_.Start();
    // A machine that has no tree yet cannot read the period. The job tries again, and reports it.
    if (const Errno followed = co_await paths_.history()->FollowPeriod(); !followed.ok()) {
      paths_.FollowPeriodSoon();
    }
    paths_.FollowSoon();
  } else {
    (void)co_await shadows_.Stop();  // nothing was written
  }
  co_return started;
}

Task<Errno> SplitVfsImpl::Stop() {
  moved_.Clear();
  const Errno held = co_await private_.Stop();
  const Errno stopped = co_await shared_->Stop();
  const Errno shared = held.ok() ? stopped : held;
  co_await paths_.Stop();
  const Errno local = co_await shadows_.Stop();
  co_return shared.ok() ? local : shared;
}

Task<Errno> SplitVfsImpl::FsyncDirectory(Ino ino) {
  if (!IsLocalIno(ino) && shadows_.vfs() != nullptr) {
    private_.NoteSync();
    const Errno synced = co_await shadows_.vfs()->FsyncDirectory(kRootIno);
    KVFS_CO_RETURN_IF_ERROR(synced);
  }
  co_return co_await Of(ino)->FsyncDirectory(Stored(ino));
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

// The kernel's handle is one of the original, which counts the opens and carries the locks.
Task<FsResult<OpenReply>> SplitVfsImpl::OpenMoved(MovedFile file, int flags, PathAttempt attempt,
                                                  Credentials who) {
  const auto guard = co_await file->mutex.Lock();
  const Ino ino = file->original->ino;
  if (file->copy != nullptr && (flags & O_TRUNC) != 0) {
    const Ino copy = file->copy->ino;
    const SetAttrRequest empty{.set_size = true};
    const auto emptied = co_await Of(copy)->SetAttr(Stored(copy), empty, who);
    KVFS_CO_RETURN_IF_ERROR(emptied.ok() ? Errno() : emptied.error());
  }
  KVFS_CO_ASSIGN_OR_RETURN(OpenReply open, co_await OpenStored(ino, flags, attempt, who));
  open.keep_cache = false;  // another machine may have changed the copy
  co_return open;
}

Task<Errno> SplitVfsImpl::ReleaseMoved(MovedFile file, uint64_t handle) {
  auto guard = co_await file->mutex.Lock();
  const Ino ino = file->original->ino;
  const Errno released = co_await ReleaseStored(ino, handle);
  if (file->copy == nullptr) {
    co_return released;
  }
  guard.Release();
  co_return co_await moved_.EndIfUnused(file.get(), /*awaits_retries=*/true);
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

Task<void> SplitVfsImpl::NoteMade(EntryName entry, bool is_directory) {
  // An existing name overrides the record.
  (void)co_await border_.KeepSide(entry, is_directory, Side::kNone);
  const Errno united = co_await paths_.path_mover()->UniteGroup(entry);
  if (!united.ok()) {
    warn_("cannot share the machine-local files of a database or git directory: " +
          ToJobStatus(united).message() + "; see `kvfs local list`");
  }
}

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
    co_return co_await border_.Refresh(entry.parent);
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
  KVFS_CO_RETURN_IF_ERROR(Errno(Stored(parent) == 0 ? ESTALE : 0));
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
  if (shadows_.vfs() == nullptr && lists_.is_known_absent() && !IsAlwaysLocal(to.name)) {
    co_return co_await RenameOn(Side::kShared, from, to, mode, attempt);
  }
  KVFS_CO_ASSIGN_OR_RETURN(const Border::Found source,
                           co_await border_.Find(from.parent, from.name));
  KVFS_CO_ASSIGN_OR_RETURN(const Side exception, co_await border_.ExceptionOf(from, source));
  const Side passed = SidePassedOn(from.name, to.name, source.side, exception);
  KVFS_CO_ASSIGN_OR_RETURN(const Side target,
                           co_await border_.SideFor(to, source.is_directory, passed));
  const bool crosses = (source.side == Side::kNone ? SideOf(parent) : source.side) != target;
  KVFS_CO_RETURN_IF_ERROR(Errno(crosses && mode == RenameMode::kExchange ? EXDEV : 0));
  auto renaming =
      crosses ? RenameAcross(from, to, target, mode) : RenameOn(target, from, to, mode, attempt);
  const Errno renamed = co_await renaming;
  if (target == Side::kShared && source.is_directory) {
    paths_.FollowSoon();
  }
  if (!renamed.ok() || mode == RenameMode::kExchange) {
    co_return renamed;
  }
  co_await NoteMade(to, source.is_directory);
  co_return co_await border_.KeepSide(from, /*is_directory=*/false,
                                      source.is_directory ? Side::kNone : exception);
}

}  // namespace

std::unique_ptr<SplitVfs> SplitVfs::Create(const SplitOptions& options, client::Client* client,
                                           env::Env env) {
  return std::make_unique<SplitVfsImpl>(options, client, env);
}

}  // namespace kvfs::fs
