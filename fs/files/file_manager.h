// FileManager: the bytes of regular files. Buffers writes in the daemon, publishes
// them, and reads through the buffers.
//
// Owned by the Vfs; thread-safe; per-inode state is created by the first open or
// write and dropped when clean and closed. One inode's changes are serialised by an
// AsyncMutex; different inodes run in parallel. Buffered bytes are bounded by
// Options::write_buffer_bytes over all inodes; over the bound, and after
// Options::max_dirty_micros, the oldest are published in the background.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <vector>

#include "fs/resolver/conflict_resolver.h"
#include "fs/model/inode_store.h"
#include "fs/model/mount_policy.h"
#include "fs/model/quota_meter.h"
#include "fs/model/types.h"
#include "fs/files/write_fence.h"
#include "kvcore/base/task.h"
#include "kvcore/api/client.h"
#include "kvcore/env/env.h"
#include "kvcore/env/job_board.h"

namespace kvfs::fs {

// Bytes of a read, without copying what is cached: pieces in order, holes as zeros.
struct ReadPiece {
  std::shared_ptr<const Bytes> buffer;  // null: `size` zero bytes
  size_t offset = 0;
  size_t size = 0;
};
using ReadPieces = std::vector<ReadPiece>;

struct FileManagerOptions {
  uint64_t write_buffer_bytes = 64u << 20;  // over all files; 1 MiB .. 16 GiB
  int64_t max_dirty_micros = 5'000'000;     // 100 ms .. 60 s
  // After so long without a write to any file, the buffers are made durable; 0: only by their age.
  int64_t quiet_micros = 0;
  uint64_t chunk_cache_bytes = 64u << 20;   // decompressed chunks; 1 MiB .. 1 TiB
  uint32_t read_ahead_chunks = 8;           // 0 .. 64
  // Overlay blocks after which a chunk folds; 1 .. 32. Of the 32 blocks of a chunk 31 means: once
  // it is written over whole.
  uint32_t fold_blocks = 31;
  // Where the overlay of a file is no larger than this, no chunk folds for its number of blocks:
  // what is so small and written so often, a database's log, is soon written over again. 0 .. 1
  // GiB.
  uint64_t unfolded_bytes = 8u << 20;
  // Overlays of files that have not been written for so long fold too; 1 s .. 1 day.
  int64_t fold_after_micros = 600'000'000;
  uint32_t patch_bytes = 32u << 10;  // of one file at the most; 0 (none) .. 256 KiB
  MountPolicy policy{};
  std::string machine;  // this machine's name, which a shared store records with each content
  env::JobBoard* jobs = nullptr;  // hears of writes that cannot be committed; may be null
};

inline constexpr int kHoldsPerGrace = 4;  // so half of it is always left

// One open(2) of a file; write-back errors are told to each handle once (errseq).
using FileHandle = uint64_t;

struct WriteSource {
  FileHandle handle = 0;
  bool may_continue = false;  // appended bytes may be only the first part of a write(2)
  bool may_hold = false;      // the bytes may be committed before other machines show them
};

// Why a local-first mount keeps the changes of a file from the other machines for now.
enum class HoldKind : uint8_t {
  kNewFile,    // its writer has created it, or found it empty
  kOverwrite,  // its writer has emptied it
  kBuffer,     // only a pause of the writers has caused its last commit
};

// What becomes of a program's writes when another machine deletes or overwrites their file.
enum class WriterRule : uint8_t {
  kPosix,     // they go to the file as it is then, even if it has no name
  kKeepWork,  // the deleted file comes back, and overtaken writes go to a conflict copy
  kRefuse,    // the deleted file's handles fail, since it is sound only together with others
};

class FileManager {
 public:
  virtual ~FileManager() = default;

  static std::unique_ptr<FileManager> Create(const FileManagerOptions& options,
                                             client::Client* client, env::Env env);

  // Counts a handle. Where O_TRUNC is set the kernel, or the caller, truncates.
  virtual Task<FsResult<FileHandle>> Open(InodeRef ref) = 0;
  // Drops the handle; the inode may be forgotten once clean.
  virtual Task<Errno> Release(InodeRef ref, FileHandle handle, bool is_writer = true) = 0;
  virtual bool IsOpen(Ino ino) const = 0;
  // Whether the handle's version has lost a conflict (lost_version.h).
  virtual bool HasLost(Ino ino, FileHandle handle) const = 0;
  // Gives a handle that is still being opened the present version. Returns whether all have it.
  virtual bool FinishOpen(Ino ino, FileHandle handle) = 0;

