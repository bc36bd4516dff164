// VfsImpl: open files.

#include <algorithm>
#include <utility>

#include "fs/model/groups.h"
#include "fs/model/keys.h"
#include "fs/model/names.h"
#include "fs/model/posix.h"
#include "fs/mount/vfs_impl.h"
#include "kvcore/env/task_set.h"

namespace kvfs::fs {

Task<FsResult<CreateReply>> VfsImpl::CreateFile(Ino parent, Bytes name, uint32_t mode, int flags,
                                                Credentials who, PathAttempt path_attempt) {
  constexpr int kMaxAttempts = 32;  // of losing to others that create and unlink the same name
  co_await closing_.Await();
  auto dir = Ref(parent);
  if (!dir.ok()) {
    co_return dir.error();
  }
  if (units_.Concerns(name)) {
    const Errno prepared = co_await units_.BeforeWriting(*dir, name);
    KVFS_CO_RETURN_IF_ERROR(prepared);
  }
  const auto in_union = GuardUnion(parent, *dir, name);
  for (int attempt = 0; attempt < kMaxAttempts; ++attempt) {
    auto created = co_await TryCreate(*dir, name, mode, flags, who);
    if (created.ok() || created.error() != Errno(EEXIST) || (flags & O_EXCL) != 0) {
      co_return created;
    }
    const OpenIntent intent{
        .flags = flags, .attempt = path_attempt, .is_unchecked = true, .who = who};
    auto opened = co_await TryOpenExisting(*dir, name, intent);
    if (opened.ok() || opened.error() != Errno(ENOENT)) {
      co_return opened;
    }
  }
  co_return Errno(EIO);
}

// Where all changes have one order, a write that follows a deletion is as on one machine.
WriterRule VfsImpl::WriterRuleOf(InodeRef ref) const {
  if (!policy_.commits_to_journal || strong_.Has(ref.home) || open_set_.IsDeletedHere(ref.ino)) {
    return WriterRule::kPosix;
  }
  return units_.MayBeInUse(ref.home) ? WriterRule::kRefuse : WriterRule::kKeepWork;
}

// Other machines must hear at once of logs, and of the files by which programs exclude each other.
bool VfsImpl::MayHoldNewFile(InodeRef dir, ByteView name, int flags) const {
  return policy_.announces_writers && (flags & O_ACCMODE) != O_RDONLY && (flags & O_APPEND) == 0 &&
         !strong_.Has(dir.ino) && !units_.Concerns(name) && !units_.MayBeInUse(dir.ino) &&
         !groups::MainFileOf(name).has_value();
}

Task<FsResult<CreateReply>> VfsImpl::TryCreate(InodeRef dir, Bytes name, uint32_t mode, int flags,
                                               Credentials who) {
  KVFS_CO_ASSIGN_OR_RETURN(const Bytes stored,
                           co_await git_.PrepareCreate(dir, name, (flags & O_EXCL) != 0));
  auto ino = co_await namespace_.AllocateInode();
  if (!ino.ok()) {
    co_return ino.error();
  }
  const ReadMark mark = BeginRead();
  const InodeRef ref{.ino = *ino, .home = dir.ino};
  if (MayHoldNewFile(dir, name, flags)) {
    const Bytes entry = keys::Dentry(keys::NameHash(client_->info().name_hash_key, stored), stored);
    const Errno held = co_await files_->HoldNewFile(ref, {keys::DirectoryPk(dir.ino), entry});
    KVFS_CO_RETURN_IF_ERROR(held);
  }
  // From before its name appears until it is open nobody's unlink deletes it.
  open_set_.Pin(*ino);
  auto node =
      co_await namespace_.MakeNode(dir, stored, S_IFREG | (mode & ~uint32_t{S_IFMT}), 0, who, *ino);
  if (!node.ok()) {
    open_set_.Unpin(*ino);
    (void)co_await files_->EndHold(ref, /*handle=*/0);  // nothing is buffered, so it cannot fail
    co_return node.error();
  }
  const OpenIntent intent{.flags = flags & ~O_TRUNC, .freshness = Freshness::kRecent, .who = who};
  auto open = co_await OpenRef(node->ref, intent);
  open_set_.Unpin(*ino);
  const auto made = TellMade({dir.ino, std::move(name)}, *node, mark);
  if (!open.ok()) {
    if (made.ok()) {
      Forget(node->ref.ino, 1);
    }
    co_return open.error();
  }
  if (!made.ok()) {
    (void)co_await Release(node->ref.ino, open->handle);
    co_return made.error();
  }
  handles_.Find(open->handle)->bursts.NoteEmpty();
  databases_.NoteCompanion(node->ref.ino, open->handle);
  co_return CreateReply{.attr = made->attr, .open = *open};
}

Task<FsResult<CreateReply>> VfsImpl::TryOpenExisting(InodeRef dir, Bytes name, OpenIntent intent) {
  const ReadMark mark = BeginRead();
  const Bytes stored = co_await git_.StoredName(dir, name);
  auto node = co_await namespace_.Lookup(dir, stored);
  if (!node.ok()) {
    co_return node.error();
  }
  if (S_ISDIR(node->attr.mode)) {
    co_return Errno(EISDIR);
  }
  if (!S_ISREG(node->attr.mode)) {
    co_return Errno(ESTALE);  // a symlink or FIFO appeared meanwhile: the kernel looks again
  }
  auto open = co_await OpenRef(node->ref, intent);
  if (!open.ok()) {
    co_return open.error();
  }
  if ((intent.flags & O_TRUNC) != 0 || policy_.has_other_writers) {  // as it is now that it is open
    auto attr = co_await namespace_.GetAttr(node->ref, Freshness::kRecent);
    if (attr.ok()) {
      node->attr = *attr;
    }
  }
  const auto told = Tell({dir.ino, std::move(name)}, *node, mark);
  if (!told.ok()) {
    (void)co_await Release(node->ref.ino, open->handle);
    co_return told.error();
  }
  databases_.NoteCompanion(node->ref.ino, open->handle);
  co_return CreateReply{.attr = told->attr, .open = *open, .has_existed = true};
}

Task<FsResult<OpenReply>> VfsImpl::Open(Ino ino, int flags, PathAttempt attempt, Credentials who) {
  auto ref = Ref(ino);
  if (!ref.ok()) {
    co_return ref.error();
  }
  if ((flags & (O_ACCMODE | O_TRUNC)) != O_RDONLY) {
    co_await closing_.Await();
  }
  co_await kernel_.AwaitSwaps();  // else the program could go on in a former unit's subdirectory
  if (on_demand_ != nullptr) {
    const Errno allowed = co_await on_demand_->BeforeOpen(*ref, flags, who.pid);
    KVFS_CO_RETURN_IF_ERROR(allowed);
  }
  if ((flags & O_ACCMODE) != O_RDONLY && policy_.prepares_merges) {
    for (const EntryName& entry : kernel_.names().NamesOf(ino)) {
      if (units_.Concerns(entry.name)) {
        const InodeRef directory{.ino = entry.parent, .home = entry.parent};
        const Errno prepared = co_await units_.BeforeWriting(directory, entry.name);
        KVFS_CO_RETURN_IF_ERROR(prepared);
      }
    }
  }
  const OpenIntent intent{.flags = flags, .attempt = attempt, .is_by_inode = true, .who = who};
  auto open = co_await OpenRef(*ref, intent);
  if (!open.ok() && open.error() == Errno(ENOENT)) {
    co_return Errno(ESTALE);  // the kernel looks its name up again
  }
  if (open.ok()) {
    databases_.NoteCompanion(ino, open->handle);
    if (on_demand_ != nullptr) {  // a program that reads a ref must then find the objects
      co_await kernel_.AwaitNamesBriefly();
    }
  }
  co_return open;
}

Task<FsResult<OpenReply>> VfsImpl::OpenRef(InodeRef ref, OpenIntent intent) {
  const int flags = intent.flags;
  if (ref.ino == ref.home) {
    co_return Errno(EISDIR);
  }
  auto file = std::make_shared<OpenFile>();
  file->ref = ref;
  file->flags = flags;
  file->opener = intent.who.pid;
  file->found_hold = file->is_for_writing() && (flags & O_TRUNC) == 0 && files_->HoldOf(ref.ino).has_value();
  if (locks_ != nullptr) {
    // An expired lock is discovered now, so that it does not make the new handle stale too.
    const Errno admitted = co_await fence_.Admit(ref.ino);
    if (!admitted.ok() && admitted != Errno(ESTALE)) {
      co_return admitted;
    }
    co_await fence_.AwaitFenced(ref.ino);
  }
  {
    auto guard = co_await open_set_.HoldOpens(ref.ino);
    auto opened = co_await files_->Open(ref);
    if (!opened.ok()) {
      co_return opened.error() == Errno(ESTALE) ? Errno(ENOENT) : opened.error();
    }
    file->file = *opened;
    // An unlink may have come first; the guard keeps the next one away.
    const Errno usable = co_await open_checks_.Check(ref, intent);
    if (!usable.ok()) {
      (void)co_await files_->Release(ref, file->file, false);
      ReclaimIfDue(ref.ino);
      co_return usable;
    }
  }
  if (locks_ != nullptr) {
    co_await fence_.AwaitFenced(ref.ino);  // loading the file may have revealed a foreign write
  }
  if (policy_.has_other_writers && (flags & (O_ACCMODE | O_TRUNC)) == O_RDONLY) {
    co_await files_->BeginReading(ref.ino, file->file);
  }
  const bool keep_pages = kernel_.MayKeepPages(ref.ino);
  if ((flags & O_TRUNC) != 0) {
    const Errno kept = trash_.is_on() ? co_await KeepInTrash(ref, false) : Errno();
    if (!kept.ok()) {
      (void)co_await files_->Release(ref, file->file);
      co_return kept;
    }
    co_await history_.BeforeChange(ref, history::Entry::TRUNCATED);
    file->bursts.NoteEmpty();
    auto truncated = co_await files_->Truncate(ref, 0, !strong_.Has(ref.home));
    if (!truncated.ok()) {
      (void)co_await files_->Release(ref, file->file);
      co_return truncated.error();
    }
    if (intent.is_by_inode) {
      kernel_.NoteEmptied(*truncated);
    }
  } else if (policy_.has_other_writers && intent.is_by_inode && !keep_pages) {
    // The reply carries no attributes. After O_TRUNC the kernel resets its caches itself.
    (void)co_await kernel_.Update(ref);
  }
  const bool has_one_version =
      !policy_.has_other_writers || files_->FinishOpen(ref.ino, file->file);
  OpenReply reply{.handle = handles_.Add(std::move(file)), .keep_cache = keep_pages};
  reply.bypass_cache = !has_one_version || (locks_ != nullptr && fence_.HasStaleHandles(ref.ino));
  co_return reply;
}

// The kernel fills up a short reply with zeros, and lowers its size to hide them. It skips that if
// an invalidation or a truncation overlaps the request, so its size must be right beforehand.
Task<FsResult<ReadPieces>> VfsImpl::ReadForKernel(InodeRef ref, uint64_t offset, uint64_t size) {
  constexpr int kMaxChecks = 8;  // each further one means that the file was truncated again
  for (int checks_left = kMaxChecks;;) {
    auto pieces = co_await files_->Read(ref, offset, size);
    if (!pieces.ok() || checks_left == 0) {
      co_return pieces;
    }
    uint64_t length = 0;
    for (const ReadPiece& piece : *pieces) {
      length += piece.size;
    }
    if (length == size || !kernel_.MayBeLonger(ref.ino, offset + length)) {
      co_return pieces;
    }
    // The file may grow meanwhile, so it is read again even if the check fails.
    const bool is_verified = co_await kernel_.VerifySize(ref);
    checks_left = is_verified ? checks_left - 1 : 0;
  }
}

Task<FsResult<ReadPieces>> VfsImpl::Read(Ino, uint64_t handle, uint64_t offset, uint64_t size) {
  CountOperation();
  auto file = handles_.Find(handle);
  if (file == nullptr) {
    co_return Errno(EBADF);
  }
  auto pieces = co_await ReadForKernel(file->ref, offset, size);
  if (locks_ != nullptr && (pieces.ok() || file->is_stale)) {
    // Afterwards, since the read itself may have come upon the next holder's version.
    const Errno usable = co_await fence_.Check(file.get());
    if (file->is_stale && file->is_wal_index) {
      // An error would be a SIGBUS. An empty index makes SQLite read the WAL, which fails cleanly.
      co_return ReadPieces(1, ReadPiece{.size = size});
    }
    if (!usable.ok()) {
      co_return usable;
    }
  }
  if (files_->HasLost(file->ref.ino, file->file)) {
    co_return Errno(ESTALE);
  }
  if (pieces.ok() && (file->flags & O_NOATIME) == 0 && !file->has_read.exchange(true)) {
    atimes_.Add(file->ref);
  }
  co_return pieces;
}

Task<void> VfsImpl::AwaitEarlierParts(OpenFile* file, uint64_t offset) {
  constexpr int64_t kPollMicros = 200;
  const int64_t deadline = env_.clock->MonotonicMicros() + 1'000'000;
  while (offset > files_->SizeOf(file->ref.ino)) {
    if (file->appends_beyond_end || env_.clock->MonotonicMicros() >= deadline) {
      file->appends_beyond_end = true;
      co_return;
    }
    co_await env::SleepFor(env_.scheduler, kPollMicros);
  }
  file->appends_beyond_end = false;
}

Task<FsResult<uint64_t>> VfsImpl::Write(Ino, uint64_t handle, uint64_t offset, Bytes data,
                                        WriteOptions options) {
  CountOperation();
  auto file = handles_.Find(handle);
  if (file == nullptr) {
    co_return Errno(EBADF);
  }
  const uint64_t size = data.size();
  // Only msync reports it, since the kernel would pass an error here on to any other descriptor.
  const auto is_discarded = [&] { return options.is_writeback && file->is_stale; };
  if (is_discarded()) {
    co_return size;
  }
  if (options.may_be_reordered) {
    co_await AwaitEarlierParts(file.get(), offset);
  }
  if ((recorder_.is_on() || recorder_.uses_moments()) && !file->is_wal_index &&
      file->bursts.Begins(offset, size, env_.clock->MonotonicMicros())) {
    co_await history_.BeforeChange(file->ref, history::Entry::WRITTEN);
  }
  if (file->holds_work) {
    const client::HybridTime now = client_->Now();
    if (file->worked_at == 0) {
      const Errno noted = co_await units_.NoteWork(file->ref.home, now);
      KVFS_CO_RETURN_IF_ERROR(noted);
    }
    file->worked_at = now;
  }
  FsResult<uint64_t> end = Errno(ESTALE);
  file->has_written = true;
  closing_.NoteUse(handle);
  ++file->writes;
  if (!file->is_stale) {
    const WriteSource source{file->file, options.may_continue, !strong_.Has(file->ref.home)};
    end = co_await files_->Write(file->ref, offset, std::move(data), options.append, source);
  }
  --file->writes;
  if (end.ok() && file->is_wal && policy_.guards_file_groups) {
    const Errno flushed = co_await FlushTransaction(file->ref, handle, *end);
    end = flushed.ok() ? end : flushed;
  }
  if (!end.ok()) {
    if (options.is_writeback && end.error() != Errno(ESTALE)) {  // a fence discards on purpose
      writeback_error_ = end.error().value();
      ++failed_writebacks_;
    }
    kernel_.NoteRefusedWrite(file->ref.ino);
    // The write itself may have revealed that the lock has expired.
    co_return is_discarded() ? FsResult<uint64_t>(size) : end.error();
  }
  kernel_.NoteExtended(file->ref.ino, offset + size);
  if (options.append && *end != offset + size) {
    kernel_.FollowSoon(file->ref);  // the kernel has cached the bytes at the wrong offset
  }
  co_return size;
}

// The kernel writes a dirty page back before it drops it, and waits for the answer. On FUSE,
// syncfs(2) would only start the writes. A file keeps its handle for as long as it is mapped.
Task<Errno> VfsImpl::WriteBackPages() {
  const auto may_have_data = [](const OpenFile& file) {
    return (file.flags & O_ACCMODE) != O_RDONLY && !file.is_wal_index;
  };
  std::set<Ino> inodes;
  for (const std::shared_ptr<OpenFile>& file : handles_.AllWhere(may_have_data)) {
    inodes.insert(file->ref.ino);
  }
  const uint64_t failed_before = failed_writebacks_;
  for (const Ino ino : inodes) {
    co_await kernel_.DropPages(ino);
  }
  co_return Errno(failed_writebacks_ == failed_before ? 0 : writeback_error_.load());
}

std::vector<InodeRef> VfsImpl::HeldFiles() const {
  std::vector<InodeRef> files = files_->Remembered();
  std::erase_if(files, [this](InodeRef file) { return !files_->HoldOf(file.ino).has_value(); });
  return files;
}

bool VfsImpl::IsBesideHold(const OpenFile& file) const {
  return file.found_hold && !file.has_written && files_->HoldOf(file.ref.ino).has_value();
}

Task<Errno> VfsImpl::Flush(Ino, uint64_t handle, uint32_t pid) {
  CountOperation();
  auto file = handles_.Find(handle);
  if (file == nullptr) {
    co_return EBADF;
  }
  files_->EndReading(file->ref.ino, file->file);
  if (!file->is_for_writing()) {
    co_return 0;  // a reader neither waits for the writes of others, nor hears of their errors
  }
  if (file->is_stale) {
    co_return Errno(file->has_written ? ESTALE : 0);
  }
  // Only RELEASE is certain, but waiting for it costs a second commit, which only an overwrite is worth.
  // A child that closes an inherited descriptor says nothing about its parent's.
  const bool is_last = (pid == 0 || pid == file->opener) && !IsBesideHold(*file);
  const Errno done = co_await files_->Flush(file->ref, file->file, is_last);
  if (!done.ok()) {
    fence_.NoteUnpublished(file->ref.ino);
  } else if (is_last && files_->HoldOf(file->ref.ino).has_value()) {
    closing_.NoteFlush(handle, file->ref, /*is_empty=*/files_->SizeOf(file->ref.ino) == 0);
  }
  co_return file->is_stale ? Errno(ESTALE) : done;
}

Task<Errno> VfsImpl::Release(Ino, uint64_t handle) {
  CountOperation();
  const bool is_stale = IsStale(handle);
  auto file = handles_.Remove(handle);
  if (file == nullptr) {
    co_return EBADF;
  }
  files_->EndReading(file->ref.ino, file->file);
  if (locks_ != nullptr) {
    co_await DropLocksOf(file->ref, handle);
  }
  closing_.BeginRelease(handle);
  Errno noted;
  if (file->worked_at != 0) {  // the next opening may delete the file, and its time with it
    noted = co_await units_.NoteWork(file->ref.home, file->worked_at);
  }
  auto guard = co_await open_set_.HoldOpens(file->ref.ino);
  kernel_.NoteClosed(file->ref.ino, is_stale);
  const bool is_writer = file->is_for_writing() && !IsBesideHold(*file);
  const Errno done = co_await files_->Release(file->ref, file->file, is_writer);
  closing_.NoteFinished(handle);
  ReclaimIfDue(file->ref.ino);
  co_return done.ok() ? noted : done;
}

Task<Errno> VfsImpl::Fsync(Ino, uint64_t handle, bool) {
  CountOperation();
  auto file = handles_.Find(handle);
  if (file == nullptr) {
    co_return EBADF;
  }
  closing_.NoteUse(handle);
  co_await closing_.Await();
  const Errno done = co_await files_->Fsync(file->ref, file->file);
  co_return file->is_stale ? Errno(ESTALE) : done;
}

Task<Errno> VfsImpl::Fallocate(Ino, uint64_t handle, int mode, uint64_t offset, uint64_t size) {
  CountOperation();
  auto file = handles_.Find(handle);
  if (file == nullptr) {
    co_return EBADF;
  }
  if (IsStale(handle)) {
    co_return Errno(ESTALE);
  }
  co_await history_.BeforeChange(file->ref, history::Entry::WRITTEN);
  const Errno done = co_await files_->Fallocate(file->ref, mode, offset, size);
  if (done.ok() && (mode & FALLOC_FL_KEEP_SIZE) == 0) {
    kernel_.NoteExtended(file->ref.ino, offset + size);
  }
  co_return done;
}

Task<FsResult<uint64_t>> VfsImpl::Seek(Ino, uint64_t handle, uint64_t offset, int whence) {
  CountOperation();
  auto file = handles_.Find(handle);
  if (file == nullptr) {
    co_return Errno(EBADF);
  }
  if (IsStale(handle)) {
    co_return Errno(ESTALE);
  }
  // What a program has stored through a mapping is no hole, but only the kernel has it so far.
  const auto may_be_mapped = [](const auto& open) { return (open->flags & O_ACCMODE) == O_RDWR; };
  if (std::ranges::any_of(handles_.AllOf(file->ref.ino), may_be_mapped)) {
    co_await kernel_.DropPages(file->ref.ino);
  }
  auto found = co_await files_->Seek(file->ref, offset, whence);
  co_return found;
}

Task<FsResult<uint64_t>> VfsImpl::CopyRange(Ino from, uint64_t from_offset, Ino to,
                                            uint64_t to_offset, uint64_t size,
                                            CopyHandles handles) {
  if (IsStale(handles.from) || IsStale(handles.to)) {
    co_return Errno(ESTALE);
  }
  auto from_ref = Ref(from);
  if (!from_ref.ok()) {
    co_return from_ref.error();
  }
  auto to_ref = Ref(to);
  if (!to_ref.ok()) {
    co_return to_ref.error();
  }
  if (to_offset < files_->SizeOf(to_ref->ino)) {
    co_await history_.BeforeChange(*to_ref, history::Entry::WRITTEN);
  }
  auto copied = co_await files_->CopyRange(*from_ref, from_offset, *to_ref, to_offset, size);
  if (copied.ok() && *copied > 0) {
    kernel_.NoteExtended(to_ref->ino, to_offset + *copied);
  }
  co_return copied;
}

// SQLite need not sync a transaction. One that is only buffered would be dropped if its version
// lost.
Task<Errno> VfsImpl::FlushTransaction(InodeRef wal, uint64_t handle, uint64_t end) {
  KVFS_CO_ASSIGN_OR_RETURN(const bool is_commit, co_await databases_.EndsTransaction(wal, end));
  if (!is_commit) {
    co_return Errno(IsStale(handle) ? ESTALE : 0);  // the reads may have seen the winner
  }
  co_return co_await Flush(wal.ino, handle, 0);
}

}  // namespace kvfs::fs
