// The operations on open files.
#include <unistd.h>

#include <algorithm>
#include <array>
#include <vector>

#include "fs/fuse/caller/caller_rights.h"
#include "fs/fuse/caller/caller_state.h"
#include "fs/fuse/kernel/kill_flags.h"
#include "fs/fuse/notify/grow_probe.h"
#include "fs/fuse/requests/fuse_server.h"
#include "fs/fuse/requests/privileges.h"
#include "fs/model/posix.h"

namespace kvfs::fs {
namespace {

// Enough for every reply in practice, below the kernel's limit of 1024 less libfuse's header.
constexpr size_t kMaxIovecs = 1000;
alignas(4096) constexpr std::array<char, 128u << 10> kZeros{};

int VfsFlags(int flags) { return flags & ~kKillsSetIds; }

// On a standalone mount the kernel's offset is always the end of the file.
WriteOptions OptionsOfWrite(const FuseOptions& mount, const fuse_file_info& file, uint64_t offset,
                            uint64_t size) {
  if (!mount.is_shared || (file.flags & O_APPEND) == 0 || file.writepage != 0) {
    return {.is_writeback = file.writepage != 0};
  }
  static const auto kPageBytes = static_cast<uint64_t>(sysconf(_SC_PAGESIZE));
  // The kernel splits a write where a request is full, and after a first page that it fills only in
  // part and has not read.
  const bool is_full = size + kPageBytes > mount.max_write_bytes;
  const bool ends_partial_page =
      offset % kPageBytes != 0 && offset % kPageBytes + size == kPageBytes;
  return {.append = true,
          .may_continue = is_full || ends_partial_page,
          .may_be_reordered = (file.flags & O_DIRECT) != 0};
}

// Returns the caller of an open. `reader` holds what the result points to.
Credentials OpenerOf(const Request& request, const IdMap& ids, RightsReader* reader) {
  *reader = [&request, &ids] { return ReadCallerRights(request.who(), ids); };
  Credentials who = request.who();
  who.read_rights = reader;
  return who;
}

// Removes the privileges of a file that has just been opened, if its opener may change it.
Task<Errno> DropPrivileges(FuseServer* server, Ino ino, int flags, Credentials who,
                           PathAttempt attempt) {
  // At the open, because the kernel drops no privileges for writes through mmap.
  if (!server->ids().is_identity() && (flags & O_ACCMODE) != O_RDONLY) {
    const FsResult<uint32_t> disarmed = co_await Disarm(server, ino, who);
    co_return disarmed.ok() ? Errno() : disarmed.error();
  }
  // A repeated open can reach a file whose setuid bit the kernel has not seen.
  if (attempt != PathAttempt::kRepeated || (flags & O_TRUNC) == 0) {
    co_return Errno();
  }
  const std::optional<CallerRights> rights = who.ReadRights();
  if (rights.has_value() ? rights->keeps_set_ids : who.is_root()) {
    co_return Errno();
  }
  co_return co_await DropSetIds(server, ino, who);
}

void NoteOpener(const Request& request, FuseServer* server, const fuse_file_info& file) {
  if ((file.flags & O_ACCMODE) != O_RDONLY) {
    server->steps().NoteOpened(file.fh, request.who().pid);
  }
}

Task<void> ReplyCreated(Request* request, FuseServer* server, Ino parent, CreateReply reply,
                        fuse_file_info file) {
  file.fh = reply.open.handle;
  file.keep_cache = reply.open.keep_cache;
  file.direct_io = reply.open.bypass_cache;
  NoteOpener(*request, server, file);
  if (request->Create(server->EntryOf(reply.attr, parent), file) != 0) {
    server->steps().NoteReleased(file.fh);
    (void)co_await server->vfs().Release(reply.attr.ino, reply.open.handle);
    server->vfs().Forget(reply.attr.ino, 1);
  }
}

Task<void> Create(Request request, FuseServer* server, Ino parent, Bytes name, uint32_t mode,
                  fuse_file_info file) {
  const PathAttempt attempt = server->path_retries().End(request.who().pid, 0);
  RightsReader rights;
  const Credentials who = OpenerOf(request, server->ids(), &rights);
  FsResult<CreateReply> reply = co_await server->vfs().CreateFile(
      parent, std::move(name), mode, VfsFlags(file.flags), who, attempt);
  if (reply.ok() && reply->has_existed) {
    const Ino ino = reply->attr.ino;
    const Errno dropped = co_await DropPrivileges(server, ino, file.flags, who, attempt);
    const FsResult<Attr> attr = co_await server->vfs().GetAttr(ino);
    if (dropped.ok() && attr.ok()) {
      reply->attr = *attr;
    } else {
      (void)co_await server->vfs().Release(ino, reply->open.handle);
      server->vfs().Forget(ino, 1);
      reply = dropped.ok() ? attr.error() : dropped;
    }
  }
  if (!reply.ok()) {
    server->path_retries().Failed(request.who().pid, attempt, reply.error());
    request.Error(reply.error());
    co_return;
  }
  co_await ReplyCreated(&request, server, parent, *reply, file);
}

void OnCreate(fuse_req_t req, fuse_ino_t parent, const char* name, mode_t mode,
              fuse_file_info* file) {
  auto* server = FuseServer::Of(req);
  mode = StorableMode(server->ids(), mode);
  Create(Request(req, &server->in_flight()), server, parent, name, mode, *file).Detach();
}

Task<void> CreateUnnamed(Request request, FuseServer* server, Ino parent, uint32_t mode,
                         fuse_file_info file) {
  FsResult<CreateReply> reply =
      co_await server->vfs().CreateUnnamed(parent, mode, VfsFlags(file.flags), request.who());
  if (!reply.ok()) {
    request.Error(reply.error());
    co_return;
  }
  co_await ReplyCreated(&request, server, parent, *reply, file);
}

[[maybe_unused]] void OnTmpfile(fuse_req_t req, fuse_ino_t parent, mode_t mode,
                                fuse_file_info* file) {
  auto* server = FuseServer::Of(req);
  mode = StorableMode(server->ids(), mode);
  CreateUnnamed(Request(req, &server->in_flight()), server, parent, mode, *file).Detach();
}

Task<void> Open(Request request, FuseServer* server, Ino ino, fuse_file_info file) {
  const PathAttempt attempt = server->path_retries().End(request.who().pid, ino);
  if ((file.flags & kKillsSetIds) != 0) {
    const Errno dropped = co_await DropSetIds(server, ino, request.who());
    if (!dropped.ok()) {
      request.Error(dropped);
      co_return;
    }
  }
  RightsReader rights;
  const Credentials who = OpenerOf(request, server->ids(), &rights);
  FsResult<OpenReply> reply = co_await server->vfs().Open(ino, VfsFlags(file.flags), attempt, who);
  if (reply.ok()) {
    const Errno dropped = co_await DropPrivileges(server, ino, file.flags, who, attempt);
    if (!dropped.ok()) {
      (void)co_await server->vfs().Release(ino, reply->handle);
      reply = dropped;
    }
  }
  if (reply.ok()) {
    file.fh = reply->handle;
    file.keep_cache = reply->keep_cache;
    file.direct_io = reply->bypass_cache;
    // Whoever only reads has nothing to publish at close, and no locks but the kernel's own.
    file.noflush = (file.flags & O_ACCMODE) == O_RDONLY &&
                   (!server->options().is_shared || server->options().has_local_locks);
    NoteOpener(request, server, file);
    if (request.Open(file) != 0) {
      server->steps().NoteReleased(file.fh);
      (void)co_await server->vfs().Release(ino, reply->handle);
    }
  } else {
    server->path_retries().Failed(request.who().pid, attempt, reply.error(), ino);
    request.Error(reply.error());
  }
}

void OnOpen(fuse_req_t req, fuse_ino_t ino, fuse_file_info* file) {
  auto* server = FuseServer::Of(req);
  if (ino == kGrowProbeIno) {
    file->noflush = 1;
    Request(req, &server->in_flight()).Open(*file);
    return;
  }
  Open(Request(req, &server->in_flight()), server, ino, *file).Detach();
}

// The pieces as the kernel takes them; empty if there are too many for one reply.
std::vector<iovec> ToIovecs(const ReadPieces& pieces) {
  std::vector<iovec> out;
  for (const ReadPiece& piece : pieces) {
    if (piece.buffer != nullptr) {
      out.push_back({const_cast<char*>(piece.buffer->data()) + piece.offset, piece.size});
      continue;
    }
    for (size_t left = piece.size; left > 0;) {
      const size_t part = std::min(left, kZeros.size());
      out.push_back({const_cast<char*>(kZeros.data()), part});
      left -= part;
    }
  }
  if (out.size() > kMaxIovecs) {
    out.clear();
  }
  return out;
}

Bytes Flatten(const ReadPieces& pieces) {
  Bytes out;
  for (const ReadPiece& piece : pieces) {
    if (piece.buffer != nullptr) {
      out.append(piece.buffer->data() + piece.offset, piece.size);
    } else {
      out.append(piece.size, '\0');
    }
  }
  return out;
}

Task<void> Read(Request request, FuseServer* server, Ino ino, uint64_t handle, uint64_t offset,
                uint64_t size) {
  FsResult<ReadPieces> pieces = co_await server->vfs().Read(ino, handle, offset, size);
  if (!pieces.ok()) {
    request.Error(pieces.error());
    co_return;
  }
  std::vector<iovec> iovecs = ToIovecs(*pieces);
  if (iovecs.empty()) {
    request.Buffer(Flatten(*pieces));
  } else {
    request.Pieces(iovecs.data(), static_cast<int>(iovecs.size()));
  }
}

void OnRead(fuse_req_t req, fuse_ino_t ino, size_t size, off_t offset, fuse_file_info* file) {
  auto* server = FuseServer::Of(req);
  if (ino == kGrowProbeIno) {
    Request(req, &server->in_flight()).Buffer(ByteView(&kGrowProbeByte, offset == 0 ? 1 : 0));
    return;
  }
  Read(Request(req, &server->in_flight()), server, ino, file->fh, static_cast<uint64_t>(offset),
       size)
      .Detach();
}

Task<void> Write(Request request, FuseServer* server, Ino ino, uint64_t handle, uint64_t offset,
                 Bytes data, bool kills_set_ids, WriteOptions options) {
  if (kills_set_ids) {
    const Errno dropped = co_await DropSetIds(server, ino, request.who());
    if (!dropped.ok()) {
      request.Error(dropped);
      co_return;
    }
  }
  FsResult<uint64_t> written =
      co_await server->vfs().Write(ino, handle, offset, std::move(data), options);
  if (written.ok()) {
    request.Written(*written);
  } else {
    request.Error(written.error());
  }
}

void OnWrite(fuse_req_t req, fuse_ino_t ino, const char* data, size_t size, off_t offset,
             fuse_file_info* file) {
  auto* server = FuseServer::Of(req);
  // Copied: the request's buffer serves the next request once this function returns.
  Write(Request(req, &server->in_flight()), server, ino, file->fh, static_cast<uint64_t>(offset),
        Bytes(data, size), (file->flags & kKillsSetIds) != 0,
        OptionsOfWrite(server->options(), *file, static_cast<uint64_t>(offset), size))
      .Detach();
}

Task<void> Flush(Request request, FuseServer* server, Ino ino, uint64_t handle,
                 uint64_t lock_owner) {
  Errno error = co_await server->vfs().Flush(ino, handle, request.who().pid);
  if (server->options().is_shared) {  // whoever closes a file has no fcntl locks on it any more
    co_await server->vfs().DropLocks(ino, lock_owner);
  }
  request.Error(error);
}

void OnFlush(fuse_req_t req, fuse_ino_t ino, fuse_file_info* file) {
  auto* server = FuseServer::Of(req);
  Flush(Request(req, &server->in_flight()), server, ino, file->fh, file->lock_owner).Detach();
}

Task<void> Release(Request request, FuseServer* server, Ino ino, uint64_t handle) {
  server->steps().NoteReleased(handle);
  Errno error = co_await server->vfs().Release(ino, handle);
  request.Error(error);
}

void OnRelease(fuse_req_t req, fuse_ino_t ino, fuse_file_info* file) {
  auto* server = FuseServer::Of(req);
  if (ino == kGrowProbeIno) {
    Request(req, &server->in_flight()).Error(0);
    return;
  }
  Release(Request(req, &server->in_flight()), server, ino, file->fh).Detach();
}

Task<void> Fsync(Request request, FuseServer* server, Ino ino, uint64_t handle, bool data_only) {
  Errno error = co_await server->vfs().Fsync(ino, handle, data_only);
  request.Error(error);
}

void OnFsync(fuse_req_t req, fuse_ino_t ino, int data_only, fuse_file_info* file) {
  auto* server = FuseServer::Of(req);
  Fsync(Request(req, &server->in_flight()), server, ino, file->fh, data_only != 0).Detach();
}

Task<void> Fallocate(Request request, FuseServer* server, Ino ino, uint64_t handle, int mode,
                     uint64_t offset, uint64_t size) {
  Errno error;
  if (!request.who().is_root()) {
    error = co_await DropSetIds(server, ino, request.who());
  }
  if (error.ok()) {
    error = co_await server->vfs().Fallocate(ino, handle, mode, offset, size);
  }
  request.Error(error);
}

void OnFallocate(fuse_req_t req, fuse_ino_t ino, int mode, off_t offset, off_t size,
                 fuse_file_info* file) {
  auto* server = FuseServer::Of(req);
  Fallocate(Request(req, &server->in_flight()), server, ino, file->fh, mode,
            static_cast<uint64_t>(offset), static_cast<uint64_t>(size))
      .Detach();
}

Task<void> Seek(Request request, FuseServer* server, Ino ino, uint64_t handle, uint64_t offset,
                int whence) {
  FsResult<uint64_t> found = co_await server->vfs().Seek(ino, handle, offset, whence);
  if (found.ok()) {
    request.Seek(static_cast<off_t>(*found));
  } else {
    request.Error(found.error());
  }
}

void OnSeek(fuse_req_t req, fuse_ino_t ino, off_t offset, int whence, fuse_file_info* file) {
  auto* server = FuseServer::Of(req);
  Request request(req, &server->in_flight());
  if (offset < 0) {
    request.Error(ENXIO);
    return;
  }
  Seek(std::move(request), server, ino, file->fh, static_cast<uint64_t>(offset), whence).Detach();
}

Task<void> CopyRange(Request request, FuseServer* server, Ino from, uint64_t from_offset, Ino to,
                     uint64_t to_offset, uint64_t size, CopyHandles handles) {
  if (!request.who().is_root()) {
    const Errno dropped = co_await DropSetIds(server, to, request.who());
    if (!dropped.ok()) {
      request.Error(dropped);
      co_return;
    }
  }
  FsResult<uint64_t> copied =
      co_await server->vfs().CopyRange(from, from_offset, to, to_offset, size, handles);
  if (copied.ok()) {
    request.Written(*copied);
  } else {
    request.Error(copied.error());
  }
}

void OnCopyFileRange(fuse_req_t req, fuse_ino_t from, off_t from_offset, fuse_file_info* source,
                     fuse_ino_t to, off_t to_offset, fuse_file_info* target, size_t size,
                     int flags) {
  auto* server = FuseServer::Of(req);
  Request request(req, &server->in_flight());
  if (flags != 0) {
    request.Error(EINVAL);
    return;
  }
  CopyRange(std::move(request), server, from, static_cast<uint64_t>(from_offset), to,
            static_cast<uint64_t>(to_offset), size, {.from = source->fh, .to = target->fh})
      .Detach();
}

void OnIoctl(fuse_req_t req, fuse_ino_t, unsigned, void*, fuse_file_info*, unsigned, const void*,
             size_t, size_t) {
  Request(req, &FuseServer::Of(req)->in_flight()).Error(ENOTTY);
}

}  // namespace

void AddFileOps(fuse_lowlevel_ops* ops) {
  ops->create = OnCreate;
#if FUSE_VERSION >= FUSE_MAKE_VERSION(3, 17)
  ops->tmpfile = OnTmpfile;
#endif
  ops->open = OnOpen;
  ops->read = OnRead;
  ops->write = OnWrite;
  ops->flush = OnFlush;
  ops->release = OnRelease;
  ops->fsync = OnFsync;
  ops->fallocate = OnFallocate;
  ops->lseek = OnSeek;
  ops->copy_file_range = OnCopyFileRange;
  ops->ioctl = OnIoctl;
}

}  // namespace kvfs::fs
