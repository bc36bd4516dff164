// PrivateFiles: the calls of programs.

#include "fs/local/private_files.h"

#include <algorithm>

#include "fs/model/own_names.h"
#include "fs/model/posix.h"
#include "fs/subtrees/quotas.h"

namespace kvfs::fs {

// ---- The table ----

PrivateFiles::FilePtr PrivateFiles::Find(Ino ino) const {
  if (!any_) {
    return nullptr;
  }
  const std::lock_guard lock(mutex_);
  const auto found = files_.find(ino);
  return found == files_.end() || found->second->ended_micros.has_value() ? nullptr : found->second;
}

Task<FsResult<PrivateFiles::FilePtr>> PrivateFiles::FindNamed(EntryName entry) {
  if (!any_) {
    co_return FilePtr();
  }
  KVFS_CO_ASSIGN_OR_RETURN(const Border::Found found,
                           co_await border_->FindShared(entry.parent, entry.name));
  co_return Find(found.ino);
}

void PrivateFiles::Add(const FilePtr& file) {
  const std::lock_guard lock(mutex_);
  [[maybe_unused]] const bool is_new = files_.emplace(file->ino, file).second;
  assert(is_new);
  any_ = true;
}

std::vector<PrivateFiles::FilePtr> PrivateFiles::All() const {
  const std::lock_guard lock(mutex_);
  std::vector<FilePtr> all;
  all.reserve(files_.size());
  for (const auto& [ino, file] : files_) {
    all.push_back(file);
  }
  return all;
}

void PrivateFiles::Overlay(Attr* attr) const {
  if (!any_) {
    return;
  }
  const std::lock_guard lock(mutex_);
  const auto found = files_.find(attr->ino);
  if (found == files_.end()) {
    return;
  }
  const File& file = *found->second;
  // A call may have read the empty file just before the hold ended.
  const bool has_content = file.ended_micros.has_value() && attr->ctime >= file.shared_ctime;
  if (file.content.has_value() && !has_content) {
    attr->size = file.content->size;
    attr->blocks_512 = file.content->blocks_512;
    attr->mtime = file.content->mtime;
    attr->ctime = std::max(attr->ctime, file.content->ctime);
    attr->is_settled = false;
  }
}

// ---- Beginning a hold ----

Task<FsResult<bool>> PrivateFiles::HasLocalFile(Ino directory) {
  constexpr size_t kMaxListed = 32;  // a longer shadow is taken to have a file
  const Ino shadow = border_->LocalParent(directory);
  if (shadow == 0) {
    co_return false;
  }
  KVFS_CO_ASSIGN_OR_RETURN(const auto entries,
                           co_await ListEntries(shadows_->vfs(), shadow, kMaxListed));
  const auto is_file = [](const DirEntry& one) { return one.ref.ino != one.ref.home; };
  co_return entries.size() == kMaxListed || std::ranges::any_of(entries, is_file);
}

Task<FsResult<bool>> PrivateFiles::IsPrivate(EntryName entry, uint32_t mode, int flags) {
  if (entry.name.starts_with(kImportPrefix)) {  // its side has been chosen
    co_return false;
  }
  NewSharedFile file{.name = entry.name, .mode = mode, .flags = flags};
  KVFS_CO_ASSIGN_OR_RETURN(file.is_beside_local_file, co_await HasLocalFile(entry.parent));
  KVFS_CO_ASSIGN_OR_RETURN(
      file.has_local_target,
      co_await border_->IsAnyLocalFile(entry.parent, TargetsOfTemporary(entry.name)));
  if (!MayBecomeLocal(file)) {
    co_return false;
  }
  // Later changes overtake a private file, which would break a repository or a database.
  KVFS_CO_ASSIGN_OR_RETURN(const Side group,
                           co_await border_->SideOfGroup(entry, /*is_directory=*/false));
  co_return group == Side::kNone;
}

Task<FsResult<CreateReply>> PrivateFiles::Create(EntryName entry, uint32_t mode, int flags,
                                                 Credentials who, PathAttempt attempt) {
  bool is_private = false;
  if (const std::optional<Bytes> main = groups::MainFileOf(entry.name)) {
    const EntryName database{entry.parent, *main};  // it must not arrive after its log
    const Errno shared = co_await ShareNamed(database);
    KVFS_CO_RETURN_IF_ERROR(shared);
  } else if ((flags & O_EXCL) != 0) {  // spares the other calls the lookups
    KVFS_CO_ASSIGN_OR_RETURN(is_private, co_await IsPrivate(entry, mode, flags));
  }
  KVFS_CO_ASSIGN_OR_RETURN(
      const CreateReply created,
      co_await shared_->CreateFile(entry.parent, entry.name, mode, flags, who, attempt));
  FilePtr file = Find(created.attr.ino);
  if (is_private) {
    const auto node = co_await HoldNode(shared_, shared_->Lookup(entry.parent, entry.name));
    if (node.ok() && (*node)->ino == created.attr.ino) {  // else another machine has the name now
      file = std::make_shared<File>(env_.scheduler);
      file->ino = created.attr.ino;
      file->entry = std::move(entry);
      file->node = *node;
      file->made_micros = Now();
      file->writers.insert(created.open.handle);
      Add(file);
    }
  } else if (file != nullptr) {
    const Errno noted = co_await NoteOpen(file, created.open.handle, flags);
    if (!noted.ok()) {
      shared_->Forget(created.attr.ino, 1);
      co_return noted;
    }
  }
  co_return created;
}

// ---- Handles ----

// Releases the handle if it fails.
Task<Errno> PrivateFiles::NoteOpen(FilePtr file, uint64_t handle, int flags) {
  if ((flags & O_ACCMODE) != O_RDONLY) {  // a script opens the result of mktemp(1) again
    const std::lock_guard lock(mutex_);
    file->writers.insert(handle);
    file->hold.has_writer = true;
  }
  if ((flags & O_TRUNC) == 0) {
    co_return Errno();
  }
  const SetAttrRequest empty{.set_size = true};
  const Credentials root;
  const auto emptied = co_await SetAttr(file, empty, root);
  if (!emptied.ok()) {
    (void)co_await Release(file, handle);  // nothing was written through it
    co_return emptied.error();
  }
  co_return Errno();
}

Task<FsResult<OpenReply>> PrivateFiles::Open(FilePtr file, int flags, PathAttempt attempt,
                                             Credentials who) {
  KVFS_CO_ASSIGN_OR_RETURN(const OpenReply open,
                           co_await shared_->Open(file->ino, flags, attempt, who));
  const Errno noted = co_await NoteOpen(file, open.handle, flags);
  KVFS_CO_RETURN_IF_ERROR(noted);
  co_return open;
}

Task<Errno> PrivateFiles::Release(FilePtr file, uint64_t handle) {
  const Errno released = co_await shared_->Release(file->ino, handle);
  if (const std::lock_guard lock(mutex_);
      file->writers.erase(handle) > 0 && file->writers.empty()) {
    file->hold.has_writer = false;
    file->hold.closed_micros = Now();
  }
  job_.RunIn(PrivateHold::kRenameMicros);
  co_return released;
}

// ---- Content ----

StoredHandle PrivateFiles::ContentOf(const File& file, uint64_t handle) const {
  return file.spool != nullptr ? file.spool->file() : StoredHandle{shared_, file.ino, handle};
}

Task<Errno> PrivateFiles::PrepareChange(File* file, uint64_t end) {
  if (file->ended_micros.has_value()) {
    co_return Errno();
  }
  if (file->node != nullptr && file->node->project != 0) {  // the writer must hear of a full quota
    const Errno admitted = co_await shared_->quotas()->Admit(file->node->project, end, 0);
    KVFS_CO_RETURN_IF_ERROR(admitted);
  }
  if (file->spool != nullptr) {
    co_return Errno();
  }
  if (shadows_->vfs() == nullptr) {
    const auto guard = co_await shadows_->Lock();
    const auto store = co_await shadows_->Require();
    if (!store.ok()) {
      co_return store.error();
    }
  }
  const Spool::Owner owner{file->ino, file->entry.parent};
  const Credentials who{.uid = file->node->uid, .gid = file->node->gid};
  KVFS_CO_ASSIGN_OR_RETURN(file->spool, co_await Spool::Open(shadows_->vfs(), owner, who));
  if (file->is_removed) {
    co_return co_await file->spool->Unlink();
  }
  co_return Errno();
}

Task<Errno> PrivateFiles::NoteChange(File* file) {
  if (file->spool == nullptr) {
    co_return Errno();
  }
  const StoredHandle spool = file->spool->file();
  KVFS_CO_ASSIGN_OR_RETURN(const Attr content, co_await spool.store->PeekAttr(spool.ino));
  const std::lock_guard lock(mutex_);
  file->content = content;
  co_return Errno();
}

Task<FsResult<Attr>> PrivateFiles::SetAttr(FilePtr file, SetAttrRequest request, Credentials who) {
  const auto guard = co_await file->mutex.Lock();
  if (request.set_size && request.size > 0) {
    const Errno prepared = co_await PrepareChange(file.get(), request.size);
    KVFS_CO_RETURN_IF_ERROR(prepared);
  }
  if (file->spool != nullptr && (request.set_size || request.set_mtime || request.mtime_now)) {
    const SetAttrRequest of_content{.set_size = request.set_size,
                                    .set_mtime = request.set_mtime,
                                    .mtime_now = request.mtime_now,
                                    .size = request.size,
                                    .mtime = request.mtime};
    const StoredHandle spool = file->spool->file();
    const Credentials root;
    const auto set = co_await spool.store->SetAttr(spool.ino, of_content, root);
    if (!set.ok()) {
      co_return set.error();
    }
    const Errno noted = co_await NoteChange(file.get());
    KVFS_CO_RETURN_IF_ERROR(noted);
    request.set_size = false;
  }
  co_return co_await shared_->SetAttr(file->ino, request, who);
}

// ---- Losing the name ----

Task<FsResult<PrivateFiles::FilePtr>> PrivateFiles::Pin(EntryName entry) {
  KVFS_CO_ASSIGN_OR_RETURN(const FilePtr file, co_await FindNamed(std::move(entry)));
  if (file == nullptr) {
    co_return file;
  }
  const auto guard = co_await file->mutex.Lock();  // so that no end is half done
  const std::lock_guard lock(mutex_);
  ++file->pins;
  co_return file;
}

Task<Errno> PrivateFiles::Unpin(FilePtr file, bool is_removed) {
  if (file == nullptr) {
    co_return Errno();
  }
  const auto guard = co_await file->mutex.Lock();
  {
    const std::lock_guard lock(mutex_);
    assert(file->pins > 0);
    --file->pins;
    file->is_removed = file->is_removed || is_removed;
  }
  job_.RunIn(PrivateHold::kRenameMicros);
  if (is_removed && file->spool != nullptr) {
    co_return co_await file->spool->Unlink();
  }
  co_return Errno();
}

}  // namespace kvfs::fs
