// Vfs: a mounted filesystem without the kernel: what FUSE asks for, in terms of
// inode numbers and handles. fs/fuse is a thin adapter over it; tests drive it
// without a mount.
//
// Owned by whoever mounts. Thread-safe. Every call is awaitable and finishes inline
// when nothing has to be waited for. Inode lifetime: each NodeReply counts one
// lookup of its inode, taken back by Forget.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "fs/model/inode_store.h"
#include "fs/model/types.h"
#include "fs/names/namespace.h"
#include "fs/mount/coherence/kernel_cache.h"
#include "fs/files/file_manager.h"
#include "fs/locks/lock_manager.h"
#include "kvcore/base/task.h"
#include "kvcore/api/client.h"
#include "kvcore/env/env.h"
#include "kvcore/env/job_board.h"

namespace kvfs::fs {

class EchoSink;
struct ForeignChanges;
namespace history {
class History;
}

struct VfsOptions {
  FileManagerOptions files;
  // Unlinked files keep their content so long, and longer while any mount has them open; 0 on a
  // lone mount.
  int64_t orphan_grace_micros = 0;
  // How often the work index is looked at, microseconds; 10 ms .. 1 h.
  int64_t work_interval_micros = 1'000'000;
  // Other mounts use the store too. With the client, this decides the MountPolicy.
  bool is_shared = false;
  // If set, is called with a line for the log about each new conflict.
  std::function<void(const std::string&)> report_conflict;
  // If set, is told what other mounts have changed. It must not wait.
  std::function<void(const ForeignChanges&)> on_changes;
  std::string mountpoint;    // absolute; where it is shared
  LockOptions locks;         // where it is shared
  bool shares_locks = true;  // false: locks are left to the kernel, and bind only this machine
  // Where it is shared: in how long the mounts together sweep all references once. 0: this one
  // takes no part, as none does that is limited to a realm.
  int64_t sweep_micros = 0;
  // How long deleted and overwritten files are kept in /.trash; 0: not at all.
  int64_t trash_micros = 0;
  int64_t default_history_micros = 0;  // the period that a new filesystem gets
  bool expires_history = true;  // false on a read-only mount
  // Whether reads move access times (as with relatime).
  bool keeps_atime = true;
  // Of files that are opened for reading, and of listings. kRecent gives up close-to-open
  // consistency.
  Freshness open_freshness = Freshness::kNow;
  env::JobBoard* jobs = nullptr;  // may be null
};

struct NodeReply {
  Attr attr;                    // attr.ino is the node
  bool is_provisional = false;  // the name may lead elsewhere without notice
};

struct OpenReply {
  uint64_t handle = 0;
  bool keep_cache = false;
  bool bypass_cache = false;  // stale handles of the file could read the pages that this one loads
};

// What flock(2) or fcntl(2) asks for. `owner`: the kernel's number for who asks.
struct LockRequest {
  uint64_t owner = 0;
  LockKind kind = LockKind::kPosix;
  bool exclusive = false;
  uint64_t begin = 0;
  uint64_t last = kLastByte;
  uint32_t pid = 0;
  // If set, SetLock calls it last. False means that the caller has stopped waiting: the grant is
  // undone and SetLock returns EINTR.
  std::function<bool()> confirm = nullptr;
};

// Whether the kernel has resolved a path from its caches, or is resolving it again because the call
// was answered ESTALE. It retries once.
enum class PathAttempt : uint8_t { kFirst, kRepeated };

struct WriteOptions {
  // The offset is only where the kernel believes the file to end. A handle's O_APPEND does not say
  // so: fcntl can change it, and pages that were dirtied through mmap come back on any handle.
  bool append = false;
  // For appends: the kernel may have split the write(2) after these bytes, and may be sending its
  // parts in parallel.
  bool may_continue = false;
  bool may_be_reordered = false;
  bool is_writeback = false;  // of the kernel's dirty pages, so that no program sees an error
};

// The handles through which a program copies, or 0.
struct CopyHandles {
  uint64_t from = 0;
  uint64_t to = 0;
};

struct CreateReply {
  Attr attr;
  OpenReply open;
  bool has_existed = false;  // the call has only opened the file
};

// One entry for readdir(plus). Returns false when the caller's buffer is full: the entry was not
// taken. With `attr` the entry counts a lookup (readdirplus; never for "." and "..").
using DirSink = std::function<bool(const DirEntry& entry, const Attr* attr)>;

class OnDemand;
class Quotas;

class Vfs {
 public:
  virtual ~Vfs() = default;

  static std::unique_ptr<Vfs> Create(const VfsOptions& options, client::Client* client,
                                     env::Env env);

