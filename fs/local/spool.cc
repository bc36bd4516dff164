#include "fs/local/spool.h"

#include <algorithm>
#include <sstream>

#include "fs/files/content_reader.h"
#include "fs/local/spool_name.h"
#include "fs/model/posix.h"

namespace kvfs::fs {
namespace {

constexpr uint64_t kSpoolBlockBytes = 1U << 20;

Task<FsResult<Bytes>> ReadStoredBlock(StoredHandle file, uint64_t offset, uint64_t end) {
  const uint64_t size = std::min(kSpoolBlockBytes, end - offset);
  KVFS_CO_ASSIGN_OR_RETURN(const ReadPieces pieces,
                           co_await file.store->Read(file.ino, file.handle, offset, size));
  co_return JoinPieces(pieces);
}

}  // namespace

Task<FsResult<std::shared_ptr<Spool>>> Spool::Open(Vfs* local, Owner owner, Credentials who) {
  const Bytes name = SpoolNameStart(owner.file) + std::to_string(owner.directory);
  auto node = co_await HoldNode(local, local->Lookup(kRootIno, name));
  if (!node.ok() && node.error() == Errno(ENOENT)) {
    node = co_await HoldNode(local,
                             local->MakeNode(kRootIno, name, S_IFREG | S_IRUSR | S_IWUSR, 0, who));
  }
  if (!node.ok()) {
    co_return node.error();
  }
  // The store lets any handle read. With O_RDWR it would ask the kernel for mapped pages.
  const Ino ino = (*node)->ino;
  KVFS_CO_ASSIGN_OR_RETURN(const OpenReply open, co_await local->Open(ino, O_WRONLY | O_NOATIME,
                                                                      PathAttempt::kRepeated, who));
  co_return std::make_shared<Spool>(name, *node, StoredHandle{local, ino, open.handle});
}

Task<FsResult<std::vector<Spool::Owner>>> Spool::List(Vfs* local) {
  KVFS_CO_ASSIGN_OR_RETURN(const auto entries, co_await ListEntries(local, kRootIno));
  std::vector<Owner> owners;
  for (const DirEntry& entry : entries) {
    Owner owner;
    if (entry.name.starts_with(kSpoolPrefix) &&
        std::istringstream(entry.name.substr(kSpoolPrefix.size())) >> owner.file >>
            owner.directory) {
      owners.push_back(owner);
    }
  }
  co_return owners;
}

Task<FsResult<bool>> Spool::HasSameStart(StoredHandle other, uint64_t size) {
  for (uint64_t offset = 0; offset < size; offset += kSpoolBlockBytes) {
    KVFS_CO_ASSIGN_OR_RETURN(const Bytes own, co_await ReadStoredBlock(file_, offset, size));
    KVFS_CO_ASSIGN_OR_RETURN(const Bytes theirs, co_await ReadStoredBlock(other, offset, size));
    if (own != theirs) {
      co_return false;
    }
  }
  co_return true;
}

Task<Errno> Spool::CopyRest(const Attr* content, StoredHandle target, uint64_t offset) {
  const bool has_holes = content->blocks_512 * 512 < content->size;
  uint64_t written = offset;
  while (written < content->size) {
    FsResult<uint64_t> begin = written;
    if (has_holes) {
      begin = co_await file_.store->Seek(file_.ino, file_.handle, written, SEEK_DATA);
    }
    if (!begin.ok() && begin.error() == Errno(ENXIO)) {
      break;
    }
    if (!begin.ok()) {
      co_return begin.error();
    }
    KVFS_CO_ASSIGN_OR_RETURN(Bytes block, co_await ReadStoredBlock(file_, *begin, content->size));
    assert(!block.empty() && "nothing truncates the spool meanwhile");
    KVFS_CO_ASSIGN_OR_RETURN(
        const uint64_t size,
        co_await target.store->Write(target.ino, target.handle, *begin, std::move(block)));
    written = *begin + size;
  }
  // Before the flush, so that the time is part of the same commit.
  const SetAttrRequest rest{.set_size = written < content->size,
                            .set_mtime = true,
                            .size = content->size,
                            .mtime = content->mtime};
  const Credentials root;
  const auto set = co_await target.store->SetAttr(target.ino, rest, root);
  if (!set.ok()) {
    co_return set.error();
  }
  co_return co_await target.store->Flush(target.ino, target.handle);
}

Task<FsResult<bool>> Spool::CopyTo(StoredHandle target) {
  KVFS_CO_ASSIGN_OR_RETURN(const Attr content, co_await file_.store->PeekAttr(file_.ino));
  KVFS_CO_ASSIGN_OR_RETURN(const Attr present, co_await target.store->PeekAttr(target.ino));
  if (present.nlink == 0) {
    co_return false;
  }
  KVFS_CO_ASSIGN_OR_RETURN(const bool agrees,
                           co_await HasSameStart(target, std::min(content.size, present.size)));
  if (agrees && present.size <= content.size) {
    const Errno copied = co_await CopyRest(&content, target, present.size);
    KVFS_CO_RETURN_IF_ERROR(copied);
  }
  co_return agrees;
}

Task<Errno> Spool::MoveTo(Ino directory, Bytes name) {
  assert(!name_.empty());
  const Errno moved = co_await file_.store->Rename(kRootIno, name_, directory, std::move(name),
                                                   RenameMode::kNoReplace);
  if (moved.ok()) {
    name_.clear();
  }
  co_return moved;
}

Task<Errno> Spool::Unlink() {
  if (!name_.empty()) {
    const Errno removed = co_await file_.store->Unlink(kRootIno, name_);
    KVFS_CO_RETURN_IF_ERROR(removed);
    name_.clear();
  }
  co_return Errno();
}

Task<Errno> Spool::Close() { return file_.store->Release(file_.ino, file_.handle); }

}  // namespace kvfs::fs
