#include "fs/vfs/local/split_vfs.h"

#include "fs/vfs/core/foreign_changes.h"
#include "fs/vfs/local/border_move.h"
#include "fs/vfs/local/local_locks.h"
#include "fs/vfs/local/mixed_listing.h"

namespace kvfs::fs {
namespace {

using Side = Border::Side;

constexpr uint64_t kLocalHandleBit = uint64_t{1} << 60;

uint64_t Plain(uint64_t handle) { return handle & ~kLocalHandleBit; }

template <typename T>
Task<T> Ready(T value) {
  co_return value;
}

class SplitVfsImpl final : public SplitVfs {
 public:
  SplitVfsImpl(const SplitOptions& options, client::Client* client, env::Env env)
      : shared_(Vfs::Create(Listening(options.shared), client, env)),
        names_({}, client, env, nullptr),
        list_(client, env, &names_, options.warn),
        shadows_(options.local, options.open_local, env, &kernel_),
        border_({shared_.get(), client, &names_, &list_, &shadows_}),
        paths_(&border_, env, options.shared.jobs, options.warn),
        mover_(this, env, &kernel_),
        locks_(env.scheduler) {}

  LocalPaths* local_paths() override { return &paths_; }
  Task<Errno> Start(Credentials owner) override;
  Task<Errno> Stop() override;

  // ---- Names ----

