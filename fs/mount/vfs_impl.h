// VfsImpl: the Vfs, in parts by topic: vfs.cc (life, work), vfs_names.cc (names),
// vfs_files.cc (open files), vfs_attributes.cc (attributes, xattrs),
// vfs_directories.cc (reading directories); for a shared store also vfs_foreign.cc.
#pragma once

#include <atomic>
#include <map>
#include <memory>
#include <set>

#include "fs/resolver/conflict_resolver.h"
#include "fs/mount/conflict_watch.h"
#include "fs/resolver/job_runner.h"
#include "fs/names/namespace.h"
#include "fs/cache/on_demand.h"
#include "fs/mount/open/atime_queue.h"
#include "fs/mount/open/closing_holds.h"
#include "fs/mount/open/database_access.h"
#include "fs/mount/derived_conflicts.h"
#include "fs/mount/coherence/directory_moves.h"
#include "fs/mount/events/file_events.h"
#include "fs/mount/coherence/foreign_changes.h"
#include "fs/programs/git_index.h"
#include "fs/mount/open/handle_table.h"
#include "fs/mount/coherence/inode_table.h"
#include "fs/mount/coherence/invalidator.h"
#include "fs/mount/coherence/kernel_view.h"
#include "fs/mount/coherence/late_replies.h"
#include "fs/mount/open/linkable_files.h"
#include "fs/mount/open/lock_fence.h"
#include "fs/mount/open_checks.h"
#include "fs/mount/open/open_set.h"
#include "fs/mount/coherence/strong_set.h"
#include "fs/mount/vfs.h"
#include "fs/files/file_manager.h"
#include "fs/gc/scheduled_sweep.h"
#include "fs/history/restore/group_restorer.h"
#include "fs/history/restore/history.h"
#include "fs/history/restore/object_keeper.h"
#include "fs/history/restore/room_making_client.h"
#include "fs/programs/push_keeper.h"
#include "fs/subtrees/quota_recounter.h"
#include "fs/subtrees/quotas.h"
#include "fs/subtrees/trash.h"
#include "fs/programs/unit_keeper.h"
#include "fs/mount/announcing_client.h"
#include "fs/mount/gated_client.h"
#include "kvcore/env/background_job.h"
#include "kvcore/env/task_set.h"

namespace kvfs::fs {

class VfsImpl final : public Vfs {
 public:
  VfsImpl(const VfsOptions& options, client::Client* client, env::Env env);

  Task<Errno> Start(Credentials owner) override;
  Task<Errno> Stop() override;

  Task<FsResult<NodeReply>> Lookup(Ino parent, Bytes name, PathAttempt attempt) override;
  void Forget(Ino ino, uint64_t count) override;
  bool MayKeepNames(Ino directory) const override {
    const auto ref = inodes_.Find(directory);
    return ref ? !strong_.Has(ref->ino) && inodes_.HeirOf(*ref) == *ref : !strong_.Has(directory);
  }
  Ino HeirOf(Ino directory) const override { return inodes_.HeirOf({directory, directory}).ino; }
  bool ReportsAllChanges() const override {
    const client::LocalReplica* const replica = store_.local_replica;
    return replica != nullptr ? replica->has_tree() : !policy_.has_other_writers;
  }
  Task<FsResult<Attr>> GetAttr(Ino ino) override { return ReadAttr(ino, /*for_kernel=*/true); }
  Task<FsResult<Attr>> PeekAttr(Ino ino) override { return ReadAttr(ino, /*for_kernel=*/false); }
  Task<FsResult<Attr>> SetAttr(Ino ino, SetAttrRequest request, Credentials who,
                               uint64_t handle) override;
  Task<FsResult<Bytes>> ReadLink(Ino ino) override;
  Task<FsResult<NodeReply>> MakeNode(Ino parent, Bytes name, uint32_t mode, uint64_t rdev,
                                     Credentials who) override;
  Task<FsResult<NodeReply>> MakeDirectory(Ino parent, Bytes name, uint32_t mode,
                                          Credentials who) override;
  Task<FsResult<NodeReply>> MakeSymlink(Ino parent, Bytes name, Bytes target,
                                        Credentials who) override;
  Task<FsResult<NodeReply>> Link(Ino ino, Ino new_parent, Bytes new_name) override;
  Task<Errno> Unlink(Ino parent, Bytes name, PathAttempt attempt) override;
  Task<Errno> RemoveDirectory(Ino parent, Bytes name, PathAttempt attempt) override;
  Task<Errno> Rename(Ino parent, Bytes name, Ino new_parent, Bytes new_name, RenameMode mode,
                     PathAttempt attempt) override;

