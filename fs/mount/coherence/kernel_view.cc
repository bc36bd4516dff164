#include "fs/mount/coherence/kernel_view.h"

#include <algorithm>
#include <utility>

#include "fs/model/inode_store.h"
#include "fs/mount/coherence/late_replies.h"
#include "fs/names/paths.h"

namespace kvfs::fs {
namespace {

// An invalidation that takes longer is stuck behind a slow call in its directory.
constexpr int64_t kMaxNameWaitMicros = 50'000;

}  // namespace

void KernelView::Attach(KernelCache* kernel) {
  std::lock_guard lock(kernel_mutex_);
  kernel_ = kernel;
}

bool KernelView::is_attached() {
  std::lock_guard lock(kernel_mutex_);
  return kernel_ != nullptr;
}

// ---- What the kernel was told ----

bool KernelView::NoteEntry(const EntryName& entry, InodeRef target) {
  if (!parts_.policy.has_other_writers) {
    return parts_.inodes->Remember(target);
  }
  const std::lock_guard lock(lookups_mutex_);
  if (!parts_.inodes->Remember(target)) {
    return false;
  }
  parts_.inodes->NoteAlive(target);
  names_.Add(entry, target);
  return true;
}

void KernelView::NoteAbsent(const EntryName& entry) {
  for (const EntryName& oldest : names_.AddAbsent(entry)) {
    ForgetNameSoon(oldest.parent, oldest.name);
  }
}

void KernelView::NoteSent(const Attr& attr) {
  size_checks_.NoteSent(attr.ino, attr.size);
  if (parts_.policy.has_other_writers) {
    attributes_.Sent(attr);
  }
}

void KernelView::NoteExtended(Ino ino, uint64_t end) {
  if (parts_.policy.has_other_writers) {
    size_checks_.NoteRaised(ino, end);
    attributes_.Extended(ino, end);
  } else {
    attributes_.Forget(ino);  // the kernel sends no write until it has finished a truncation
  }
}

void KernelView::NoteEmptied(const Attr& attr) {
  NoteSent(attr);
  attributes_.SetMaxSize(attr.ino, 0);
}

void KernelView::NoteTruncating(const Attr& before) {
  if (!parts_.policy.has_other_writers) {  // otherwise every size is recorded already
    size_checks_.NoteRaised(before.ino, before.size);
    attributes_.Sent(before);
  }
}

void KernelView::NotePossibleSize(Ino ino, uint64_t size) {
  size_checks_.NoteRaised(ino, size);
  attributes_.RaiseMaxSize(ino, size);
}

void KernelView::NoteClosed(Ino ino, bool is_stale) {
  if (parts_.policy.has_other_writers) {
    pages_.Closed(ino, is_stale ? std::nullopt : parts_.files->ContentMark(ino));
  }
}

bool KernelView::NoteForgotten(Ino ino, uint64_t count) {
  if (!parts_.policy.has_other_writers) {
    const bool is_last = parts_.inodes->Forget(ino, count);
    if (is_last) {
      attributes_.Forget(ino);
    }
    return is_last;
  }
  const std::lock_guard lock(lookups_mutex_);
  if (!parts_.inodes->Forget(ino, count)) {
    return false;
  }
  names_.Forget(ino);
  attributes_.Forget(ino);
  return true;
}

// The kernel has put the bytes into its pages before asking, and Linux 7.3 goes on showing them.
// They cannot be dropped before the write is answered.
void KernelView::NoteRefusedWrite(Ino ino) {
  ++refused_writes_;
  ForgetPages(ino, [this] { --refused_writes_; });
}

bool KernelView::MayKeepPages(Ino ino) const {
  return refused_writes_ == 0 &&
         (!parts_.policy.has_other_writers || pages_.AreOf(ino, parts_.files->ContentMark(ino)));
}

// ---- Invalidation ----

void KernelView::ForgetPages(Ino ino, std::function<void()> done) {
  {
    std::lock_guard lock(kernel_mutex_);
    if (kernel_ != nullptr) {
      kernel_->ForgetPages(parts_.inodes->ToKernel(ino), std::move(done));
      return;
    }
  }
  if (done) {
    done();
  }
}

void KernelView::ForgetAttributes(Ino ino) {
  std::lock_guard lock(kernel_mutex_);
  if (kernel_ != nullptr && parts_.inodes->Find(ino)) {
    kernel_->ForgetAttributes(parts_.inodes->ToKernel(ino));
  }
}

bool KernelView::ForgetNameSoon(Ino directory, const Bytes& name) {
  std::lock_guard lock(kernel_mutex_);
  if (kernel_ == nullptr || !parts_.inodes->Find(directory)) {
    return false;
  }
  kernel_->ForgetName(parts_.inodes->ToKernel(directory), name);
  names_due_micros_ = parts_.clock->MonotonicMicros() + kMaxNameWaitMicros;
  return true;
}

void KernelView::ForgetListingSoon(Ino directory) {
  if (parts_.inodes->Find(directory)) {
    ForgetPages(directory, {});
    names_due_micros_ = parts_.clock->MonotonicMicros() + kMaxNameWaitMicros;
  }
}

bool KernelView::AfterQueued(const std::function<void()>& done) {
  const std::lock_guard lock(kernel_mutex_);
  return kernel_ != nullptr && kernel_->AfterQueued(done);
}

Task<void> KernelView::AwaitNames() {
  const env::Completion<bool> dropped(parts_.scheduler);
  if (AfterQueued([dropped] { dropped.Set(true); })) {
    (void)co_await dropped.Get();
  }
}

Task<void> KernelView::AwaitNamesBriefly() {
  const int64_t now = parts_.clock->MonotonicMicros();
  const int64_t due = names_due_micros_;
  if (due <= now) {
    co_return;
  }
  const env::Completion<bool> dropped(parts_.scheduler);
  if (AfterQueued([dropped] { dropped.Set(true); })) {
    const auto timer = parts_.scheduler->PostAfter(due - now, env::Priority::kForeground,
                                                   [dropped] { dropped.Set(false); });
    (void)co_await dropped.Get();
    parts_.scheduler->Cancel(timer);
  }
}

void KernelView::SwapDirectories(Ino a, Ino b) {
  {
    const std::scoped_lock lock(lookups_mutex_, kernel_mutex_);
    if (kernel_ == nullptr || !kernel_->SwapDirectories(a, b)) {
      return;
    }
    ++unfinished_swaps_;
    parts_.inodes->SwapDirectories(a, b);
    names_.SwapDirectories(a, b);
  }
  for (const Ino directory : {a, b}) {
    for (const auto& [name, ino] : names_.NamesIn(directory)) {
      ForgetNameSoon(directory, name);
    }
    ForgetAttributes(directory);
    ForgetListingSoon(directory);
  }
  if (!AfterQueued([this] { --unfinished_swaps_; })) {
    --unfinished_swaps_;
  }
}

Task<void> KernelView::AwaitSwaps() {
  if (unfinished_swaps_ > 0) {
    co_await AwaitNames();
  }
}

Task<void> KernelView::DropPages(Ino ino) {
  env::Completion<bool> dropped(parts_.scheduler);
  ForgetPages(ino, [dropped] { dropped.Set(true); });
  (void)co_await dropped.Get();
}

Task<void> KernelView::ForgetName(Ino directory, Bytes name) {
  if (ForgetNameSoon(directory, name)) {
    co_await DropPages(directory);  // notifications about one inode are sent in order
  }
}

Task<bool> KernelView::ResolvePath(std::string path, Ino directory) {
  const env::Completion<bool> resolved(parts_.scheduler);
  if (std::lock_guard lock(kernel_mutex_); kernel_ != nullptr) {
    kernel_->ResolvePath(std::move(path), directory,
                         [resolved](bool is_final) { resolved.Set(is_final); });
  } else {
    resolved.Set(true);
  }
  co_return co_await resolved.Get();
}

bool KernelView::Prune(std::span<const Ino> inodes) {
  const std::lock_guard lock(kernel_mutex_);
  return kernel_ != nullptr && kernel_->Prune(inodes);
}

void KernelView::LimitInodes(uint64_t limit) {
  constexpr size_t kBatchInodes = 512;  // other invalidations wait for one batch
  const uint64_t remembered = parts_.inodes->size();
  if (remembered <= limit || !Prune({})) {
    return;
  }
  const std::vector<Ino> excess = parts_.inodes->Sample(remembered - limit, prunings_++);
  for (size_t first = 0; first < excess.size(); first += kBatchInodes) {
    Prune(std::span(excess).subspan(first, std::min(kBatchInodes, excess.size() - first)));
  }
}

void KernelView::FollowSoon(InodeRef ref) {
  std::lock_guard lock(follow_mutex_);
  if (following_.insert_or_assign(ref.ino, true).second) {
    parts_.tasks->Post(env::Priority::kForeground, [this, ref] { return Follow(ref); });
  }
}

Task<void> KernelView::Follow(InodeRef ref) {
  while (true) {
    {
      std::lock_guard lock(follow_mutex_);
      if (!std::exchange(following_[ref.ino], false)) {
        following_.erase(ref.ino);
        co_return;
      }
    }
    // What is remembered here comes first, so that the kernel does not get it once more.
    const auto is_remembered = co_await parts_.files->Refresh(ref);
    const bool is_refreshed = is_remembered.ok() && *is_remembered;
    if (!is_refreshed) {
      ForgetAttributes(ref.ino);
    }
    const bool is_updated = co_await Update(ref);
    if (is_refreshed && !is_updated) {  // it was closed in between
      ForgetAttributes(ref.ino);
    }
  }
}

// The kernel discards attributes, and the end of file found by a read, if an invalidation overlaps
// the request. So a change is announced exactly once, by whichever sees it first: an open, a lock
// or the change notice.
Task<bool> KernelView::Update(InodeRef ref) {
  bool is_announced = false;
  const FileManager::KernelUpdate update = [&](Attr current, bool has_old_pages) {
    is_announced = true;
    return Announce(ref, current, has_old_pages);
  };
  co_await parts_.files->UpdateKernel(ref.ino, &update);
  co_return is_announced;
}

Task<void> KernelView::Announce(InodeRef ref, Attr current, bool has_old_pages) {
  const KernelAttributes::Staleness staleness = attributes_.TakeStaleness(current);
  if (has_old_pages) {
    co_await DropPages(ref.ino);  // first: a larger size would expose the zeros that end a page
  } else if (staleness.may_differ) {
    ForgetAttributes(ref.ino);
  }
  if ((!has_old_pages && !staleness.may_be_shorter) || current.size == 0 || !is_attached()) {
    co_return;
  }
  // Before and after, since a check that ends in between does not know of the store.
  NotePossibleSize(ref.ino, current.size);
  const env::Completion<bool> grown(parts_.scheduler);
  if (std::lock_guard lock(kernel_mutex_); kernel_ != nullptr) {
    kernel_->GrowFile(ref.ino, current.size, [grown](bool is_grown) { grown.Set(is_grown); });
  } else {
    grown.Set(false);
  }
  const bool is_grown = co_await grown.Get();
  NotePossibleSize(ref.ino, current.size);
  if (!is_grown && is_attached()) {
    co_await StatThroughKernel(ref);
  }
  if (parts_.files->SizeOf(ref.ino) < current.size) {
    co_await DropPages(ref.ino);  // a truncation has overtaken the new size
  }
}

Task<std::vector<std::string>> KernelView::PreparePaths(InodeRef ref) {
  std::vector<EntryName> names = names_.NamesOf(ref.ino);
  // Another mount may have renamed the file. Its record does not list hard links.
  const auto file = co_await LoadInode(parts_.client, ref, Freshness::kRecent);
  if (file.ok() && file->record.has_sole_link()) {
    names.assign(1, {file->record.sole_link().parent(), file->record.sole_link().name()});
  }
  std::vector<std::string> paths;
  for (const EntryName& entry : names) {
    const auto directory = co_await PathOfDirectory(parts_.client, entry.parent);
    if (!directory.ok() || directory->starts_with('?')) {
      continue;
    }
    if (parts_.policy.has_other_writers && names_.InodeAt(entry) != ref.ino) {
      co_await ForgetName(entry.parent, entry.name);
    }
    paths.push_back(*directory + "/" + entry.name);
  }
  co_return paths;
}

// Without a path, the attributes are still invalid, so read and fstat find the size.
Task<void> KernelView::StatThroughKernel(InodeRef ref) {
  const std::vector<std::string> paths = co_await PreparePaths(ref);
  for (const std::string& path : paths) {
    const env::Completion<bool> asked(parts_.scheduler);
    if (std::lock_guard lock(kernel_mutex_); kernel_ != nullptr) {
      kernel_->StatFile(path, [asked] { asked.Set(true); });
    } else {
      asked.Set(false);
    }
    (void)co_await asked.Get();
  }
}

Task<bool> KernelView::VerifySize(InodeRef ref) {
  if (!is_attached()) {
    co_return false;
  }
  const env::Completion<bool> verified(parts_.scheduler);
  const auto check = size_checks_.Begin(ref.ino, [this, ref, verified] {
    parts_.tasks->Post(env::Priority::kForeground,
                       [this, ref, verified] { return TryVerifySize(ref, verified); });
  });
  // A lookup on the path can wait for a call that waits for the caller's read.
  const auto timer = parts_.scheduler->PostAfter(kMaxReplyMicros, env::Priority::kForeground,
                                                 [verified] { verified.Set(false); });
  const bool is_verified = co_await verified.Get();
  parts_.scheduler->Cancel(timer);
  size_checks_.End(check, is_verified);
  co_return is_verified;
}

Task<void> KernelView::TryVerifySize(InodeRef ref, env::Completion<bool> verified) {
  const std::vector<std::string> paths = co_await PreparePaths(ref);
  const auto done = [verified](bool is_verified) { verified.Set(is_verified); };
  const std::lock_guard lock(kernel_mutex_);
  if (kernel_ == nullptr || !kernel_->VerifySize(ref.ino, paths, done)) {
    verified.Set(false);
  }
}

Task<Errno> KernelView::Revalidate(InodeRef ref) {
  const auto refreshed = co_await parts_.files->Refresh(ref);
  if (!refreshed.ok()) {
    co_return refreshed.error();
  }
  (void)co_await Update(ref);
  co_return Errno();
}

}  // namespace kvfs::fs
