// VfsImpl: names.

#include <utility>

#include "fs/model/posix.h"
#include "fs/mount/vfs_impl.h"

namespace kvfs::fs {
namespace {

constexpr env::JobKind kPushJob{"git-push", "record a push into a git repository"};

}  // namespace

Task<FsResult<NodeReply>> VfsImpl::Lookup(Ino parent, Bytes name, PathAttempt attempt) {
  auto dir = Ref(parent);
  if (!dir.ok()) {
    co_return dir.error();
  }
  const ReadMark mark = BeginRead();
  const Freshness freshness =
      attempt == PathAttempt::kRepeated ? Freshness::kNow : Freshness::kRecent;
  const Bytes stored = co_await git_.StoredName(*dir, name);
  auto node = co_await namespace_.Lookup(*dir, stored, freshness);
  const EntryName entry{dir->ino, std::move(name)};
  bool is_provisional = false;
  if (const Ino unit = units_.OpenedAt(entry); unit != 0 && !(node.ok() && node->ref.ino == unit)) {
    const std::optional<NodeInfo> in_use = co_await units_.InUseAt(entry);
    if (in_use.has_value()) {
      node = *in_use;
      is_provisional = true;
    }
  }
  if (policy_.has_other_writers && (node.ok() || node.error() == Errno(ENOENT))) {
    co_await moves_.NoteLookup(entry, node.ok() ? node->ref.ino : 0);
  }
  if (!node.ok()) {
    if (node.error() == Errno(ENOENT) && policy_.kernel_keeps_until_told) {
      kernel_.NoteAbsent(entry);
      late_replies_.NoteReply(entry, mark.changes);
    }
    co_return node.error();
  }
  KVFS_CO_ASSIGN_OR_RETURN(NodeReply reply, Tell(entry, *node, mark));
  reply.is_provisional = is_provisional;
  co_return reply;
}

Task<FsResult<NodeReply>> VfsImpl::MakeNode(Ino parent, Bytes name, uint32_t mode, uint64_t rdev,
                                            Credentials who) {
  co_await closing_.Await();
  auto dir = Ref(parent);
  if (!dir.ok()) {
    co_return dir.error();
  }
  const ReadMark mark = BeginRead();
  const auto in_union = GuardUnion(parent, *dir, name);
  auto node = co_await namespace_.MakeNode(*dir, name, mode, rdev, who);
  if (!node.ok()) {
    co_return node.error();
  }
  co_return TellMade({dir->ino, std::move(name)}, *node, mark);
}

Task<FsResult<NodeReply>> VfsImpl::MakeDirectory(Ino parent, Bytes name, uint32_t mode,
                                                 Credentials who) {
  co_await closing_.Await();
  auto dir = Ref(parent);
  if (!dir.ok()) {
    co_return dir.error();
  }
  if (units_.Concerns(name)) {
    const Errno prepared = co_await units_.BeforeWriting(*dir, name);
    KVFS_CO_RETURN_IF_ERROR(prepared);
  }
  const ReadMark mark = BeginRead();
  const auto in_union = GuardUnion(parent, *dir, name);
  auto node = co_await namespace_.MakeDirectory(*dir, name, mode, who);
  if (!node.ok()) {
    co_return node.error();
  }
  co_return TellMade({dir->ino, std::move(name)}, *node, mark);
}

Task<FsResult<NodeReply>> VfsImpl::MakeSymlink(Ino parent, Bytes name, Bytes target,
                                               Credentials who) {
  co_await closing_.Await();
  auto dir = Ref(parent);
  if (!dir.ok()) {
    co_return dir.error();
  }
  const ReadMark mark = BeginRead();
  const auto in_union = GuardUnion(parent, *dir, name);
  auto node = co_await namespace_.MakeSymlink(*dir, name, std::move(target), who);
  if (!node.ok()) {
    co_return node.error();
  }
  co_return TellMade({dir->ino, std::move(name)}, *node, mark);
}

Task<FsResult<NodeReply>> VfsImpl::Link(Ino ino, Ino new_parent, Bytes new_name) {
  co_await closing_.Await();
  auto ref = Ref(ino);
  if (!ref.ok()) {
    co_return ref.error();
  }
  auto dir = Ref(new_parent);
  if (!dir.ok()) {
    co_return dir.error();
  }
  const auto in_union = GuardUnion(new_parent, *dir, new_name);
  if (linkable_.Contains(ref->ino)) {
    auto named = co_await LinkUnnamed(*ref, *dir, std::move(new_name));
    co_return named;
  }
  const ReadMark mark = BeginRead();
  auto node = co_await namespace_.Link(*ref, *dir, new_name);
  if (!node.ok()) {
    co_return node.error();
  }
  co_return Tell({dir->ino, std::move(new_name)}, *node, mark);
}

ExpectedInode VfsImpl::CachedInode(const EntryName& entry, PathAttempt attempt) {
  if (!policy_.has_other_writers || attempt != PathAttempt::kFirst || !kernel_.is_attached()) {
    return std::nullopt;
  }
  return kernel_.names().InodeAt(entry);
}

Task<Errno> VfsImpl::Unlink(Ino parent, Bytes name, PathAttempt attempt) {
  co_await closing_.Await();
  auto dir = Ref(parent);
  if (!dir.ok()) {
    co_return dir.error();
  }
  KVFS_CO_ASSIGN_OR_RETURN(const bool is_pruning, co_await checkouts_.IsPruning(*dir, name));
  if (is_pruning) {  // the kernel drops the name, and finds it again at the next lookup
    kernel_.names().Remove({dir->ino, std::move(name)});
    co_return 0;
  }
  const bool is_lock = units::IsRemovableLock(name) && units_.Concerns(name);
  if (is_lock) {
    KVFS_CO_RETURN_IF_ERROR(co_await units_.BeforeWriting(*dir, name));
  }
  if (client::LocalReplica* const replica = store_.local_replica;
      replica != nullptr && replica->is_any_disk_full()) {
    const auto file = co_await namespace_.Lookup(*dir, name);
    if (file.ok()) {
      co_await replica->SkipRestOf(file->ref.ino);
    }
  }
  if (trash_.is_on()) {
    const Errno kept = co_await KeepNamed(*dir, name);
    if (!kept.ok()) {
      co_return kept;
    }
  }
  const ExpectedInode expected = CachedInode({dir->ino, name}, attempt);
  const Bytes stored = co_await git_.StoredName(*dir, name);
  const auto announcement = AnnounceRemoval({dir->ino, name});
  const auto in_union = GuardUnion(parent, *dir, name);
  auto removed = co_await namespace_.Unlink(*dir, stored, expected);
  if (!removed.ok()) {
    co_return removed.error();
  }
  if (is_lock) {
    units_.NoteRemoved({dir->ino, name});
  }
  kernel_.names().Remove({dir->ino, std::move(name)});
  NoteRemoved(*removed);
  co_return 0;
}

Task<Errno> VfsImpl::RemoveDirectory(Ino parent, Bytes name, PathAttempt attempt) {
  co_await closing_.Await();
  auto dir = Ref(parent);
  if (!dir.ok()) {
    co_return dir.error();
  }
  const ExpectedInode expected = CachedInode({dir->ino, name}, attempt);
  const auto in_union = GuardUnion(parent, *dir, name);
  auto removed = co_await namespace_.RemoveDirectory(*dir, name, expected);
  if (!removed.ok()) {
    co_return removed.error();
  }
  units_.NoteRemoved({dir->ino, name});
  kernel_.names().Remove({dir->ino, std::move(name)});
  NoteRemoved(*removed);
  co_return 0;
}

Task<Errno> VfsImpl::Rename(Ino parent, Bytes name, Ino new_parent, Bytes new_name, RenameMode mode,
                            PathAttempt attempt) {
  co_await closing_.Await();
  auto from_dir = Ref(parent);
  if (!from_dir.ok()) {
    co_return from_dir.error();
  }
  auto to_dir = Ref(new_parent);
  if (!to_dir.ok()) {
    co_return to_dir.error();
  }
  for (const Bytes* const touched : {&name, &new_name}) {
    if (parent == new_parent && units_.Concerns(*touched)) {
      const Errno prepared = co_await units_.BeforeWriting(*to_dir, *touched);
      KVFS_CO_RETURN_IF_ERROR(prepared);
    }
  }
  if (trash_.is_on() && mode == RenameMode::kReplace) {
    const Errno kept = co_await KeepNamed(*to_dir, new_name);
    if (!kept.ok()) {
      co_return kept;
    }
  }
  const ExpectedEntries expected{.from = CachedInode({from_dir->ino, name}, attempt),
                                 .to = CachedInode({to_dir->ino, new_name}, attempt)};
  const Bytes from = co_await git_.StoredName(*from_dir, name);
  const Bytes to = co_await git_.StoredName(*to_dir, new_name);
  const Errno published = co_await PublishNamed(*from_dir, from);
  KVFS_CO_RETURN_IF_ERROR(published);
  const bool updates_index = co_await git_.IsUpdate(*to_dir, name, new_name);
  const bool commits_lock = parent == new_parent && !updates_index && name == new_name + ".lock";
  if (commits_lock) {
    const Errno prepared = co_await checkouts_.BeforeUpdate(*to_dir, name, new_name);
    KVFS_CO_RETURN_IF_ERROR(prepared);
  }
  const auto announcement = AnnounceRemoval({to_dir->ino, new_name});
  const auto from_union = GuardUnion(parent, *from_dir, name);
  const auto to_union = GuardUnion(new_parent, *to_dir, new_name);
  const ReadMark mark = BeginRead();
  auto renaming = updates_index && parent == new_parent && mode == RenameMode::kReplace
                      ? git_.Replace(*to_dir, from)
                      : namespace_.Rename(*from_dir, from, *to_dir, to, mode, expected);
  auto outcome = co_await renaming;
  if (!outcome.ok()) {
    co_return outcome.error();
  }
  if (commits_lock) {  // the rename has happened, so this must not fail it
    Errno noted = co_await pushes_.AfterUpdate(*to_dir, new_name);
    if (noted.ok()) {
      noted = co_await objects_.AfterUpdate(*to_dir, new_name);
    }
    env::Job(options_.jobs, kPushJob).Report(ToJobStatus(noted), 0);
  }
  const EntryName old_entry{from_dir->ino, std::move(name)};
  const EntryName new_entry{to_dir->ino, std::move(new_name)};
  kernel_.names().Rename(old_entry, new_entry, mode);
  for (const EntryName* const entry : {&old_entry, &new_entry}) {
    units_.Forget(*entry);
    late_replies_.NoteReply(*entry, mark.changes);
  }
  if (outcome->replaced) {
    NoteRemoved(*outcome->replaced);
  }
  if (outcome->moved.ino == outcome->moved.home) {
    trash_.ForgetPlaces();
    if (parent != new_parent) {
      kernel_.ForgetListingSoon(outcome->moved.ino);  // it includes ".."
    }
  }
  co_return 0;
}

// A program may rename its new version into place before it closes it. A crash must then leave one
// of the two versions, and not an empty file.
Task<Errno> VfsImpl::PublishNamed(InodeRef dir, Bytes name) {
  const bool is_held = policy_.announces_writers &&
                        files_->HoldOf(kernel_.names().InodeAt({dir.ino, name})).has_value();
  if (!is_held && !files_->HasDirtyBytes()) {
    co_return Errno();
  }
  const auto node = co_await namespace_.Lookup(dir, std::move(name));
  if (!node.ok() || (!is_held && files_->DirtyBytes(node->ref.ino) == 0)) {
    co_return Errno();  // the rename reports a failed lookup
  }
  const Errno published = co_await files_->EndHold(node->ref, /*handle=*/0);
  co_return published == Errno(ESTALE) ? Errno() : published;  // its writer hears of that
}

Task<Errno> VfsImpl::KeepInTrash(InodeRef file, bool is_deleted) {
  if (file.ino == file.home) {
    co_return Errno();
  }
  Errno kept = co_await files_->Publish(file);
  if (kept.ok()) {
    kept = co_await trash_.Keep(file, is_deleted);
  }
  if (kept == Errno(ENOENT)) {  // the trash was emptied meanwhile
    kept = co_await trash_.Keep(file, is_deleted);
  }
  // A full disk must not keep anybody from deleting.
  co_return kept == Errno(ENOSPC) || kept == Errno(ENOENT) || kept == Errno(ESTALE) ? Errno()
                                                                                    : kept;
}

Task<Errno> VfsImpl::KeepNamed(InodeRef dir, Bytes name) {
  auto node = co_await namespace_.Lookup(dir, std::move(name));
  if (!node.ok() || !S_ISREG(node->attr.mode)) {
    co_return Errno();
  }
  const Errno kept = co_await KeepInTrash(node->ref, true);
  co_return kept;
}

std::shared_ptr<const InodeRef> VfsImpl::AnnounceRemoval(const EntryName& entry) {
  if (!policy_.announces_writers) {
    return nullptr;
  }
  const std::optional<InodeRef> ref = inodes_.Find(kernel_.names().InodeAt(entry));
  return ref.has_value() ? files_->AnnounceRemoval(*ref) : nullptr;
}

void VfsImpl::NoteRemoved(const Removed& removed) {
  if (removed.attr.nlink > 0) {
    return;
  }
  quotas_.Note(removed.attr.project, -ChargeOf(removed.attr), -1);
  atimes_.Drop(removed.ref.ino);
  if (removed.is_gone) {
    inodes_.SetGone(removed.attr);
    return;
  }
  open_set_.AddOrphan(removed.ref.ino);
  files_->NoteRemoved(removed.ref, removed.attr.size);
  ReclaimIfDue(removed.ref.ino);
}

}  // namespace kvfs::fs
