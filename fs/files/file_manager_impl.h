// The FileManager over a Client. Its parts lie in several files: file_manager.cc
// (handles, attributes), file_read.cc, file_write.cc, file_publish.cc (buffers to the
// store), file_change.cc (truncate, fallocate, copy).
#pragma once

#include "fs/files/conflict_content.h"
#include "fs/files/due_work.h"
#include "fs/files/file_holds.h"
#include "fs/files/file_manager.h"
#include "fs/files/file_table.h"
#include "fs/files/orphan_holder.h"
#include "fs/files/overlay_compactor.h"
#include "fs/files/publisher.h"
#include "fs/files/similar_files.h"
#include "fs/files/space_budget.h"
#include "fs/files/write_back_report.h"
#include "kvcore/env/task_set.h"

namespace kvfs::fs {

class FileManagerImpl final : public FileManager {
 public:
  FileManagerImpl(const FileManagerOptions& options, client::Client* client, env::Env env);

  Task<FsResult<FileHandle>> Open(InodeRef ref) override;
  Task<Errno> Release(InodeRef ref, FileHandle handle, bool is_writer) override;
  bool IsOpen(Ino ino) const override;
  bool HasLost(Ino ino, FileHandle handle) const override;
  bool FinishOpen(Ino ino, FileHandle handle) override;
  Task<void> BeginReading(Ino ino, FileHandle handle) override;
  void EndReading(Ino ino, FileHandle handle) override;
  Task<FsResult<ReadPieces>> Read(InodeRef ref, uint64_t offset, uint64_t size) override;
  Task<FsResult<uint64_t>> Write(InodeRef ref, uint64_t offset, Bytes data, bool append,
                                 WriteSource source) override;
  Task<Errno> Flush(InodeRef ref, FileHandle handle, bool is_last) override;
  Task<Errno> Fsync(InodeRef ref, FileHandle handle) override;
  Task<FsResult<Attr>> Truncate(InodeRef ref, uint64_t size, bool may_hold) override;
  Task<Errno> HoldNewFile(InodeRef ref, client::ItemKey entry) override;
  Task<Errno> EndHold(InodeRef ref, FileHandle handle) override;
  std::optional<HoldKind> HoldOf(Ino ino) const override { return holds_.KindOf(ino); }
  Task<Errno> CloseAbandoned() override;
  Task<Errno> Fallocate(InodeRef ref, int mode, uint64_t offset, uint64_t size) override;
  Task<FsResult<uint64_t>> Seek(InodeRef ref, uint64_t offset, int whence) override;
  Task<FsResult<uint64_t>> CopyRange(InodeRef from, uint64_t from_offset, InodeRef to,
                                     uint64_t to_offset, uint64_t size) override;
  Task<FsResult<bool>> Refresh(InodeRef ref) override;
  Task<Errno> Load(InodeRef ref, Freshness freshness) override;
  void PrefetchSmall(InodeRef ref) override;
  std::optional<uint64_t> ContentMark(Ino ino) const override;
  Task<void> UpdateKernel(Ino ino, const KernelUpdate* update) override;
  uint64_t SizeOf(Ino ino) const override;
  std::vector<InodeRef> Remembered() const override { return files_.All(); }
  Task<std::optional<Attr>> HoldAttributes(InodeRef ref, SetAttrRequest request) override;
  void Overlay(Attr* attr, uint64_t released_before) const override;
  uint64_t ReleasedCount() const override { return files_.released(); }
  Task<Errno> Publish(InodeRef ref, FileHandle handle) override;
  Task<Errno> ReclaimOrphan(InodeRef ref) override;
  std::shared_ptr<const InodeRef> AnnounceRemoval(InodeRef ref) override {
    return similar_.AnnounceRemoval(ref);
  }
  void NoteRemoved(InodeRef ref, uint64_t size) override;
  Task<std::vector<client::ChunkDrop>> FindBases(client::ChunkRef ref) override {
    return similar_.FindBases(ref);
  }
  Task<Errno> HoldOrphans(int64_t grace_micros) override {
    return holder_.HoldOrphans(grace_micros);
  }
  void SetHeld(std::function<bool(Ino)> is_held) override { is_held_ = std::move(is_held); }
  void SetRoomMaker(std::function<Task<bool>(uint64_t)> make_room) override {
    space_.SetRoomMaker(std::move(make_room));
  }
  void SetConflictHandler(ConflictHandler* handler) override {
    publisher_.SetConflictHandler(handler);
  }
  void SetQuotaMeter(QuotaMeter* quotas) override {
    quotas_ = quotas;
    publisher_.SetQuotaMeter(quotas);
  }
  void SetWriteFence(WriteFence* fence) override { publisher_.SetWriteFence(fence); }
  void SetWriterRule(std::function<WriterRule(InodeRef)> rule_of) override {
    publisher_.SetWriterRule(std::move(rule_of));
  }
  void SetCopyListener(std::function<void(Ino)> listener) override {
    publisher_.SetCopyListener(std::move(listener));
  }
  Task<bool> DiscardWrites(InodeRef ref) override;
  ContentKeeper* contents() override { return &keeper_; }
  Task<FsResult<Bytes>> ReadVersion(client::Client* items, const FileBytes* file, uint64_t begin,
                                    uint64_t end) override;
  Task<FsResult<bool>> RunDueWork(OtherJobs others) override {
    return work_.Run(std::move(others));
  }
  Task<Errno> FoldOverlays() override { return compactor_.FoldEveryFile(); }
  void InterruptWork() override { work_.Interrupt(); }
  Task<Errno> PublishAll() override;
  Task<Errno> EndHolds() override { return EndHoldsRestingSince(INT64_MAX); }
  Task<Errno> Drain(bool sync) override;
  Stats GetStats() const override;
  void DropCachedChunks() override { chunks_.EvictAll(); }
  uint64_t DirtyBytes(Ino ino) const override;
  bool HasDirtyBytes() const override { return files_.dirty_bytes.load() > 0; }