  // Between these two, for at most a second, Load() and Refresh() wait before they take another
  // mount's content. The kernel's pages are shared by all handles, so a program that opens, reads
  // and closes the file would otherwise get parts of two versions.
  virtual Task<void> BeginReading(Ino ino, FileHandle handle) = 0;
  virtual void EndReading(Ino ino, FileHandle handle) = 0;

  virtual Task<FsResult<ReadPieces>> Read(InodeRef ref, uint64_t offset, uint64_t size) = 0;
  // Buffers the bytes (one write is never split over two publishes). ENOSPC, EFBIG, EDQUOT, EIO.
  // `append`: at the end of the file, wherever it is now. The new offset after the bytes.
  virtual Task<FsResult<uint64_t>> Write(InodeRef ref, uint64_t offset, Bytes data, bool append,
                                         WriteSource source = {}) = 0;
  // close(2): what is buffered is published, in the kernel (survives the daemon). Cheap when clean.
  // `is_last`: the writer is unlikely to have another descriptor, so this commit can say so,
  // unless the file was truncated: only Release() closes that.
  virtual Task<Errno> Flush(InodeRef ref, FileHandle handle, bool is_last = true) = 0;
  // fsync(2): published and durable.
  virtual Task<Errno> Fsync(InodeRef ref, FileHandle handle) = 0;

  // With `may_hold`, other local-first machines keep the old content of an open file that is
  // emptied, until its writer closes or syncs it, or pauses.
  virtual Task<FsResult<Attr>> Truncate(InodeRef ref, uint64_t size, bool may_hold = false) = 0;
  // Precedes the creation of a file under `entry`, which they then lack for as long.
  virtual Task<Errno> HoldNewFile(InodeRef ref, client::ItemKey entry) = 0;
  // Publishes what is buffered, and lets other machines show it.
  virtual Task<Errno> EndHold(InodeRef ref, FileHandle handle) = 0;
  virtual std::optional<HoldKind> HoldOf(Ino ino) const = 0;
  // Closes the files that this machine was writing when its last mount ended.
  virtual Task<Errno> CloseAbandoned() = 0;
  // `mode`: FALLOC_FL_* of fallocate(2).
  virtual Task<Errno> Fallocate(InodeRef ref, int mode, uint64_t offset, uint64_t size) = 0;
  // SEEK_DATA or SEEK_HOLE. ENXIO past the end.
  virtual Task<FsResult<uint64_t>> Seek(InodeRef ref, uint64_t offset, int whence) = 0;
  // Shares whole chunks where both ranges are aligned, copies the rest. Bytes copied.
  virtual Task<FsResult<uint64_t>> CopyRange(InodeRef from, uint64_t from_offset, InodeRef to,
                                             uint64_t to_offset, uint64_t size) = 0;

  // Others may write to the store: has what is remembered of the file, if anything is, be what the
  // store says now. What is buffered stays, over that. False: nothing is remembered.
  virtual Task<FsResult<bool>> Refresh(InodeRef ref) = 0;
  // The same for a file that was just opened: it is read if nothing was remembered. ESTALE.
  virtual Task<Errno> Load(InodeRef ref, Freshness freshness) = 0;
  // Starts to fetch the content of a file of one chunk, as its cached record names it, so that the
  // content arrives together with the reply to Load.
  virtual void PrefetchSmall(InodeRef ref) = 0;
  // A name of the content that is remembered, the same whenever the content is. Nothing: what the
  // kernel holds may be of another, since something is buffered or others have changed the file.
  virtual std::optional<uint64_t> ContentMark(Ino ino) const = 0;
  // Runs `update` for a remembered file; calls for one file run one after the other. It gets the
  // current attributes and whether the kernel may hold pages of older content, which it must drop.
  using KernelUpdate = std::function<Task<void>(Attr current, bool has_old_pages)>;
  virtual Task<void> UpdateKernel(Ino ino, const KernelUpdate* update) = 0;
  // The size with what is buffered; 0 if the file is not remembered.
  virtual uint64_t SizeOf(Ino ino) const = 0;
  virtual std::vector<InodeRef> Remembered() const = 0;

  // Has a change of attributes (not of the size) go to the store together with what was written to
  // the file before it, which is then one transaction. Nothing: it is to be made there, as nothing
  // is buffered, or more belongs to it.
  virtual Task<std::optional<Attr>> HoldAttributes(InodeRef ref, SetAttrRequest request) = 0;
  // Puts what is buffered (size, times, held attributes) over attributes read from the store.
  // `released_before`: ReleasedCount() from before the attributes were read.
  virtual void Overlay(Attr* attr, uint64_t released_before) const = 0;
  // How many files have been closed for good and are known from the store alone since then.
  virtual uint64_t ReleasedCount() const = 0;
  // Publishes what is buffered of one inode, so that its record says it all (before setattr of
  // times). `handle`, if given, is known not to be in the middle of a write.
  virtual Task<Errno> Publish(InodeRef ref, FileHandle handle = 0) = 0;

