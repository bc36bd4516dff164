// PrivateFiles: ending the holds, also those that a crash has interrupted.

#include <algorithm>
#include <cassert>
#include <utility>

#include "fs/history/restore/past_tree.h"
#include "fs/local/private_files.h"
#include "fs/model/posix.h"
#include "fs/names/paths.h"
#include "kvcore/env/task_set.h"

namespace kvfs::fs {
namespace {

constexpr int64_t kSharingRetryMicros = 10'000'000;
// The least time between two passes, so that the files of a burst share one.
constexpr int64_t kSharingGatherMicros = 50'000;
// Overlay() corrects attributes for this long after the end of a hold.
constexpr int64_t kLateAttributesMicros = 2'000'000;

Errno FirstError(Errno first, Errno second) { return first.ok() ? second : first; }

}  // namespace

PrivateFiles::PrivateFiles(Border* border, KernelRelay* kernel, env::Env env, env::JobBoard* jobs,
                           ListLoader::Warn warn)
    : border_(border),
      shared_(border->parts().shared),
      shadows_(border->parts().shadows),
      kernel_(kernel),
      env_(env),
      warn_(std::move(warn)),
      job_(env.scheduler, jobs,
           {.kind = {"private-files", "share new files that were made beside machine-local ones"},
            .pass = [this] { return RunPass(); },
            .pause_micros = kSharingRetryMicros,
            .begin = env::BackgroundJob::Begin::kOnRequest}) {}

// ---- One file ----

std::optional<int64_t> PrivateFiles::EndOf(const File& file) const {
  const std::lock_guard lock(mutex_);
  if (file.ended_micros.has_value() || file.is_removed || file.pins > 0) {
    return std::nullopt;
  }
  return file.hold.EndMicros();
}

bool PrivateFiles::MayEnd(const File& file, When when) const {
  if (when != When::kNow) {
    const std::optional<int64_t> end = EndOf(file);
    return end.has_value() && (when == When::kIfClosed || *end <= Now());
  }
  const std::lock_guard lock(mutex_);
  return !file.ended_micros.has_value() && !file.is_removed && file.pins == 0;
}

Task<Errno> PrivateFiles::End(FilePtr file, When when, std::vector<Spent>* spent) {
  if (!MayEnd(*file, when)) {
    co_return Errno();
  }
  // Not under the file's mutex: an open can wait for the kernel's pages, and these for the mutex.
  const Credentials root;
  const FsResult<OpenReply> open =
      co_await shared_->Open(file->ino, O_WRONLY | O_NOATIME, PathAttempt::kRepeated, root);
  if (!open.ok() && open.error() != Errno(ESTALE)) {
    co_return open.error();
  }
  const auto guard = co_await file->mutex.Lock();
  const bool ends = MayEnd(*file, when);
  const bool has_bytes = file->content.has_value() && file->content->size > 0;
  FsResult<bool> is_copied = !has_bytes;
  if (open.ok()) {
    if (ends && file->spool != nullptr) {
      const StoredHandle target{shared_, file->ino, open->handle};
      is_copied = co_await InStep(file->step, [&] { return file->spool->CopyTo(target); });
    }
    const Errno released = co_await shared_->Release(file->ino, open->handle);
    KVFS_CO_RETURN_IF_ERROR(released);
  }
  if (!ends || !is_copied.ok()) {
    co_return ends ? is_copied.error() : Errno();
  }
  if (!*is_copied && has_bytes) {
    co_return co_await Rescue(file.get());
  }
  const FsResult<Attr> filled = co_await shared_->PeekAttr(file->ino);
  if (file->spool != nullptr) {
    spent->push_back({std::exchange(file->spool, nullptr), file->made_micros});
  }
  const std::lock_guard lock(mutex_);
  file->ended_micros = Now();
  file->shared_ctime = filled.ok() ? filled->ctime : TimeSpec();  // a file that has gone needs none
  co_return Errno();
}

Task<Errno> PrivateFiles::Discard(std::vector<Spent> spent) {
  // The two stores reach the disk independently, so content that was promised to be durable must
  // be so in its new place first. Nothing is promised yet for the temporary file of a quick save.
  constexpr int64_t kUnpromisedMicros = 100'000;
  const int64_t promised_until = std::max(synced_micros_.load(), Now() - kUnpromisedMicros);
  Errno synced;
  if (std::ranges::any_of(spent,
                          [&](const Spent& one) { return one.made_micros <= promised_until; })) {
    synced = co_await shared_->FsyncDirectory(kRootIno);
  }
  Errno first = synced;
  for (const Spent& one : spent) {
    if (synced.ok()) {  // else the next mount finds it
      const Errno removed = co_await one.spool->Unlink();
      first = FirstError(first, removed);
    }
    const Errno closed = co_await one.spool->Close();
    first = FirstError(first, closed);
  }
  co_return first;
}

Task<Errno> PrivateFiles::MoveSpool(File* file, EntryName place) {
  const auto guard = co_await shadows_->Lock();
  Ino shadow = border_->LocalParent(place.parent);
  if (shadow == 0) {
    KVFS_CO_ASSIGN_OR_RETURN(shadow, co_await border_->PrepareParent(place.parent));
  }
  KVFS_CO_RETURN_IF_ERROR(co_await file->spool->MoveTo(shadow, place.name));
  (void)co_await shadows_->Refresh(place.parent);  // only the directory's times depend on it
  co_return Errno();
}

Task<Errno> PrivateFiles::KeepHome(File* file) {
  assert(file->node != nullptr && file->node->size == 0 && "nothing of it has been shared");
  const StoredHandle spool = file->spool->file();
  const SetAttrRequest rights{.set_mode = true,
                              .set_uid = true,
                              .set_gid = true,
                              .mode = file->node->mode & ACCESSPERMS,
                              .uid = file->node->uid,
                              .gid = file->node->gid};
  KVFS_CO_ASSIGN_OR_RETURN(std::ignore, co_await spool.store->SetAttr(spool.ino, rights, {}));
  const Errno moved = co_await MoveSpool(file, file->entry);
  if (moved == Errno(EEXIST)) {
    co_return co_await Rescue(file);
  }
  KVFS_CO_RETURN_IF_ERROR(moved);
  warn_(
      "the temporary file " + file->entry.name +
      " was being written when the mount ended, and stays on this machine; see `kvfs local list`");
  // If this fails, `status` reports that the local file hides a shared one.
  (void)co_await shared_->Unlink(file->entry.parent, file->entry.name, PathAttempt::kRepeated);
  co_return Errno();
}

Task<Errno> PrivateFiles::Rescue(File* file) {
  constexpr size_t kMaxStemBytes = 200;
  EntryName place{file->entry.parent, file->entry.name.substr(0, kMaxStemBytes) + ".recovered-" +
                                          std::to_string(file->ino)};
  if (!(co_await MoveSpool(file, place)).ok()) {  // its directory has gone too
    place.parent = kRootIno;
    KVFS_CO_RETURN_IF_ERROR(co_await MoveSpool(file, place));
  }
  const std::shared_ptr<Spool> spool = std::exchange(file->spool, nullptr);
  {
    const std::lock_guard lock(mutex_);
    file->ended_micros = Now();
    file->content.reset();
  }
  kernel_->With([&](KernelCache* kernel) {
    kernel->ForgetPages(file->ino, {});
    kernel->ForgetName(place.parent, place.name);
  });
  const Errno closed = co_await spool->Close();
  warn_(
      "a temporary file was changed or removed before its content was shared; the content stays "
      "on this machine as " +
      place.name + "; see `kvfs local list`");
  co_return closed;
}

Task<Errno> PrivateFiles::ShareOne(FilePtr file, When when) {
  if (file == nullptr) {
    co_return Errno();
  }
  std::vector<Spent> spent;
  const Errno ended = co_await End(std::move(file), when, &spent);
  const Errno discarded = co_await Discard(std::move(spent));
  job_.RunIn(kLateAttributesMicros);
  co_return FirstError(ended, discarded);
}

Task<Errno> PrivateFiles::Share(Ino ino) { return ShareOne(Find(ino), When::kNow); }

Task<Errno> PrivateFiles::ShareNamed(EntryName entry) {
  KVFS_CO_ASSIGN_OR_RETURN(const FilePtr file, co_await FindNamed(std::move(entry)));
  co_return co_await ShareOne(file, When::kNow);
}

// ---- All files ----

// It ends no hold of a closed file early, or it would send the temporary file of a concurrent save.
Task<Errno> PrivateFiles::AwaitShared() {
  // The kernel reports a close late, so an open file is waited for too.
  const int64_t closed_by = Now() + PrivateHold::kRenameMicros;
  const auto is_awaited = [&](const File& file) {
    const std::optional<int64_t> end = EndOf(file);
    // A script that opens its file again and again must not keep the caller waiting.
    return end.has_value() ? *end <= closed_by + PrivateHold::kRenameMicros : Now() < closed_by;
  };
  std::vector<FilePtr> files = All();
  {
    const std::lock_guard lock(mutex_);
    std::erase_if(files, [](const FilePtr& file) { return !file->content.has_value(); });
  }
  for (const FilePtr& file : files) {
    while (MayEnd(*file, When::kNow) && is_awaited(*file)) {
      if (MayEnd(*file, When::kIfDue)) {
        const Errno shared = co_await ShareAll(When::kIfDue);
        KVFS_CO_RETURN_IF_ERROR(shared);
      } else {
        co_await env::SleepFor(env_.scheduler, kSharingGatherMicros);
      }
    }
  }
  co_return Errno();
}

Task<Errno> PrivateFiles::ShareAll(When when) {
  constexpr size_t kFilesPerSync = 64;
  std::vector<FilePtr> files = All();
  std::ranges::stable_sort(files, {}, &File::made_micros);
  std::vector<Spent> spent;
  Errno first;
  for (const FilePtr& file : files) {
    const Errno ended = co_await End(file, when, &spent);
    first = FirstError(first, ended);
    if (spent.size() == kFilesPerSync || file == files.back()) {
      std::vector<Spent> batch;
      batch.swap(spent);
      const Errno discarded = co_await Discard(std::move(batch));
      first = FirstError(first, discarded);
    }
  }
  co_return first;
}

Task<Errno> PrivateFiles::Prune(When when) {
  Errno first;
  for (const FilePtr& file : All()) {
    const bool is_open = shared_->IsOpen(file->ino);
    {
      const std::lock_guard lock(mutex_);
      const bool is_over = file->ended_micros.has_value()
                               ? *file->ended_micros + kLateAttributesMicros <= Now()
                               : file->is_removed && !is_open && file->pins == 0;
      if (!is_over && when == When::kIfDue) {
        continue;
      }
    }
    const auto guard = co_await file->mutex.Lock();
    if (const std::shared_ptr<Spool> spool = std::exchange(file->spool, nullptr)) {
      const Errno closed = co_await spool->Close();
      first = FirstError(first, closed);
    }
    const std::lock_guard lock(mutex_);
    files_.erase(file->ino);
    any_ = !files_.empty();
  }
  co_return first;
}

Task<env::PassResult> PrivateFiles::RunPass() {
  Errno first = co_await ResumeAbandoned();
  const Errno shared = co_await ShareAll(When::kIfDue);
  const Errno pruned = co_await Prune(When::kIfDue);
  first = FirstError(FirstError(first, shared), pruned);

  const int64_t now = Now();
  int64_t next = first.ok() ? INT64_MAX : now + kSharingRetryMicros;
  for (const FilePtr& file : All()) {
    const int64_t end = EndOf(*file).value_or(INT64_MAX);
    if (first.ok() || end > now) {  // else it has just failed
      next = std::min(next, end);
    }
    if (const std::lock_guard lock(mutex_); file->ended_micros.has_value()) {
      next = std::min(next, *file->ended_micros + kLateAttributesMicros);
    }
  }
  if (next != INT64_MAX) {
    job_.RunIn(std::max(next - now, kSharingGatherMicros));
  }
  co_return env::CheckedUnless(ToJobStatus(first));
}

// ---- Starting and stopping ----

// The shared store serves only what has been looked up, so this walks the directory's path.
Task<Errno> PrivateFiles::FindAbandoned(File* file) {
  KVFS_CO_ASSIGN_OR_RETURN(const std::string path,
                           co_await PathOfDirectory(border_->parts().client, file->entry.parent));
  if (path.starts_with('?')) {
    co_return Errno();
  }
  Ino directory = kRootIno;
  for (const Bytes& step : history::SplitPath(path)) {
    KVFS_CO_ASSIGN_OR_RETURN(file->directory,
                             co_await HoldNode(shared_, shared_->Lookup(directory, step)));
    directory = file->directory->ino;
  }
  KVFS_CO_ASSIGN_OR_RETURN(const auto entries, co_await ListEntries(shared_, directory));
  const auto found =
      std::ranges::find(entries, file->ino, [](const DirEntry& one) { return one.ref.ino; });
  if (found != entries.end()) {
    file->entry = {directory, found->name};
    KVFS_CO_ASSIGN_OR_RETURN(file->node,
                             co_await HoldNode(shared_, shared_->Lookup(directory, found->name)));
  }
  co_return Errno();
}

Task<Errno> PrivateFiles::Resume(Spool::Owner owner) {
  const auto file = std::make_shared<File>(env_.scheduler);
  file->ino = owner.file;
  file->entry = {owner.directory, "file"};
  file->made_micros = INT64_MIN;
  file->hold.has_writer = false;
  file->hold.closed_micros = Now() - PrivateHold::kRenameMicros;
  KVFS_CO_RETURN_IF_ERROR(co_await FindAbandoned(file.get()));
  const Credentials root;
  KVFS_CO_ASSIGN_OR_RETURN(file->spool, co_await Spool::Open(shadows_->vfs(), owner, root));
  const StoredHandle spool = file->spool->file();
  const FsResult<Attr> content = co_await spool.store->PeekAttr(spool.ino);
  if (!content.ok()) {
    (void)co_await file->spool->Close();  // nothing was written through it
    co_return content.error();
  }
  // Its rename to a local name may have been next, or even have been undone by a power loss.
  if (file->node != nullptr && file->node->size == 0 && content->size > 0) {
    const Errno kept = co_await KeepHome(file.get());
    const Errno closed = file->spool != nullptr ? co_await file->spool->Close() : Errno();
    co_return FirstError(kept, closed);
  }
  file->content = *content;
  Add(file);
  co_return Errno();
}

Task<Errno> PrivateFiles::ResumeAbandoned() {
  Errno first;
  for (const Spool::Owner owner : std::exchange(abandoned_, {})) {
    const Errno resumed = co_await Resume(owner);
    if (!resumed.ok()) {
      abandoned_.push_back(owner);
    }
    first = FirstError(first, resumed);
  }
  co_return first;
}

Task<Errno> PrivateFiles::Load() {
  if (shadows_->vfs() != nullptr) {
    KVFS_CO_ASSIGN_OR_RETURN(abandoned_, co_await Spool::List(shadows_->vfs()));
  }
  co_return Errno();
}

// No program may find such a file empty. What fails here, the job tries again and reports.
Task<void> PrivateFiles::Start() {
  if (!abandoned_.empty()) {
    (void)(co_await ResumeAbandoned()).ok();
    (void)(co_await ShareAll(When::kNow)).ok();
    job_.RunIn(0);
  }
}

Task<Errno> PrivateFiles::Stop() {
  co_await job_.Stop();
  const Errno shared = co_await ShareAll(When::kIfClosed);
  const Errno pruned = co_await Prune(When::kNow);
  co_return FirstError(shared, pruned);
}

}  // namespace kvfs::fs