  // Makes the root if need be and starts background work. First call.
  virtual Task<Errno> Start(Credentials owner) = 0;
  // Publishes and syncs everything, stops background work. No call may be under way or follow.
  virtual Task<Errno> Stop() = 0;

  // A retry reads the name from the store, not from the client's cache.
  virtual Task<FsResult<NodeReply>> Lookup(Ino parent, Bytes name,
                                           PathAttempt attempt = PathAttempt::kFirst) = 0;
  virtual void Forget(Ino ino, uint64_t count) = 0;
  // Whether the kernel may keep names that it was told of the directory, and that there are none.
  virtual bool MayKeepNames(Ino directory) const = 0;
  // Returns the directory that serves the calls on `directory`: the one into which a merge has
  // united it, or else itself.
  virtual Ino HeirOf(Ino directory) const = 0;
  // Whether every change that the kernel has not made is reported to the KernelCache just now.
  virtual bool ReportsAllChanges() const = 0;
  virtual Task<FsResult<Attr>> GetAttr(Ino ino) = 0;
  // The same for the daemon's own use: the result is not passed on to the kernel.
  virtual Task<FsResult<Attr>> PeekAttr(Ino ino) = 0;
  // `handle` is that of ftruncate(2), or 0.
  virtual Task<FsResult<Attr>> SetAttr(Ino ino, SetAttrRequest request, Credentials who,
                                       uint64_t handle = 0) = 0;
  virtual Task<FsResult<Bytes>> ReadLink(Ino ino) = 0;
  virtual Task<FsResult<NodeReply>> MakeNode(Ino parent, Bytes name, uint32_t mode, uint64_t rdev,
                                             Credentials who) = 0;
  virtual Task<FsResult<NodeReply>> MakeDirectory(Ino parent, Bytes name, uint32_t mode,
                                                  Credentials who) = 0;
  virtual Task<FsResult<NodeReply>> MakeSymlink(Ino parent, Bytes name, Bytes target,
                                                Credentials who) = 0;
  virtual Task<FsResult<NodeReply>> Link(Ino ino, Ino new_parent, Bytes new_name) = 0;
  // These three return ESTALE on the first attempt if the kernel has cached another inode under a
  // name: it has checked permissions against that inode, and would apply the change to it.
  virtual Task<Errno> Unlink(Ino parent, Bytes name, PathAttempt attempt = PathAttempt::kFirst) = 0;
  virtual Task<Errno> RemoveDirectory(Ino parent, Bytes name,
                                      PathAttempt attempt = PathAttempt::kFirst) = 0;
  virtual Task<Errno> Rename(Ino parent, Bytes name, Ino new_parent, Bytes new_name,
                             RenameMode mode, PathAttempt attempt = PathAttempt::kFirst) = 0;

  // `flags` as in open(2). Create: EEXIST only with O_EXCL in flags; otherwise opens what is there.
  // ESTALE: the kernel must resolve the path and check permissions again, because another mount has
  // changed the name or the file.
  virtual Task<FsResult<CreateReply>> CreateFile(Ino parent, Bytes name, uint32_t mode, int flags,
                                                 Credentials who,
                                                 PathAttempt attempt = PathAttempt::kFirst) = 0;
  // Creates and opens a file without a name, as O_TMPFILE does. Link can name it, unless `flags`
  // has O_EXCL.
  virtual Task<FsResult<CreateReply>> CreateUnnamed(Ino parent, uint32_t mode, int flags,
                                                    Credentials who) = 0;
  virtual Task<FsResult<OpenReply>> Open(Ino ino, int flags,
                                         PathAttempt attempt = PathAttempt::kFirst,
                                         Credentials who = {}) = 0;
  virtual Task<FsResult<ReadPieces>> Read(Ino ino, uint64_t handle, uint64_t offset,
                                          uint64_t size) = 0;
  // Bytes taken: all of them, or an error.
  virtual Task<FsResult<uint64_t>> Write(Ino ino, uint64_t handle, uint64_t offset, Bytes data,
                                         WriteOptions options = {}) = 0;
  // `pid` is of the thread that closes a descriptor, or 0 for the one that has opened the file.
  virtual Task<Errno> Flush(Ino ino, uint64_t handle, uint32_t pid = 0) = 0;
  virtual Task<Errno> Release(Ino ino, uint64_t handle) = 0;
  virtual Task<Errno> Fsync(Ino ino, uint64_t handle, bool data_only) = 0;
  // Whether the handle has lost a lock, so that its writes go nowhere.
  virtual bool IsFenced(uint64_t handle) = 0;
  virtual Task<Errno> Fallocate(Ino ino, uint64_t handle, int mode, uint64_t offset,
                                uint64_t size) = 0;
  virtual Task<FsResult<uint64_t>> Seek(Ino ino, uint64_t handle, uint64_t offset, int whence) = 0;
  virtual Task<FsResult<uint64_t>> CopyRange(Ino from, uint64_t from_offset, Ino to,
                                             uint64_t to_offset, uint64_t size,
                                             CopyHandles handles = {}) = 0;