 private:
  using Pin = FileTable::Pin;
  using Guard = env::AsyncMutex::Guard;

  void OverlayHeld(const FileState& state, Attr* attr) const;  // REQUIRES: its mutex held
  // A file whose record has been read.
  Task<FsResult<Pin>> AcquireLoaded(InodeRef ref);
  TimeSpec Now() const;

  // ---- reading
  Task<FsResult<ReadPieces>> TryRead(FileState* state, uint64_t offset, uint64_t size, bool whole);
  bool NoteRead(const Pin& pin, uint64_t offset, uint64_t end);
  Task<void> ReadAhead(Pin pin, uint64_t first, uint64_t count);
  Task<void> FetchChunk(ChunkId id, ChunkReader::Owner owner = std::nullopt);
  Task<FsResult<uint64_t>> SeekPublished(FileState* state, uint64_t offset, int whence);

  // ---- writing
  // Publishes old buffers until `bytes` more fit into the bound.
  Task<Errno> MakeRoom(uint64_t bytes);
  // Frees deleted files until SpaceBudget::Take() succeeds. The caller must hold no file's lock.
  Task<Errno> TakeFromOrphans(uint64_t bytes);
  // REQUIRES: ops held. Puts the bytes into the newest generation. Returns their offset.
  uint64_t Buffer(const Pin& pin, uint64_t offset, ByteView data, bool append = false,
                  WriteSource source = {});