  Task<FsResult<NodeReply>> Lookup(Ino parent, Bytes name, PathAttempt attempt) override {
    return !IsLocalIno(parent) && shadows_.Find(parent) != 0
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
    return Make<NodeReply>(parent, name, false, [=, this](Vfs* side, Ino at) {
      return side == Of(ino) ? side->Link(Stored(ino), at, name)
                             : Ready<FsResult<NodeReply>>(Errno(Stored(ino) == 0 ? ESTALE : EXDEV));
    });
  }
  Task<FsResult<CreateReply>> CreateFile(Ino parent, Bytes name, uint32_t mode, int flags,
                                         Credentials who, PathAttempt attempt) override {
    return Make<CreateReply>(parent, name, false, [=](Vfs* side, Ino at) {
      return side->CreateFile(at, name, mode, flags, who, attempt);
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

  // ---- Calls on one inode ----

  void Forget(Ino ino, uint64_t count) override { Of(ino)->Forget(Known(ino), count); }
  bool MayKeepNames(Ino ino) const override {
    return IsLocalIno(ino) || shared_->MayKeepNames(ino);
  }
  uint64_t DirtyBytes(Ino ino) const override { return Of(ino)->DirtyBytes(Known(ino)); }
  bool IsOpen(Ino ino) const override { return Of(ino)->IsOpen(Known(ino)); }
  Task<FsResult<Attr>> PeekAttr(Ino ino) override {
    return Shown(IsLocalIno(ino), Of(ino)->PeekAttr(Known(ino)));
  }
  Task<FsResult<Attr>> GetAttr(Ino ino) override {
    return Shown(IsLocalIno(ino), Of(ino)->GetAttr(Stored(ino)));
  }
  Task<FsResult<Attr>> SetAttr(Ino ino, SetAttrRequest request, Credentials who) override {
    return Shown(IsLocalIno(ino), Of(ino)->SetAttr(Stored(ino), request, who));
  }
  Task<FsResult<Bytes>> ReadLink(Ino ino) override { return Of(ino)->ReadLink(Stored(ino)); }
  Task<FsResult<CreateReply>> CreateUnnamed(Ino ino, uint32_t mode, int flags,
                                            Credentials who) override {
    return Shown(IsLocalIno(ino), Of(ino)->CreateUnnamed(Stored(ino), mode, flags, who));
  }
  Task<FsResult<OpenReply>> Open(Ino ino, int flags, PathAttempt attempt,
                                 Credentials who) override {
    return Shown(IsLocalIno(ino), Of(ino)->Open(Stored(ino), flags, attempt, who));
  }
  Task<FsResult<ReadPieces>> Read(Ino ino, uint64_t handle, uint64_t offset,
                                  uint64_t size) override {
    return Of(ino)->Read(Stored(ino), Plain(handle), offset, size);
  }
  Task<FsResult<uint64_t>> Write(Ino ino, uint64_t handle, uint64_t offset, Bytes data,
                                 WriteOptions options) override {
    return Of(ino)->Write(Stored(ino), Plain(handle), offset, std::move(data),
                          IsLocalIno(ino) ? WriteOptions() : options);
  }
  Task<Errno> Flush(Ino ino, uint64_t handle) override {
    return Of(ino)->Flush(Stored(ino), Plain(handle));
  }
  Task<Errno> Release(Ino ino, uint64_t handle) override {
    if (IsLocalIno(ino)) {
      locks_.Release(ino, handle);
    }
    return Of(ino)->Release(Stored(ino), Plain(handle));
  }
  Task<Errno> Fsync(Ino ino, uint64_t handle, bool data_only) override {
    return Of(ino)->Fsync(Stored(ino), Plain(handle), data_only);
  }
  Task<Errno> Fallocate(Ino ino, uint64_t handle, int mode, uint64_t offset,
                        uint64_t size) override {
    return Of(ino)->Fallocate(Stored(ino), Plain(handle), mode, offset, size);
  }
  Task<FsResult<uint64_t>> Seek(Ino ino, uint64_t handle, uint64_t offset, int whence) override {
    return Of(ino)->Seek(Stored(ino), Plain(handle), offset, whence);
  }
  Task<Errno> SetXattr(Ino ino, Bytes name, Bytes value, int flags, bool kill_sgid) override {
    return Of(ino)->SetXattr(Stored(ino), std::move(name), std::move(value), flags, kill_sgid);
  }
  Task<FsResult<Bytes>> GetXattr(Ino ino, Bytes name) override {
    return Of(ino)->GetXattr(Stored(ino), std::move(name));
  }
  Task<FsResult<std::vector<Bytes>>> ListXattrs(Ino ino) override {
    return Of(ino)->ListXattrs(Stored(ino));
  }
  Task<Errno> RemoveXattr(Ino ino, Bytes name) override {
    return Of(ino)->RemoveXattr(Stored(ino), std::move(name));
  }
  bool IsStale(uint64_t handle) override { return shared_->IsStale(handle); }
  bool IsFenced(uint64_t handle) override { return shared_->IsFenced(handle); }
  // After EXDEV the kernel copies the bytes itself.
  Task<FsResult<uint64_t>> CopyRange(Ino from, uint64_t from_offset, Ino to, uint64_t to_offset,
                                     uint64_t size) override {
    return Of(from) == Of(to)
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
    return IsLocalIno(ino)
               ? listings_.ReadLocal(Stored(ino), handle, cookie, with_attrs, std::move(sink))
               : listings_.ReadShared(Stored(ino), handle, cookie, with_attrs, std::move(sink));
  }
  Task<Errno> ReleaseDirectory(Ino ino, uint64_t handle) override {
    if (!IsLocalIno(ino)) {
      listings_.ReleaseShared(handle);
    }
    return Of(ino)->ReleaseDirectory(Known(ino), handle);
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
                           : shared_->SetLock(ino, handle, request, wait);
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
    return Of(ino)->DropLocks(Known(ino), owner);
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
    return shared_->WhileStill(std::move(work));
  }
  Task<void> ForgetName(Ino directory, Bytes name) override {
    NoteName(directory, name);
    return shared_->ForgetName(directory, std::move(name));
  }
  Quotas* quotas() override { return shared_->quotas(); }
  history::History* history() override { return shared_->history(); }
  OnDemand* on_demand() override { return shared_->on_demand(); }
  Task<Errno> RunWorkNow() override { return shared_->RunWorkNow(); }
  Stats GetStats() const override { return shared_->GetStats(); }

 private:
  Vfs* Of(Ino ino) const { return IsLocalIno(ino) ? shadows_.vfs() : shared_.get(); }
  static Ino Known(Ino ino) { return IsLocalIno(ino) ? StoredLocalIno(ino) : ino; }
  // Neither store knows the number 0, so both answer ESTALE for it.
  Ino Stored(Ino ino) { return mover_.IsReplaced(ino) ? 0 : Known(ino); }

  // These turn a store's reply into the kernel's.
  void Show(bool is_local, Attr* attr) const {
    if (is_local) {
      attr->ino = ShownLocalIno(attr->ino);
    } else {
      shadows_.Overlay(attr);
    }
  }
  static void Show(bool is_local, OpenReply* open) {
    open->handle |= is_local ? kLocalHandleBit : 0;
  }
  void Show(bool is_local, NodeReply* node) const { Show(is_local, &node->attr); }
  void Show(bool is_local, CreateReply* created) const {
    Show(is_local, &created->attr);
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
  template <typename Reply, typename Maker>
  Task<FsResult<Reply>> Make(Ino parent, Bytes name, bool is_directory, Maker make);
  Task<Errno> Remove(Ino parent, Bytes name, bool is_directory, PathAttempt attempt);
  // Precedes the removal of a shared directory. Fails with ENOTEMPTY if it has local children.
  Task<Errno> RemoveShadowAt(Ino parent, Bytes name);
  // Returns the sides of a rename's source and destination.
  Task<FsResult<std::pair<Side, Side>>> SidesOf(const EntryName* from, const EntryName* to);
  Task<Errno> RenameLocal(const EntryName* from, const EntryName* to, RenameMode mode);

  KernelRelay kernel_;
  const std::unique_ptr<Vfs> shared_;
  Namespace names_;
  IgnoreFile list_;
  ShadowStore shadows_;
  Border border_;
  LocalPaths paths_;
  BorderMover mover_;
  MixedListings listings_{shared_.get(), &shadows_};
  LocalLocks locks_;
};

VfsOptions SplitVfsImpl::Listening(VfsOptions options) {
  options.on_changes = [this](const ForeignChanges& changes) {
    if (changes.everything || changes.homes.contains(kRootIno) ||
        changes.names.contains({kRootIno, Bytes(kIgnoreFileName)})) {
      list_.NoteRenamed();
    }
    if (changes.everything ||
        std::ranges::any_of(changes.records, [](InodeRef ref) { return ref.ino == ref.home; })) {
      paths_.FollowSoon();
    }
  };
  return options;
}

void SplitVfsImpl::NoteName(Ino parent, ByteView name) {
  if (parent == kRootIno && name == kIgnoreFileName) {
    list_.NoteRenamed();
  }
}

Task<Errno> SplitVfsImpl::Start(Credentials owner) {
  Errno started = co_await shadows_.Start();
  if (started.ok()) {
    started = co_await shared_->Start(owner);
  }
  if (started.ok()) {
    paths_.FollowSoon();
  } else {
    (void)co_await shadows_.Stop();  // nothing was written
  }
  co_return started;
}

Task<Errno> SplitVfsImpl::Stop() {
  const Errno shared = co_await shared_->Stop();
  co_await paths_.Stop();
  const Errno local = co_await shadows_.Stop();
  co_return shared.ok() ? local : shared;
}

Task<Errno> SplitVfsImpl::FsyncDirectory(Ino ino) {
  if (!IsLocalIno(ino) && shadows_.vfs() != nullptr) {
    const Errno synced = co_await shadows_.vfs()->FsyncDirectory(kRootIno);
    KVFS_CO_RETURN_IF_ERROR(synced);
  }
  co_return co_await Of(ino)->FsyncDirectory(Stored(ino));
}

Task<FsResult<NodeReply>> SplitVfsImpl::LookUpBoth(Ino parent, Bytes name, PathAttempt attempt) {
  const auto local = co_await Shown(true, shadows_.vfs()->Lookup(shadows_.Find(parent), name));
  if (local.ok() || (local.error() != Errno(ENOENT) && local.error() != Errno(ESTALE))) {
    co_return local;
  }
  co_return co_await Shown(false, shared_->Lookup(parent, std::move(name), attempt));
}

template <typename Reply, typename Maker>
Task<FsResult<Reply>> SplitVfsImpl::Make(Ino parent, Bytes name, bool is_directory, Maker make) {
  if (IsLocalIno(parent) || Stored(parent) == 0) {
    co_return co_await Shown(IsLocalIno(parent), make(Of(parent), Stored(parent)));
  }
  KVFS_CO_ASSIGN_OR_RETURN(const Side side, co_await border_.SideFor(parent, name, is_directory));
  // Failures after the name is made are not the call's. The next pass of LocalPaths reports them.
  if (side == Side::kShared) {
    auto made = co_await make(shared_.get(), parent);
    NoteName(parent, name);
    if (is_directory && paths_.Awaits(name)) {
      (void)co_await paths_.Follow();
      paths_.FollowSoon();
    }
    co_return made;
  }
  const auto guard = co_await shadows_.Lock();
  KVFS_CO_ASSIGN_OR_RETURN(const Ino shadow, co_await border_.PrepareParent(parent));
  auto made = co_await Shown(true, make(shadows_.vfs(), shadow));
  (void)co_await shadows_.Refresh(parent);
  co_return made;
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

Task<Errno> SplitVfsImpl::Remove(Ino parent, Bytes name, bool is_directory, PathAttempt attempt) {
  const auto remove = is_directory ? &Vfs::RemoveDirectory : &Vfs::Unlink;
  if (IsLocalIno(parent)) {
    co_return co_await (shadows_.vfs()->*remove)(Stored(parent), std::move(name), attempt);
  }
  KVFS_CO_ASSIGN_OR_RETURN(const Border::Found found, co_await border_.FindLocal(parent, name));
  Errno done;
  if (found.side == Side::kLocal) {
    const auto guard = co_await shadows_.Lock();
    done = co_await (shadows_.vfs()->*remove)(shadows_.Find(parent), name, attempt);
    KVFS_CO_RETURN_IF_ERROR(done);
    co_return co_await shadows_.Refresh(parent);
  }
  if (is_directory) {
    done = co_await RemoveShadowAt(parent, name);
    KVFS_CO_RETURN_IF_ERROR(done);
  }
  done = co_await (shared_.get()->*remove)(Stored(parent), name, attempt);
  NoteName(parent, name);
  co_return done;
}

Task<FsResult<std::pair<Side, Side>>> SplitVfsImpl::SidesOf(const EntryName* from,
                                                            const EntryName* to) {
  if (shadows_.vfs() == nullptr && list_.is_known_absent()) {
    co_return std::pair(Side::kShared, Side::kShared);
  }
  KVFS_CO_ASSIGN_OR_RETURN(const Border::Found source,
                           co_await border_.Find(from->parent, from->name));
  KVFS_CO_ASSIGN_OR_RETURN(Side side,
                           co_await border_.SideFor(to->parent, to->name, source.is_directory));
  if (source.side == Side::kShared && side == Side::kLocal && !IsLocalIno(to->parent)) {
    // What was shared before its pattern was added stays so.
    KVFS_CO_ASSIGN_OR_RETURN(const bool matches, co_await border_.Matches(from->parent, from->name,
                                                                          source.is_directory));
    KVFS_CO_ASSIGN_OR_RETURN(const Border::Found target,
                             co_await border_.FindLocal(to->parent, to->name));
    side = matches && target.side == Side::kNone ? Side::kShared : side;
  }
  if (source.side == Side::kShared && source.is_directory) {
    paths_.FollowSoon();
  }
  co_return std::pair(
      source.side == Side::kLocal || IsLocalIno(from->parent) ? Side::kLocal : Side::kShared, side);
}

Task<Errno> SplitVfsImpl::RenameLocal(const EntryName* from, const EntryName* to, RenameMode mode) {
  const auto guard = co_await shadows_.Lock();
  KVFS_CO_ASSIGN_OR_RETURN(const Ino parent, co_await border_.PrepareParent(to->parent));
  Errno done = co_await shadows_.vfs()->Rename(border_.LocalParent(from->parent), from->name,
                                               parent, to->name, mode);
  KVFS_CO_RETURN_IF_ERROR(done);
  done = co_await shadows_.Refresh(from->parent);
  KVFS_CO_RETURN_IF_ERROR(done);
  co_return co_await shadows_.Refresh(to->parent);
}

Task<Errno> SplitVfsImpl::Rename(Ino parent, Bytes name, Ino new_parent, Bytes new_name,
                                 RenameMode mode, PathAttempt attempt) {
  if (Stored(parent) == 0 || Stored(new_parent) == 0) {
    co_return ESTALE;
  }
  if (IsLocalIno(parent) && IsLocalIno(new_parent)) {
    co_return co_await shadows_.vfs()->Rename(Known(parent), name, Known(new_parent), new_name,
                                              mode, attempt);
  }
  const EntryName from{parent, std::move(name)};
  const EntryName to{new_parent, std::move(new_name)};
  KVFS_CO_ASSIGN_OR_RETURN(const auto sides, co_await SidesOf(&from, &to));
  if (sides.first != sides.second) {
    KVFS_CO_RETURN_IF_ERROR(Errno(mode == RenameMode::kExchange ? EXDEV : 0));
    co_return co_await mover_.Move(from, to, sides.second == Side::kLocal, mode);
  }
  if (sides.first == Side::kLocal) {
    co_return co_await RenameLocal(&from, &to, mode);
  }
  Errno done;
  if (mode == RenameMode::kReplace) {
    done = co_await RemoveShadowAt(to.parent, to.name);
    KVFS_CO_RETURN_IF_ERROR(done);
  }
  done = co_await shared_->Rename(from.parent, from.name, to.parent, to.name, mode, attempt);
  NoteName(from.parent, from.name);
  NoteName(to.parent, to.name);
  co_return done;
}

}  // namespace

std::unique_ptr<SplitVfs> SplitVfs::Create(const SplitOptions& options, client::Client* client,
                                           env::Env env) {
  return std::make_unique<SplitVfsImpl>(options, client, env);
}

}  // namespace kvfs::fs
