#include "fs/vfs/local/border_move.h"

#include "fs/meta/model/posix.h"
#include "fs/vfs/file/content_reader.h"
#include "kvcore/env/task_set.h"

namespace kvfs::fs {
namespace {

constexpr size_t kMaxMovedEntries = 256;
constexpr uint64_t kMaxMovedBytes = uint64_t{1} << 30;
// By then the kernel has dropped the name. Not for ever, since a merge can bring the inode back.
constexpr int64_t kReplacedMicros = 10'000'000;

}  // namespace

bool BorderMover::IsReplaced(Ino ino) {
  if (!has_replaced_) {
    return false;
  }
  const int64_t now = env_.clock->MonotonicMicros();
  const std::lock_guard lock(mutex_);
  if (now >= next_tidy_micros_) {
    next_tidy_micros_ = now + kReplacedMicros;
    std::erase_if(replaced_, [now](const auto& one) { return one.second <= now; });
    has_replaced_ = !replaced_.empty();
  }
  const auto found = replaced_.find(ino);
  return found != replaced_.end() && found->second > now;
}

void BorderMover::MarkReplaced(Ino ino, int64_t micros) {
  const std::lock_guard lock(mutex_);
  replaced_[ino] = env_.clock->MonotonicMicros() + micros;
  has_replaced_ = true;
}

Task<FsResult<BorderMover::Tree>> BorderMover::ReadSource(const EntryName* from) {
  // The kernel reports the last close of a file a moment after close(2) has returned.
  const int64_t deadline = env_.clock->MonotonicMicros() + 1'000'000;
  Tree tree;
  uint64_t bytes = 0;
  const TreeVisitor add = [&](const TreeEntry* entry) -> Task<Errno> {
    const Attr& attr = *entry->node;
    while (vfs_->IsOpen(attr.ino) && env_.clock->MonotonicMicros() < deadline) {
      co_await env::SleepFor(env_.scheduler, 500);
    }
    tree.push_back(*entry);
    bytes += attr.size;
    const bool is_movable =
        tree.size() <= kMaxMovedEntries && bytes <= kMaxMovedBytes && !vfs_->IsOpen(attr.ino) &&
        (S_ISDIR(attr.mode) || (attr.nlink == 1 && (S_ISREG(attr.mode) || S_ISLNK(attr.mode))));
    co_return attr.is_frozen ? EROFS : is_movable ? 0 : EXDEV;
  };
  const Errno walked = co_await WalkTree(vfs_, from->parent, from->name, &add);
  KVFS_CO_RETURN_IF_ERROR(walked.ok() && tree.empty() ? Errno(ENOENT) : walked);
  co_return tree;
}

Task<Errno> BorderMover::CopyContent(const Attr* source, Ino copy) {
  constexpr uint64_t kStepBytes = 1U << 20;
  const Credentials root;
  KVFS_CO_ASSIGN_OR_RETURN(
      const OpenReply in,
      co_await vfs_->Open(source->ino, O_RDONLY | O_NOATIME, PathAttempt::kRepeated, root));
  const auto out = co_await vfs_->Open(copy, O_WRONLY, PathAttempt::kRepeated, root);
  Errno error = out.ok() ? Errno() : out.error();
  for (uint64_t offset = 0; error.ok() && offset < source->size; offset += kStepBytes) {
    const auto pieces = co_await vfs_->Read(source->ino, in.handle, offset, kStepBytes);
    FsResult<uint64_t> written = pieces.ok() ? Errno(EIO) : pieces.error();
    if (pieces.ok()) {
      written = co_await vfs_->Write(copy, out->handle, offset, JoinPieces(*pieces));
    }
    error = written.ok() ? Errno() : written.error();
  }
  if (error.ok()) {
    error = co_await vfs_->Flush(copy, out->handle);
  }
  if (out.ok()) {
    (void)co_await vfs_->Release(copy, out->handle);  // the flush has reported its errors
  }
  const Errno released = co_await vfs_->Release(source->ino, in.handle);
  co_return error.ok() ? released : error;
}

Task<FsResult<HeldNode>> BorderMover::CopyNode(const Attr* source, Ino parent, Bytes name) {
  const Credentials owner{.uid = source->uid, .gid = source->gid};
  if (S_ISDIR(source->mode)) {
    co_return co_await HoldNode(vfs_, vfs_->MakeDirectory(parent, name, S_IRWXU, owner));
  }
  if (S_ISLNK(source->mode)) {
    KVFS_CO_ASSIGN_OR_RETURN(const Bytes target, co_await vfs_->ReadLink(source->ino));
    co_return co_await HoldNode(vfs_, vfs_->MakeSymlink(parent, name, target, owner));
  }
  KVFS_CO_ASSIGN_OR_RETURN(
      const HeldNode copy,
      co_await HoldNode(vfs_, vfs_->MakeNode(parent, name, S_IFREG | S_IRUSR | S_IWUSR, 0, owner)));
  const Errno copied = co_await CopyContent(source, copy->ino);
  KVFS_CO_RETURN_IF_ERROR(copied);
  co_return copy;
}

Task<Errno> BorderMover::CopyAttributes(const Attr* source, Ino copy) {
  KVFS_CO_ASSIGN_OR_RETURN(const auto inherited, co_await vfs_->ListXattrs(copy));
  for (const Bytes& name : inherited) {
    const Errno removed = co_await vfs_->RemoveXattr(copy, name);
    KVFS_CO_RETURN_IF_ERROR(removed);
  }
  KVFS_CO_ASSIGN_OR_RETURN(const auto names, co_await vfs_->ListXattrs(source->ino));
  for (const Bytes& name : names) {
    KVFS_CO_ASSIGN_OR_RETURN(const Bytes value, co_await vfs_->GetXattr(source->ino, name));
    const Errno set = co_await vfs_->SetXattr(copy, name, value, 0, false);
    KVFS_CO_RETURN_IF_ERROR(set);
  }
  const SetAttrRequest request{.set_mode = !S_ISLNK(source->mode),
                               .set_gid = true,
                               .set_atime = true,
                               .set_mtime = true,
                               .mode = source->mode & ALLPERMS,
                               .gid = source->gid,
                               .atime = source->atime,
                               .mtime = source->mtime};
  const Credentials root;
  const auto set = co_await vfs_->SetAttr(copy, request, root);
  co_return set.ok() ? Errno() : set.error();
}

Task<Errno> BorderMover::Copy(const Tree* tree, const EntryName* to) {
  std::map<Ino, HeldNode> copies;
  for (size_t i = tree->size(); i-- > 0;) {
    const TreeEntry& entry = (*tree)[i];
    const EntryName place =
        copies.empty() ? *to : EntryName{copies.at(entry.parent)->ino, entry.name};
    KVFS_CO_ASSIGN_OR_RETURN(copies[entry.node->ino],
                             co_await CopyNode(entry.node.get(), place.parent, place.name));
  }
  for (const TreeEntry& entry : *tree) {
    const Errno copied = co_await CopyAttributes(entry.node.get(), copies.at(entry.node->ino)->ino);
    KVFS_CO_RETURN_IF_ERROR(copied);
  }
  co_return Errno();
}

Task<Errno> BorderMover::Seal(const Tree* tree) {
  for (const TreeEntry& entry : *tree) {
    const Attr& before = *entry.node;
    MarkReplaced(before.ino, S_ISDIR(before.mode) ? 0 : kReplacedMicros);
    KVFS_CO_ASSIGN_OR_RETURN(const Attr now, co_await vfs_->PeekAttr(before.ino));
    if (vfs_->IsOpen(before.ino) || now.ctime != before.ctime || now.size != before.size) {
      co_return EXDEV;
    }
  }
  co_return Errno();
}

Task<Errno> BorderMover::Move(EntryName from, EntryName to, bool is_to_local, RenameMode mode) {
  KVFS_CO_ASSIGN_OR_RETURN(const Tree tree, co_await ReadSource(&from));
  const EntryName copy{to.parent, Bytes(is_to_local ? kLocalCopyPrefix : kSharedCopyPrefix) +
                                      std::to_string(env_.random->Next())};
  Errno done = co_await Copy(&tree, &copy);
  if (done.ok()) {
    done = co_await Seal(&tree);
  }
  if (done.ok()) {
    done = co_await vfs_->Rename(to.parent, copy.name, to.parent, to.name, mode,
                                 PathAttempt::kRepeated);
  }
  if (done.ok()) {
    done = co_await vfs_->FsyncDirectory(to.parent);
  } else {
    (void)co_await RemoveTreeAt(vfs_, copy.parent, copy.name);  // the first error is the cause
  }
  for (const TreeEntry& entry : tree) {
    if (done.ok()) {
      done = co_await RemoveEntry(vfs_, &entry);
    }
    MarkReplaced(entry.node->ino, done.ok() ? kReplacedMicros : 0);
    kernel_->With([&](KernelCache* kernel) { kernel->ForgetAttributes(entry.node->ino); });
  }
  kernel_->With([&](KernelCache* kernel) { kernel->ForgetName(to.parent, to.name); });
  co_return done;
}

}  // namespace kvfs::fs