  // ---- publishing
  // kEarly is kAll for durability alone: other machines show the bytes no sooner for it.
  enum class Extent : uint8_t { kSealed, kAll, kEarly };
  // Publishes what is buffered by now (or the sealed part of it), oldest first. Errors are noted
  // for the handles.
  Task<Errno> PublishDirty(FileState* state, Extent extent, bool sync);
  // The same with state->publishing held by the caller.
  Task<Errno> PublishDirtyLocked(FileState* state, Extent extent, bool sync, bool* synced,
                                 bool may_use_reserve = false);
  Task<Errno> TryPublish(FileState* state, const ContentChange* change,
                         const PublishOptions* options, const std::function<void()>* published);
  // The oldest generation, if there is one.
  Task<Errno> PublishOldestLocked(FileState* state, bool sync, bool may_use_reserve = false,
                                  bool is_early = false);
  Task<void> PublishSealed(Pin pin);
  // After a sync: that what was published without one was still there.
  Task<Errno> ConfirmPublished(FileState* state);
  void DiscardDirty(FileState* state);
  void DropDirty(FileState* state);  // the same; REQUIRES: mutex held
  void UpdateDirtyMark(FileState* state);
  void PostPublish(const Pin& pin);
  int64_t AgeCheckMicros() const { return options_.max_dirty_micros / 4; }
  void ArmAgeTimer();
  Task<void> PublishAged();
  void ArmQuietTimer(int64_t micros);
  Task<void> PublishIfQuiet();
  // Publishes and syncs the files that have been dirty since `until_micros` or longer.
  Task<void> MakeDurable(int64_t until_micros, Extent extent);
  Errno TakeError(FileState* state, FileHandle handle, Errno direct);

  // ---- telling other machines of writers (file_writers.cc)
  // Publishes what is buffered, and says that the writer has closed the file.
  Task<Errno> PublishAndClose(FileState* state);
  Task<Errno> CloseAll();
  Task<Errno> BeginHold(InodeRef ref, FileHold hold, std::optional<client::ItemKey> entry = {});
  // These three require state->publishing.
  Task<Errno> HoldEmptied(FileState* state);
  Task<Errno> HoldBuffer(FileState* state, const Generation* generation);
  // Ends the hold if the last commit has left a file that must not be held.
  void ReviewHold(FileState* state);
  // A file whose buffers cannot be published stays held.
  Task<Errno> EndHoldsRestingSince(int64_t micros);
  void ArmHoldTimer();
  Task<void> EndRestedHolds();

  // ---- changing
  Task<Errno> ChangeContent(FileState* state, ContentChange change, bool frees_space,
                            bool begins_hold = false);
  Task<Errno> EraseRange(FileState* state, uint64_t begin, uint64_t end);
  Task<Errno> ShareChunks(FileState* from, FileState* to, uint64_t from_chunk, uint64_t to_chunk,
                          uint64_t count, uint64_t to_end);
  Task<FsResult<uint64_t>> CopyBytes(const Pin& from, const Pin& to, uint64_t from_offset,
                                     uint64_t to_offset, uint64_t size);

  bool IsHeld(Ino ino) const { return IsOpen(ino) || (is_held_ != nullptr && is_held_(ino)); }

  const FileManagerOptions options_;
  client::Client* const client_;
  const env::Env env_;
  const uint64_t generation_bytes_;  // at which a generation is sealed
  ChunkReader chunks_;
  ContentReader reader_;
  ContentPlanner planner_;
  ConflictContent keeper_;
  Publisher publisher_;
  QuotaMeter* quotas_ = nullptr;
  std::function<bool(Ino)> is_held_;
  FileTable files_;
  FileHolds holds_{client_};
  std::atomic<bool> hold_timer_armed_{false};
  SpaceBudget space_;
  WriteBackReport write_back_{options_.jobs};
  OrphanReclaimer orphans_;
  DueWork work_;
  SimilarFiles similar_{client_, chunks_.geometry(), &files_};
  OrphanHolder holder_{{client_, env_.clock, &files_, &publisher_,
                        [this](Ino ino) { return IsOpen(ino); }, options_.policy}};
  OverlayCompactor compactor_{{client_, env_.clock, &files_, &publisher_, chunks_.geometry(),
                               options_.fold_after_micros, options_.policy}};
  std::atomic<FileHandle> next_handle_{1};
  std::atomic<uint64_t> open_handles_{0};
  std::atomic<bool> timer_armed_{false};
  std::atomic<bool> quiet_timer_armed_{false};
  std::atomic<int64_t> written_micros_{0};  // of the latest write to any file
  env::TaskSet background_;  // last: goes first
};

}  // namespace kvfs::fs