  // Locks, where others write to the store too; else ENOSYS. Whoever gets one reads what was
  // published before by whoever had it; what he has written is published when he gives it back. A
  // lock that forbids this one, or nothing.
  virtual Task<FsResult<std::optional<FileLock>>> TestLock(Ino ino, LockRequest request) = 0;
  // `wait` null: EAGAIN instead of waiting. EINTR, ENOLCK. EIO: the owner's locks were lost.
  virtual Task<Errno> SetLock(Ino ino, uint64_t handle, LockRequest request,
                              std::shared_ptr<LockWait> wait) = 0;
  virtual Task<Errno> ClearLock(Ino ino, uint64_t handle, LockRequest request) = 0;
  // The owner has closed the file. Cheap if he has no lock.
  virtual Task<void> DropLocks(Ino ino, uint64_t owner) = 0;
  // Nobody waits for a lock from now on; who does gets EINTR.
  virtual void EndLockWaits() = 0;

  virtual Task<FsResult<uint64_t>> OpenDirectory(Ino ino) = 0;
  // From just after `cookie` (0: from the start, with "." and ".." first) until the sink is full.
  // The handle is 0 where the kernel opens directories by itself.
  virtual Task<Errno> ReadDirectory(Ino ino, uint64_t handle, uint64_t cookie, bool with_attrs,
                                    DirSink sink) = 0;
  virtual Task<Errno> ReleaseDirectory(Ino ino, uint64_t handle) = 0;
  virtual Task<Errno> FsyncDirectory(Ino ino) = 0;

  virtual Task<FsResult<FsSpace>> StatFs() = 0;

  virtual Task<Errno> SetXattr(Ino ino, Bytes name, Bytes value, int flags, bool kill_sgid) = 0;
  virtual Task<FsResult<Bytes>> GetXattr(Ino ino, Bytes name) = 0;
  virtual Task<FsResult<std::vector<Bytes>>> ListXattrs(Ino ino) = 0;
  virtual Task<Errno> RemoveXattr(Ino ino, Bytes name) = 0;

  // Whom to tell what the kernel remembers wrongly; null: nobody. Borrowed, and not called any more
  // once another, or null, has been set.
  virtual void SetKernelCache(KernelCache* kernel) = 0;
  // The same for the file events of a local-first mount.
  virtual void SetEchoSink(EchoSink* sink) = 0;

  // Publishes what is buffered, then runs `work` while nothing that is asked of this mount changes
  // the store: whoever writes waits. `work` uses the client that Create was given, not this.
  // The kernel's dirty pages count as buffered, so the handler of a request must not call it.
  virtual Task<Errno> WhileStill(std::function<Task<Errno>()> work) = 0;
  // Commits the buffered writes. Fails only if some remain, which Stop() would then lose.
  virtual Task<Errno> WriteBack() = 0;
  // Returns the files that are being written, and that the other local-first machines and this
  // machine's history therefore do not show yet.
  virtual std::vector<InodeRef> HeldFiles() const = 0;
  // Lets the other local-first machines show the files that are still being written.
  virtual Task<Errno> EndHolds() = 0;
  // Somebody has put a name into the directory, or taken it away, not by way of this. Returns when
  // the kernel knows. Not to be awaited by whoever serves a request of the kernel.
  virtual Task<void> ForgetName(Ino directory, Bytes name) = 0;
  virtual Quotas* quotas() = 0;
  virtual history::History* history() = 0;
  // Null unless the mount is local-first.
  virtual OnDemand* on_demand() = 0;
  // Runs all that is due in the work index now.
  virtual Task<Errno> RunWorkNow() = 0;
  // Bytes of one file that are buffered here and not yet in the store.
  virtual uint64_t DirtyBytes(Ino ino) const = 0;
  virtual bool IsOpen(Ino ino) const = 0;

  // Empties the cache of chunks.
  virtual void ReleaseMemory() = 0;
  // Asks the kernel to forget as many unused inodes as it remembers beyond `limit`.
  virtual void LimitInodes(uint64_t limit) = 0;

  struct Stats {
    FileManager::Stats files;
    uint64_t remembered_inodes = 0;
    uint64_t operations = 0;
    uint64_t new_conflicts = 0;  // as reported to VfsOptions::report_conflict
  };
  virtual Stats GetStats() const = 0;
};

}  // namespace kvfs::fs