  Task<FsResult<CreateReply>> CreateFile(Ino parent, Bytes name, uint32_t mode, int flags,
                                         Credentials who, PathAttempt attempt) override;
  Task<FsResult<CreateReply>> CreateUnnamed(Ino parent, uint32_t mode, int flags,
                                            Credentials who) override;
  Task<FsResult<OpenReply>> Open(Ino ino, int flags, PathAttempt attempt, Credentials who) override;
  Task<FsResult<ReadPieces>> Read(Ino ino, uint64_t handle, uint64_t offset,
                                  uint64_t size) override;
  Task<FsResult<uint64_t>> Write(Ino ino, uint64_t handle, uint64_t offset, Bytes data,
                                 WriteOptions options) override;
  Task<Errno> Flush(Ino ino, uint64_t handle, uint32_t pid) override;
  Task<Errno> Release(Ino ino, uint64_t handle) override;
  Task<Errno> Fsync(Ino ino, uint64_t handle, bool data_only) override;
  bool IsFenced(uint64_t handle) override;
  Task<Errno> Fallocate(Ino ino, uint64_t handle, int mode, uint64_t offset,
                        uint64_t size) override;
  Task<FsResult<uint64_t>> Seek(Ino ino, uint64_t handle, uint64_t offset, int whence) override;
  Task<FsResult<uint64_t>> CopyRange(Ino from, uint64_t from_offset, Ino to, uint64_t to_offset,
                                     uint64_t size, CopyHandles handles) override;

  Task<FsResult<std::optional<FileLock>>> TestLock(Ino ino, LockRequest request) override;
  Task<Errno> SetLock(Ino ino, uint64_t handle, LockRequest request,
                      std::shared_ptr<LockWait> wait) override;
  Task<Errno> ClearLock(Ino ino, uint64_t handle, LockRequest request) override;
  Task<void> DropLocks(Ino ino, uint64_t owner) override;
  void EndLockWaits() override;

  Task<FsResult<uint64_t>> OpenDirectory(Ino ino) override;
  Task<Errno> ReadDirectory(Ino ino, uint64_t handle, uint64_t cookie, bool with_attrs,
                            DirSink sink) override;
  Task<Errno> ReleaseDirectory(Ino ino, uint64_t handle) override;
  Task<Errno> FsyncDirectory(Ino ino) override;

  Task<FsResult<FsSpace>> StatFs() override;

  Task<Errno> SetXattr(Ino ino, Bytes name, Bytes value, int flags, bool kill_sgid) override;
  Task<FsResult<Bytes>> GetXattr(Ino ino, Bytes name) override;
  Task<FsResult<std::vector<Bytes>>> ListXattrs(Ino ino) override;
  Task<Errno> RemoveXattr(Ino ino, Bytes name) override;

  void SetKernelCache(KernelCache* kernel) override { kernel_.Attach(kernel); }
  void SetEchoSink(EchoSink* sink) override { events_.SetSink(sink); }
  Task<Errno> WhileStill(std::function<Task<Errno>()> work) override;
  Task<Errno> WriteBack() override;
  std::vector<InodeRef> HeldFiles() const override;
  Task<Errno> EndHolds() override { return files_->EndHolds(); }
  Task<void> ForgetName(Ino directory, Bytes name) override {
    return kernel_.ForgetName(directory, std::move(name));
  }
  Quotas* quotas() override { return &quotas_; }
  history::History* history() override { return &history_; }
  OnDemand* on_demand() override { return on_demand_.get(); }
  Task<Errno> RunWorkNow() override;
  uint64_t DirtyBytes(Ino ino) const override;
  bool IsOpen(Ino ino) const override { return open_set_.IsOpen(ino); }
  void ReleaseMemory() override { files_->DropCachedChunks(); }
  void LimitInodes(uint64_t limit) override { kernel_.LimitInodes(limit); }
  Stats GetStats() const override;

 private:
  // Taken before a request reads the store, to tell whether its reply may be outdated.
  struct ReadMark {
    uint64_t released = 0;  // as in FileManager::Overlay
    uint64_t changes = 0;   // as in LateReplies
  };
  ReadMark BeginRead() const { return {files_->ReleasedCount(), late_replies_.Mark()}; }

  history::Parts HistoryParts();
  UnitKeeper::Parts UnitParts();
  // A shared mount learns of these commits as it does of another mount's.
  client::Client* RewindClient() { return policy_.has_other_writers ? &announcing_ : client_; }

