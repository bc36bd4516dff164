// SplitVfsImpl: passes each call to the shared store or to the machine-local one, and turns the
// store's reply into the kernel's. Only its own source files include this:
//
//   split_vfs.cc        start, stop, and what other machines change
//   split_vfs_names.cc  calls on names, which choose a side
//   split_vfs_files.cc  calls on one inode, which has its side already
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <type_traits>
#include <utility>
#include <vector>

#include "fs/local/border_move.h"
#include "fs/local/local_locks.h"
#include "fs/local/mixed_listing.h"
#include "fs/local/private_files.h"
#include "fs/local/split_vfs.h"

namespace kvfs::fs {

class SplitVfsImpl final : public SplitVfs {
 public:
  SplitVfsImpl(const SplitOptions& options, client::Client* client, env::Env env)
      : shared_(Vfs::Create(Listening(options.shared), client, env)),
        names_({}, client, env, nullptr),
        warn_(options.warn),
        lists_({this, client, &names_, &shadows_, options.warn,
                [this](Ino directory) { paths_.shared_matches()->NoteDirectory(directory); },
                [this] { paths_.LoadListsSoon(); }},
               env),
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

  Task<FsResult<NodeReply>> Lookup(Ino parent, Bytes name, PathAttempt attempt) override;
  Task<FsResult<NodeReply>> MakeNode(Ino parent, Bytes name, uint32_t mode, uint64_t rdev,
                                     Credentials who) override;
  Task<FsResult<NodeReply>> MakeDirectory(Ino parent, Bytes name, uint32_t mode,
                                          Credentials who) override;
  Task<FsResult<NodeReply>> MakeSymlink(Ino parent, Bytes name, Bytes target,
                                        Credentials who) override;
  Task<FsResult<NodeReply>> Link(Ino ino, Ino parent, Bytes name) override;
  Task<FsResult<CreateReply>> CreateFile(Ino parent, Bytes name, uint32_t mode, int flags,
                                         Credentials who, PathAttempt attempt) override;
  Task<Errno> Unlink(Ino parent, Bytes name, PathAttempt attempt) override {
    return Remove(parent, std::move(name), false, attempt);
  }
  Task<Errno> RemoveDirectory(Ino parent, Bytes name, PathAttempt attempt) override {
    return Remove(parent, std::move(name), true, attempt);
  }
  Task<Errno> Rename(Ino parent, Bytes name, Ino new_parent, Bytes new_name, RenameMode mode,
                     PathAttempt attempt) override;

  Task<FsResult<NodeReply>> LookUpOn(Side side, EntryName entry) override;
  Task<FsResult<NodeReply>> MakeOn(Side side, EntryName entry, Maker make) override;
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
  Task<FsResult<Attr>> PeekAttr(Ino ino) override;
  Task<FsResult<Attr>> PeekStored(Ino ino) override;
  Task<FsResult<Attr>> GetAttr(Ino ino) override;
  Task<FsResult<Attr>> SetAttr(Ino ino, SetAttrRequest request, Credentials who,
                               uint64_t handle) override;
  Task<FsResult<Bytes>> ReadLink(Ino ino) override { return Of(ino)->ReadLink(Stored(ino)); }
  Task<FsResult<CreateReply>> CreateUnnamed(Ino ino, uint32_t mode, int flags,
                                            Credentials who) override;
  Task<FsResult<OpenReply>> Open(Ino ino, int flags, PathAttempt attempt, Credentials who) override;
  Task<FsResult<ReadPieces>> Read(Ino ino, uint64_t handle, uint64_t offset,
                                  uint64_t size) override;
  Task<FsResult<uint64_t>> Write(Ino ino, uint64_t handle, uint64_t offset, Bytes data,
                                 WriteOptions options) override;
  Task<Errno> Flush(Ino ino, uint64_t handle, uint32_t pid) override;
  Task<Errno> Release(Ino ino, uint64_t handle) override;
  Task<Errno> Fsync(Ino ino, uint64_t handle, bool data_only) override;
  Task<Errno> Fallocate(Ino ino, uint64_t handle, int mode, uint64_t offset,
                        uint64_t size) override;
  Task<FsResult<uint64_t>> Seek(Ino ino, uint64_t handle, uint64_t offset, int whence) override;
  Task<Errno> SetXattr(Ino ino, Bytes name, Bytes value, int flags, bool kill_sgid) override;
  Task<FsResult<Bytes>> GetXattr(Ino ino, Bytes name) override;
  Task<FsResult<std::vector<Bytes>>> ListXattrs(Ino ino) override;
  Task<Errno> RemoveXattr(Ino ino, Bytes name) override;
  bool IsFenced(uint64_t handle) override { return shared_->IsFenced(handle); }
  Task<FsResult<uint64_t>> CopyRange(Ino from, uint64_t from_offset, Ino to, uint64_t to_offset,
                                     uint64_t size, CopyHandles handles) override;