  // The last link is gone and no handle is open: gives the chunks back. Also called by the
  // reclaimer for orphans found in the work index.
  virtual Task<Errno> ReclaimOrphan(InodeRef ref) = 0;
  // See SimilarFiles::AnnounceRemoval().
  virtual std::shared_ptr<const InodeRef> AnnounceRemoval(InodeRef ref) = 0;
  // This mount has removed the last link of a file of `size` bytes.
  virtual void NoteRemoved(InodeRef ref, uint64_t size) = 0;
  // For client::LocalReplica::SetBaseFinder().
  virtual Task<std::vector<client::ChunkDrop>> FindBases(client::ChunkRef ref) = 0;
  // Keeps other mounts from reclaiming orphans that are open here: they are due a whole grace
  // from now, unless most of it is left. To be called kHoldsPerGrace times in each; what fails, the
  // next call does. One read for each directory with open files.
  virtual Task<Errno> HoldOrphans(int64_t grace_micros) = 0;
  // Orphans for which `is_held` says true are left alone by RunDueWork, as are open ones: somebody
  // may yet open them. To be set before the first call.
  virtual void SetHeld(std::function<bool(Ino)> is_held) = 0;
  // Sets the function that a writer awaits when so many more bytes would not fit. It returns true
  // once they did fit, and false if it can free no more. To be set before the first call.
  virtual void SetRoomMaker(std::function<Task<bool>(uint64_t)> make_room) = 0;
  // Resolves what is met with several siblings. Borrowed; to be set before the first call.
  virtual void SetConflictHandler(ConflictHandler* handler) = 0;
  // Asked before files that count for a quota take more, and told of what they have taken.
  // Borrowed; to be set before the first call; null: nobody is.
  virtual void SetQuotaMeter(QuotaMeter* quotas) = 0;
  // Borrowed; to be set before the first call.
  virtual void SetWriteFence(WriteFence* fence) = 0;
  // `rule_of` is called without a file's mutex. To be set before the first call; else kPosix holds.
  virtual void SetWriterRule(std::function<WriterRule(InodeRef)> rule_of) = 0;
  // `listener` is told each conflict copy that the handles of a lost version have written to.
  virtual void SetCopyListener(std::function<void(Ino)> listener) = 0;
  // Drops the buffered writes of a file that the fence refuses, unless they go to a conflict copy.
  // Returns whether any were dropped.
  virtual Task<bool> DiscardWrites(InodeRef ref) = 0;
  // For the resolver of conflicts.
  virtual ContentKeeper* contents() = 0;
  // As contents()->Read(), of a version whose overlay blocks are in `items`, such as a moment.
  virtual Task<FsResult<Bytes>> ReadVersion(client::Client* items, const FileBytes* file,
                                            uint64_t begin, uint64_t end) = 0;
  // Runs the work index: orphans, dropped chunks, folds. Bounded work per call; true if more is
  // due. The other kinds of job go to `others` first, which returns whether any got on.
  using OtherJobs = std::function<Task<FsResult<bool>>(std::vector<client::WorkItem>)>;
  virtual Task<FsResult<bool>> RunDueWork(OtherJobs others = {}) = 0;
  // Compacts all overlays at once. A new machine would copy their blocks, also of deleted files.
  virtual Task<Errno> FoldOverlays() = 0;
  // From now on RunDueWork begins no line, also where it is under way. They stay in the index.
  virtual void InterruptWork() = 0;

  // Publishes what is buffered now. New and overwritten files stay held.
  virtual Task<Errno> PublishAll() = 0;
  // As EndHold(), for all files.
  virtual Task<Errno> EndHolds() = 0;
  // Publishes everything; with `sync` makes it durable. For umount and SIGTERM.
  virtual Task<Errno> Drain(bool sync) = 0;

  struct Stats {
    uint64_t dirty_bytes = 0, cached_bytes = 0, open_files = 0, tracked_inodes = 0;
    uint64_t cache_hits = 0, cache_misses = 0;
  };
  virtual Stats GetStats() const = 0;
  virtual void DropCachedChunks() = 0;
  // Of one inode: bytes buffered and not yet published.
  virtual uint64_t DirtyBytes(Ino ino) const = 0;
  virtual bool HasDirtyBytes() const = 0;  // of any inode
};

}  // namespace kvfs::fs