  // Where the inode lies; ESTALE if the kernel was never told of it.
  FsResult<InodeRef> Ref(Ino ino);
  // The answer that hands an inode to the kernel: counts a lookup.
  // EIO: the kernel knows another inode by its number.
  FsResult<NodeReply> Tell(const EntryName& entry, const NodeInfo& node, ReadMark mark);
  // What is buffered or queued here, over attributes from the store.
  void OverlayBuffered(Attr* attr, ReadMark mark, bool for_kernel = true);
  // The same for the reply to SETATTR.
  Attr TellChanged(Attr attr, ReadMark mark);
  Task<FsResult<Attr>> ReadAttr(Ino ino, bool for_kernel);
  // The answer that hands a new inode to the kernel.
  FsResult<NodeReply> TellMade(const EntryName& entry, const NodeInfo& node, ReadMark mark);
  // What the kernel believes the entry to lead to, if it may still be told to look again.
  ExpectedInode CachedInode(const EntryName& entry, PathAttempt attempt);
  // After a name, perhaps the last, was taken from an inode.
  // For the file that the kernel has under this name; null if there is none.
  std::shared_ptr<const InodeRef> AnnounceRemoval(const EntryName& entry);
  void NoteRemoved(const Removed& removed);
  // Before a file loses its content, for whoever wants it back. An error: it is not to lose it.
  Task<Errno> KeepInTrash(InodeRef file, bool is_deleted);
  // The same for the file that a name leads to, if it does.
  Task<Errno> KeepNamed(InodeRef dir, Bytes name);
  Task<Errno> PublishNamed(InodeRef dir, Bytes name);
  // Has an orphan taken apart once nobody can reach it any more.
  void ReclaimIfDue(Ino ino);
  // Opens by place; ENOENT if the inode is gone.
  Task<FsResult<OpenReply>> OpenRef(InodeRef ref, OpenIntent intent);
  WriterRule WriterRuleOf(InodeRef ref) const;
  bool MayHoldNewFile(InodeRef dir, ByteView name, int flags) const;
  Task<FsResult<CreateReply>> TryCreate(InodeRef dir, Bytes name, uint32_t mode, int flags,
                                        Credentials who);
  Task<FsResult<CreateReply>> TryOpenExisting(InodeRef dir, Bytes name, OpenIntent intent);
  // Reads a file, and holds back a short result until the kernel's size ends there too.
  Task<FsResult<ReadPieces>> ReadForKernel(InodeRef ref, uint64_t offset, uint64_t size);
  // Waits briefly until the parts of a parallel append that precede `offset` have arrived.
  Task<void> AwaitEarlierParts(OpenFile* file, uint64_t offset);

  // ---- files that begin without a name (vfs_unnamed.cc)
  Task<FsResult<NodeReply>> LinkUnnamed(InodeRef ref, InodeRef dir, Bytes name);
  // Gives up the linkable files that the kernel has forgotten, or all of them. One that fails stays
  // listed for the next call.
  Task<void> AbandonUnnamed(bool is_stopping);

  // ---- what other mounts do (vfs_foreign.cc)
  FileEvents::Parts EventParts();
  LateReplies::Parts LateReplyParts();
  void OnChanges(const std::vector<client::Change>& changes);
  // If the commit has put another unit in the place of one, lets the kernel take it for the same
  // directory. A working directory or bind mount then follows the name.
  void FollowUnits(const std::vector<client::Change>& changes);
  // The kernel applies a change in a union's hidden member `parent` only to that member. Returns a
  // guard that invalidates the name in the union `dir`; null for any other directory.
  std::shared_ptr<void> GuardUnion(Ino parent, InodeRef dir, const Bytes& name);

  // Whether the handle has lost a lock or a conflict.
  bool IsStale(uint64_t handle);
  // All that was locked through the handle.
  Task<void> DropLocksOf(InodeRef ref, uint64_t handle);
  env::BackgroundJob::Spec RenewalSpec();
  Task<env::PassResult> RenewLocks();
  // As in history::Parts.
  Task<FsResult<std::optional<Bytes>>> LockedOn(InodeRef ref);
  // As in UnitKeeper::Parts.
  Task<Errno> CatchUpWithLocks(InodeRef ref);
  // Commits what was written under the file's locks. fsync or close reports an error.
  Task<void> PublishLocked(InodeRef ref, FileHandle handle);
  // Lets the next holder of a lock see the files that were written and closed under it.
  Task<void> EndClosedHolds();
  // Whether the handle has only seen the hold of another, as that of touch(1) has. Closing it then
  // says nothing about the writer.
  bool IsBesideHold(const OpenFile& file) const;

  // Commits a WAL if the write that ends at `end` has completed a transaction.
  Task<Errno> FlushTransaction(InodeRef wal, uint64_t handle, uint64_t end);

  // Makes the kernel send the pages that programs have changed, as through mmap. Fails if one of
  // them is refused. Not for the handler of a request.
  Task<Errno> WriteBackPages();

