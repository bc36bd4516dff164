#include "fs/fuse/notify/notifier.h"

#include <fcntl.h>
#include <sys/stat.h>

#include <chrono>
#include <cstring>
#include <memory>
#include <vector>

#include "fs/fuse/kernel/libfuse.h"
#include "fs/fuse/notify/grow_probe.h"
#include "fs/fuse/notify/own_mount.h"
#include "fs/fuse/notify/raw_notifications.h"
#include "fs/mount/coherence/late_replies.h"

namespace kvfs::fs {
namespace {

constexpr size_t kMaxThreads = 64;
constexpr uint64_t kNotAnInode = uint64_t{1} << 63;

uint64_t KeyOfPath(const std::string& path) { return kNotAnInode | std::hash<std::string>()(path); }

struct Sizes {
  uint64_t told = 0;
  uint64_t cached = 0;  // differs if the reply has overlapped an invalidation or a change
};

// Makes the kernel ask for the attributes. Returns nullopt on an error.
std::optional<Sizes> AskSize(int fd) {
  struct statx told {};
  struct statx cached {};
  if (statx(fd, "", AT_EMPTY_PATH | AT_STATX_FORCE_SYNC, STATX_SIZE, &told) != 0 ||
      statx(fd, "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, STATX_SIZE, &cached) != 0) {
    return std::nullopt;
  }
  return Sizes{.told = told.stx_size, .cached = cached.stx_size};
}

// Asks until the kernel has cached at least the size that it was told.
void FetchSize(int fd) {
  constexpr int kMaxAttempts = 16;
  for (int attempt = 0; attempt < kMaxAttempts; ++attempt) {
    const std::optional<Sizes> sizes = AskSize(fd);
    if (!sizes.has_value() || sizes->cached >= sizes->told) {
      return;
    }
  }
}

// Asks until the kernel has cached at most the size that it was told, and returns whether it has.
// A count would not do as the bound: a truncating thread must first get a processor.
bool LowerSize(int fd) {
  const auto deadline =
      std::chrono::steady_clock::now() + std::chrono::microseconds(kMaxReplyMicros);
  while (std::chrono::steady_clock::now() < deadline) {
    const std::optional<Sizes> sizes = AskSize(fd);
    if (!sizes.has_value() || sizes->cached <= sizes->told) {
      return sizes.has_value();
    }
  }
  return false;
}

bool IsInode(int fd, Ino ino) {
  struct statx found {};
  return statx(fd, "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, STATX_INO, &found) == 0 &&
         found.stx_ino == ino;
}

}  // namespace

Notifier::Notifier(fuse_session* session, const FuseOptions& options, std::string mountpoint,
                   NodeIds* node_ids)
    : session_(session),
      node_ids_(node_ids),
      max_queued_(options.max_notifications),
      is_shared_(options.is_shared),
      keeps_listings_(options.keeps_listings()),
      mountpoint_(std::move(mountpoint)),
      warn_(options.warn),
      workers_(kMaxThreads) {}

void Notifier::Stop() {
  stopping_ = true;
  workers_.Stop();
}

void Notifier::ForgetName(Ino directory, Bytes name) {
  PostOnce({directory, std::move(name)});
  if (keeps_listings_) {
    PostOnce({directory, {}});
  }
}

bool Notifier::AfterQueued(const std::function<void()>& done) {
  const std::lock_guard lock(mutex_);
  if (!unfinished_.empty()) {
    waiters_.emplace(next_number_, done);
  }
  return !unfinished_.empty();
}

// Here and below, an error only means that the kernel has nothing cached.
void Notifier::ForgetAttributes(Ino ino) {
  (void)fuse_lowlevel_notify_inval_inode(session_, node_ids_->IdOf(ino), -1, 0);
}

void Notifier::ForgetPages(Ino ino, std::function<void()> done) {
  if (!done) {
    PostOnce({ino, {}});
    return;
  }
  const auto drop_pages = [this, ino] { Invalidate({ino, {}}); };
  Post(ino, drop_pages, std::move(done));
}

bool Notifier::Prune(std::span<const Ino> inodes) {
  std::vector<Ino> ids;
  for (const Ino ino : inodes) {
    ids.push_back(node_ids_->IdOf(ino));
  }
  return PruneInodes(fuse_session_fd(session_), ids).ok();
}

bool Notifier::SwapDirectories(Ino a, Ino b) {
  node_ids_->Swap(a, b);
  return true;
}

bool Notifier::VerifyGrowFile() {
  const std::lock_guard lock(probe_mutex_);
  if (can_grow_files_.has_value()) {
    return *can_grow_files_;
  }
  const FsResult<bool> works = ProbeGrowFile(fuse_session_fd(session_), mountpoint_);
  if (works.ok()) {
    can_grow_files_ = *works;
  }
  if (can_grow_files_ != true && warn_) {
    const std::string cause =
        works.ok() ? "this kernel does not raise file sizes on notification"
                   : std::string("cannot test the kernel's size notification: ") +
                         std::strerror(works.error().value());
    std::exchange(warn_, {})(cause + "; the mount will stat files that other mounts change");
  }
  return can_grow_files_ == true;
}

void Notifier::GrowFile(Ino ino, uint64_t size, std::function<void(bool)> done) {
  const auto is_supported = std::make_shared<bool>(true);
  const auto store = [this, ino, size, is_supported] {
    *is_supported = VerifyGrowFile();
    if (*is_supported) {
      (void)StoreByte(fuse_session_fd(session_), ino, size - 1, nullptr);  // EFAULT by design
    }
  };
  Post(ino, store, [is_supported, done = std::move(done)] { done(*is_supported); });
}

// A path that cannot be opened has changed again or is closed to the daemon's user. The kernel's
// time-outs apply then.
void Notifier::StatFile(std::string path, std::function<void()> done) {
  const auto fetch = [this, path] { (void)WithOwnFile(mountpoint_, path, O_PATH, FetchSize); };
  Post(KeyOfPath(path), fetch, std::move(done));
}

bool Notifier::VerifySize(Ino ino, const std::vector<std::string>& paths,
                          const std::function<void(bool)>& done) {
  const auto is_verified = std::make_shared<bool>(false);
  const auto fetch = [this, ino, paths, is_verified] {
    for (auto path = paths.begin(); path != paths.end() && !*is_verified; ++path) {
      (void)WithOwnFile(mountpoint_, *path, O_PATH,
                        [&](int fd) { *is_verified = IsInode(fd, ino) && LowerSize(fd); });
    }
  };
  // A key of its own, because the file's other notifications may wait for the caller's read.
  Post(kNotAnInode | size_checks_++, fetch, [is_verified, done] { done(*is_verified); });
  return true;
}

void Notifier::ResolvePath(std::string path, Ino directory, std::function<void(bool)> done) {
  const auto is_final = std::make_shared<bool>(true);
  const auto walk = [this, path, directory, is_final] {
    struct statx reached {};
    const Errno opened = WithOwnFile(mountpoint_, path, O_PATH | O_DIRECTORY, [&reached](int fd) {
      (void)statx(fd, "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, STATX_INO, &reached);
    });
    *is_final = reached.stx_ino == directory || opened == Errno(EACCES);
  };
  Post(KeyOfPath(path), walk, [is_final, done = std::move(done)] { done(*is_final); });
}

void Notifier::PostOnce(Target target) {
  uint64_t number = 0;
  {
    const std::lock_guard lock(mutex_);
    if (queued_.size() >= max_queued_ || !queued_.insert(target).second) {
      return;
    }
    number = next_number_++;
    unfinished_.insert(number);
  }
  const auto invalidate = [this, target] {
    {
      const std::lock_guard lock(mutex_);
      queued_.erase(target);  // first: a later change needs a notification of its own
    }
    Invalidate(target);
  };
  Post(target.first, invalidate, [this, number] { Finish(number); });
}

void Notifier::Finish(uint64_t number) {
  std::vector<std::function<void()>> ready;
  {
    const std::lock_guard lock(mutex_);
    unfinished_.erase(number);
    const uint64_t oldest = unfinished_.empty() ? next_number_ : *unfinished_.begin();
    while (!waiters_.empty() && waiters_.begin()->first <= oldest) {
      ready.push_back(std::move(waiters_.extract(waiters_.begin()).mapped()));
    }
  }
  for (const auto& done : ready) {
    done();
  }
}

void Notifier::Post(uint64_t key, std::function<void()> action, std::function<void()> done) {
  const bool posted = workers_.Post(key, [this, action = std::move(action), done] {
    if (!stopping_) {
      action();
    }
    done();
  });
  if (!posted) {
    done();
  }
}

void Notifier::Invalidate(const Target& target) {
  const Ino ino = node_ids_->IdOf(target.first);
  const Bytes& name = target.second;
  if (name.empty()) {
    (void)fuse_lowlevel_notify_inval_inode(session_, ino, 0, 0);
    return;
  }
  // Another mount's change may be reported after the kernel has already seen it. An expired entry
  // is merely looked up again; an invalidated one is unhashed, which breaks getcwd below it.
  if (is_shared_) {
    (void)ExpireEntry(fuse_session_fd(session_), ino, name);
  } else {
    (void)fuse_lowlevel_notify_inval_entry(session_, ino, name.data(), name.size());
  }
}

}  // namespace kvfs::fs
