#include "fs/local/node_copy.h"

#include "fs/files/content_reader.h"
#include "fs/local/vfs_sink.h"
#include "fs/model/posix.h"

namespace kvfs::fs {
namespace {

using BlockUser = std::function<Task<Errno>(uint64_t offset, const ReadPieces* block)>;
using HandleUser = std::function<Task<Errno>(uint64_t handle)>;

constexpr uint64_t kCopiedBlockBytes = 1U << 20;

Task<Errno> WithOpenNode(Vfs* vfs, Ino ino, int flags, const HandleUser* use) {
  const Credentials root;
  KVFS_CO_ASSIGN_OR_RETURN(const OpenReply open, co_await vfs->Open(ino, flags | O_NOATIME,
                                                                    PathAttempt::kRepeated, root));
  const Errno used = co_await (*use)(open.handle);
  const Errno released = co_await vfs->Release(ino, open.handle);
  co_return used.ok() ? released : used;
}

Task<Errno> ReadNodeBlocks(Vfs* vfs, const Attr* file, const env::StopFlag* stop,
                           const BlockUser* use) {
  const HandleUser read = [&](uint64_t handle) -> Task<Errno> {
    for (uint64_t offset = 0; offset < file->size; offset += kCopiedBlockBytes) {
      KVFS_CO_RETURN_IF_ERROR(Errno(*stop ? EINTR : 0));
      KVFS_CO_ASSIGN_OR_RETURN(const ReadPieces pieces,
                               co_await vfs->Read(file->ino, handle, offset, kCopiedBlockBytes));
      const Errno used = co_await (*use)(offset, &pieces);
      KVFS_CO_RETURN_IF_ERROR(used);
    }
    co_return Errno();
  };
  co_return co_await WithOpenNode(vfs, file->ino, O_RDONLY, &read);
}

}  // namespace

Task<FsResult<HeldNode>> CommitBuffered(Vfs* vfs, HeldNode file) {
  const HandleUser sync = [&](uint64_t handle) { return vfs->Fsync(file->ino, handle, false); };
  const Errno synced = co_await WithOpenNode(vfs, file->ino, O_RDONLY, &sync);
  KVFS_CO_RETURN_IF_ERROR(synced);
  KVFS_CO_ASSIGN_OR_RETURN(const Attr now, co_await vfs->PeekAttr(file->ino));
  co_return std::make_shared<const Attr>(now);
}

Task<FsResult<Bytes>> ReadStart(Vfs* vfs, Ino file, uint64_t size) {
  Bytes start;
  const HandleUser read = [&](uint64_t handle) -> Task<Errno> {
    KVFS_CO_ASSIGN_OR_RETURN(const ReadPieces pieces, co_await vfs->Read(file, handle, 0, size));
    start = JoinPieces(pieces);
    co_return Errno();
  };
  const Errno done = co_await WithOpenNode(vfs, file, O_RDONLY, &read);
  KVFS_CO_RETURN_IF_ERROR(done);
  co_return start;
}

Task<Errno> CopyContent(Vfs* vfs, const Attr* source, Ino copy, const env::StopFlag* stop) {
  KVFS_CO_ASSIGN_OR_RETURN(vfs_sink::Content content, co_await vfs_sink::Content::Open(vfs, copy));
  const BlockUser write = [&](uint64_t offset, const ReadPieces* block) -> Task<Errno> {
    for (const ReadPiece& piece : *block) {
      if (piece.buffer != nullptr) {
        KVFS_CO_RETURN_IF_ERROR(
            co_await content.Write(offset, piece.buffer->substr(piece.offset, piece.size)));
      }
      offset += piece.size;
    }
    co_return Errno();
  };
  const Errno copied = co_await ReadNodeBlocks(vfs, source, stop, &write);
  const Errno closed = co_await content.Close(source->size);
  co_return copied.ok() ? closed : copied;
}

Task<Errno> CopyAttributes(Vfs* vfs, const Attr* source, Ino copy) {
  std::map<Bytes, Bytes> xattrs;
  KVFS_CO_ASSIGN_OR_RETURN(const auto names, co_await vfs->ListXattrs(source->ino));
  for (const Bytes& name : names) {
    KVFS_CO_ASSIGN_OR_RETURN(xattrs[name], co_await vfs->GetXattr(source->ino, name));
  }
  co_return co_await vfs_sink::SetAttributes(vfs, copy, *source, std::move(xattrs));
}

Task<FsResult<bool>> HaveSameContent(Vfs* vfs, const Attr* one, const Attr* other,
                                     const env::StopFlag* stop) {
  bool is_same = (one->mode & S_IFMT) == (other->mode & S_IFMT) && one->rdev == other->rdev &&
                 (S_ISDIR(one->mode) || one->size == other->size);
  if (is_same && S_ISLNK(one->mode)) {
    KVFS_CO_ASSIGN_OR_RETURN(const Bytes target, co_await vfs->ReadLink(one->ino));
    KVFS_CO_ASSIGN_OR_RETURN(const Bytes other_target, co_await vfs->ReadLink(other->ino));
    is_same = target == other_target;
  } else if (is_same && S_ISREG(one->mode)) {
    const HandleUser compare = [&](uint64_t handle) -> Task<Errno> {
      const BlockUser check = [&](uint64_t offset, const ReadPieces* block) -> Task<Errno> {
        KVFS_CO_ASSIGN_OR_RETURN(const ReadPieces pieces,
                                 co_await vfs->Read(other->ino, handle, offset, kCopiedBlockBytes));
        is_same = is_same && JoinPieces(pieces) == JoinPieces(*block);
        co_return Errno();
      };
      co_return co_await ReadNodeBlocks(vfs, one, stop, &check);
    };
    const Errno compared = co_await WithOpenNode(vfs, other->ino, O_RDONLY, &compare);
    KVFS_CO_RETURN_IF_ERROR(compared);
  }
  co_return is_same;
}

}  // namespace kvfs::fs
