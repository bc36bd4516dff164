#include "fs/local/split_vfs.h"

#include <algorithm>
#include <functional>
#include <memory>
#include <utility>

#include "fs/local/split_vfs_impl.h"
#include "fs/mount/coherence/foreign_changes.h"

namespace kvfs::fs {

VfsOptions SplitVfsImpl::Listening(VfsOptions options) {
  options.on_changes = [this](const ForeignChanges& changes) {
    const bool may_have_moved =
        changes.everything ||
        std::ranges::any_of(changes.records, [](InodeRef ref) { return ref.ino == ref.home; });
    if (may_have_moved || !changes.homes.empty() || !changes.heirs.empty()) {
      lists_.NoteMove();
    }
    if (may_have_moved) {
      paths_.FollowSoon();
    }
    if (!changes.heirs.empty() && shadows_.vfs() != nullptr) {
      paths_.NoteUnion();
    }
    if (changes.everything || changes.history_setting) {
      paths_.FollowPeriodSoon();
    }
    SharedMatches* const matches = paths_.shared_matches();
    for (const auto& [directory, name] : changes.names) {
      NoteName(directory, name);
    }
    for (const Ino file : changes.contents) {
      lists_.NoteContent(file);
    }
    for (const Ino directory : changes.homes) {
      matches->NoteDirectory(directory);
    }
    if (changes.everything) {
      matches->NoteDirectory(kRootIno);
      lists_.NoteList(kRootIno);
    }
  };
  return options;
}

void SplitVfsImpl::NoteName(Ino parent, ByteView name) {
  if (name == kIgnoreFileName) {
    lists_.NoteList(parent);
  }
  paths_.shared_matches()->NoteName({parent, Bytes(name)});
}

void SplitVfsImpl::ShowInUnion(const EntryName& entry) {
  if (const Ino heir = shared_->HeirOf(entry.parent); heir != entry.parent) {
    kernel_.With([&](KernelCache* kernel) {
      kernel->ForgetAttributes(heir);  // the new mtime ends its listing at once
      kernel->ForgetName(heir, entry.name);
    });
  }
}

Task<Errno> SplitVfsImpl::Start(Credentials owner) {
  Errno started = co_await shadows_.Start();
  if (started.ok()) {
    started = co_await kept_.Load();
  }
  if (started.ok()) {
    started = co_await lists_.Start();
  }
  if (started.ok()) {
    started = co_await private_.Load();
  }
  if (started.ok()) {
    started = co_await shared_->Start(owner);
  }
  if (started.ok()) {
    co_await private_.Start();
    // A machine that has no tree yet cannot read the period. The job tries again, and reports it.
    if (const Errno followed = co_await paths_.history()->FollowPeriod(); !followed.ok()) {
      paths_.FollowPeriodSoon();
    }
    paths_.FollowSoon();
  } else {
    (void)co_await shadows_.Stop();  // nothing was written
  }
  co_return started;
}

Task<Errno> SplitVfsImpl::Stop() {
  moved_.Clear();
  const Errno held = co_await private_.Stop();
  const Errno stopped = co_await shared_->Stop();
  const Errno shared = held.ok() ? stopped : held;
  co_await paths_.Stop();
  const Errno local = co_await shadows_.Stop();
  co_return shared.ok() ? local : shared;
}

void SplitVfsImpl::SetKernelCache(KernelCache* kernel) {
  kernel_.SetKernel(kernel);
  shared_->SetKernelCache(kernel);
}

Task<Errno> SplitVfsImpl::WhileStill(std::function<Task<Errno>()> work) {
  const Errno shared = co_await private_.AwaitShared();
  KVFS_CO_RETURN_IF_ERROR(shared);
  co_return co_await shared_->WhileStill(std::move(work));
}

Task<Errno> SplitVfsImpl::WriteBack() {
  const Errno shared = co_await shared_->WriteBack();
  Vfs* const local = shadows_.vfs();
  if (!shared.ok() || local == nullptr) {
    co_return shared;
  }
  co_return co_await local->WriteBack();
}

Task<void> SplitVfsImpl::ForgetName(Ino directory, Bytes name) {
  lists_.NoteMove();
  NoteName(directory, name);
  return shared_->ForgetName(directory, std::move(name));
}

void SplitVfsImpl::ReleaseMemory() {
  shared_->ReleaseMemory();
  if (Vfs* const local = shadows_.vfs()) {
    local->ReleaseMemory();
  }
}

void SplitVfsImpl::LimitInodes(uint64_t limit) {
  shared_->LimitInodes(limit);
  if (Vfs* const local = shadows_.vfs()) {
    local->LimitInodes(limit);
  }
}

std::unique_ptr<SplitVfs> SplitVfs::Create(const SplitOptions& options, client::Client* client,
                                           env::Env env) {
  return std::make_unique<SplitVfsImpl>(options, client, env);
}

}  // namespace kvfs::fs