  // ---- Directories ----

  Task<FsResult<uint64_t>> OpenDirectory(Ino ino) override {
    return Of(ino)->OpenDirectory(Stored(ino));
  }
  Task<Errno> ReadDirectory(Ino ino, uint64_t handle, uint64_t cookie, bool with_attrs,
                            DirSink sink) override;
  Task<Errno> ReleaseDirectory(Ino ino, uint64_t handle) override {
    return Of(ino)->ReleaseDirectory(InoInStore(ino), handle);
  }
  Task<Errno> FsyncDirectory(Ino ino) override;

  // ---- Locks ----

  Task<FsResult<std::optional<FileLock>>> TestLock(Ino ino, LockRequest request) override;
  Task<Errno> SetLock(Ino ino, uint64_t handle, LockRequest request,
                      std::shared_ptr<LockWait> wait) override;
  Task<Errno> ClearLock(Ino ino, uint64_t handle, LockRequest request) override;
  Task<void> DropLocks(Ino ino, uint64_t owner) override;
  void EndLockWaits() override;

  // ---- The whole mount ----

  Task<FsResult<FsSpace>> StatFs() override { return shared_->StatFs(); }
  void SetKernelCache(KernelCache* kernel) override;
  void SetEchoSink(EchoSink* sink) override { shared_->SetEchoSink(sink); }
  Task<Errno> WhileStill(std::function<Task<Errno>()> work) override;
  Task<Errno> WriteBack() override;
  std::vector<InodeRef> HeldFiles() const override { return shared_->HeldFiles(); }
  Task<Errno> EndHolds() override { return shared_->EndHolds(); }
  Task<void> ForgetName(Ino directory, Bytes name) override;
  Quotas* quotas() override { return shared_->quotas(); }
  history::History* history() override { return shared_->history(); }
  OnDemand* on_demand() override { return shared_->on_demand(); }
  Task<Errno> RunWorkNow() override { return shared_->RunWorkNow(); }
  void ReleaseMemory() override;
  void LimitInodes(uint64_t limit) override;
  Stats GetStats() const override { return shared_->GetStats(); }

 private:
  using MovedFile = std::shared_ptr<MovedInodes::OpenFile>;

  // Marks the handles of the local store, whose numbers overlap with those of the shared one.
  static constexpr uint64_t kLocalHandleBit = uint64_t{1} << 60;

  static uint64_t Plain(uint64_t handle) { return handle & ~kLocalHandleBit; }
  template <typename T>
  static Task<T> Ready(T value) {
    co_return value;
  }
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
  Task<Errno> ThenSyncBoth(Task<Errno> syncing);
  Task<Errno> ReleaseStored(Ino ino, uint64_t handle);
  Task<FsResult<OpenReply>> OpenStored(Ino ino, int flags, PathAttempt attempt, Credentials who);
  Task<FsResult<OpenReply>> OpenFile(Ino ino, int flags, PathAttempt attempt, Credentials who);
  Task<FsResult<OpenReply>> OpenAfterLists(Ino ino, int flags, PathAttempt attempt,
                                           Credentials who);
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
  // Call it after a change of a local name. If a merge has united its directory with another, the
  // kernel applies the change only to the one that the program stands in.
  void ShowInUnion(const EntryName& entry);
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
  // Follows the move of a shared entry, which may have been one to the desktop's trash.
  Task<Errno> ShareTrashInfo(EntryName moved);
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

}  // namespace kvfs::fs