  bool is_read_only_member() const;
  // Numbers for new files are had from a majority only: some are, before the network breaks.
  Task<void> TakeNumbers();
  // The periodic job: the work index, and access times.
  env::BackgroundJob::Spec WorkSpec();
  Task<env::PassResult> RunWork();
  // As FileManager::RunDueWork(), for all kinds of job. `is_forced` is as for JobRunner::Run().
  Task<FsResult<bool>> RunDueWork(bool is_forced);
  // Returns how long an idle mount can do without RunWork(), which last began at `began_millis`.
  int64_t TimeUntilWork(int64_t began_millis);
  void CountOperation();
  Task<FsResult<bool>> RunOtherJobs(std::vector<client::WorkItem> jobs, bool is_forced);
  env::BackgroundJob::Spec OrphanSpec();
  Task<env::PassResult> HoldOrphans();
  Task<void> FlushQuotas();
  Task<void> WriteAtimes();

  const VfsOptions options_;
  const MountPolicy policy_;
  const client::Capabilities store_;
  history::RoomMakingClient room_making_;
  GatedClient gate_;
  client::Client* const client_;  // the gate
  AnnouncingClient announcing_;
  client::MajorityClient majority_;
  const env::Env env_;
  const std::unique_ptr<FileManager> files_;
  InodeTable inodes_;
  mutable StrongSet strong_;  // empty unless it is shared
  OpenSet open_set_;
  LinkableFiles linkable_;
  Quotas quotas_;
  history::Recorder recorder_{client_, env_.clock, options_.files.machine};
  Namespace namespace_;
  Namespace rewind_names_;
  ConflictResolver conflicts_;  // that somebody comes upon
  DerivedConflicts derived_conflicts_{&announcing_, files_->contents(), &conflicts_};
  GitFiles git_files_{client_, &namespace_, files_.get()};
  GitCheckouts checkouts_{client_, &git_files_};
  GitIndex git_{policy_, client_, &namespace_, files_.get(), &checkouts_};
  QuotaRecounter recounter_{&majority_, &quotas_, env_.clock};
  JobRunner conflict_jobs_;
  ConflictWatch conflict_watch_;
  Trash trash_;
  history::History history_{HistoryParts()};
  history::GroupRestorer groups_{{client_, &namespace_, &history_, &recorder_,
                                  options_.files.machine.substr(0, kMaxWriterBytes),
                                  options_.locks.warn}};
  history::ObjectKeeper objects_{{client_, &git_files_, &history_, &recorder_}};
  UnitKeeper units_{UnitParts()};
  PushKeeper pushes_{
      {RewindClient(), env_.scheduler, &rewind_names_, files_.get(), &git_files_, policy_}};
  std::unique_ptr<OnDemand> on_demand_;
  HandleTable handles_;
  ClosingHolds closing_{env_};
  AtimeQueue atimes_;
  // Of the latest pass of worker_, which alone uses them.
  int64_t work_began_millis_ = 0;
  int64_t until_history_micros_ = env::kUntilWoken;
  env::BackgroundJob worker_{env_.scheduler, options_.jobs, WorkSpec()};
  const std::unique_ptr<LockManager> locks_;  // null unless it is shared
  LockFence fence_;
  env::BackgroundJob lock_renewer_{env_.scheduler, options_.jobs, RenewalSpec()};
  env::BackgroundJob orphan_holder_{env_.scheduler, options_.jobs, OrphanSpec()};
  ScheduledSweep sweep_;
  mutable KernelView kernel_{
      {client_, files_.get(), &inodes_, env_.scheduler, env_.clock, &background_, policy_}};
  LateReplies late_replies_{LateReplyParts()};
  DirectoryMoves moves_{{client_, &namespace_, &inodes_, &kernel_, env_.scheduler, &background_,
                         options_.locks.warn, policy_}};
  SuperJournals super_journals_{&options_, client_, &namespace_, files_.get()};
  OpenChecks open_checks_{{client_, &namespace_, &conflicts_, files_.get(), &open_set_, &git_,
                           &super_journals_, &kernel_, env_.clock, policy_,
                           options_.open_freshness}};
  DatabaseAccess databases_{{locks_.get(), &fence_, files_.get(), &handles_, &inodes_, &open_set_,
                             &kernel_, options_.locks.warn}};
  Invalidator invalidator_{{policy_.kernel_keeps_until_told, &kernel_, &late_replies_, &moves_,
                            &inodes_, files_.get(), &git_}};
  env::TaskSet background_;
  FileEvents events_{EventParts()};
  std::atomic<uint64_t> next_directory_handle_{1};
  mutable std::atomic<uint64_t> operations_{0};
  std::atomic<uint64_t> failed_writebacks_{0};
  std::atomic<int> writeback_error_{0};  // of the latest of these
};

}  // namespace kvfs::fs
