#include "fs/fuse/notifier.h"

#include <fcntl.h>
#include <linux/fuse.h>
#include <linux/openat2.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <chrono>
#include <climits>
#include <thread>

#include "fs/fuse/libfuse.h"

namespace kvfs::fs {
namespace {

constexpr size_t kMaxThreads = 64;

// Looks up `path` below the mountpoint. Runs on a thread of its own, which ends right after.
void WalkPath(const std::string& mountpoint, const std::string& path) {
  // This thread waits for its own daemon. If the daemon is killed meanwhile, the kernel ends that
  // wait only when /dev/fuse is closed, so the thread must not keep the daemon's descriptors open.
  if (close_range(0, UINT_MAX, CLOSE_RANGE_UNSHARE) != 0) {
    return;
  }
  // The descriptors are closed with the thread's private table.
  const int root = open(mountpoint.c_str(), O_PATH | O_DIRECTORY | O_CLOEXEC);
  const open_how how{.flags = O_PATH | O_DIRECTORY | O_CLOEXEC,
                     .mode = 0,
                     .resolve = RESOLVE_BENEATH | RESOLVE_NO_SYMLINKS | RESOLVE_NO_XDEV};
  // The kernel moves a cached directory only if it can lock the old parent without waiting, and
  // answers ESTALE while another call holds that lock.
  constexpr int kMaxAttempts = 100;
  constexpr std::chrono::milliseconds kPause{20};
  const std::string relative = "." + path;
  for (int attempt = 0; attempt < kMaxAttempts; ++attempt) {
    if (syscall(SYS_openat2, root, relative.c_str(), &how, sizeof(how)) >= 0 || errno != ESTALE) {
      return;
    }
    std::this_thread::sleep_for(kPause);
  }
}

}  // namespace

Notifier::Notifier(fuse_session* session, const FuseOptions& options, std::string mountpoint)
    : session_(session),
      max_queued_(options.max_notifications),
      is_shared_(options.is_shared),
      mountpoint_(std::move(mountpoint)),
      workers_(kMaxThreads) {}

void Notifier::Stop() {
  stopping_ = true;
  workers_.Stop();
}

void Notifier::ForgetName(Ino directory, Bytes name) { PostOnce({directory, std::move(name)}); }

// Here and below, an error only means that the kernel has nothing cached.
void Notifier::ForgetAttributes(Ino ino) {
  (void)fuse_lowlevel_notify_inval_inode(session_, ino, -1, 0);
}

void Notifier::ForgetPages(Ino ino, std::function<void()> done) {
  if (!done) {
    PostOnce({ino, {}});
    return;
  }
  const auto drop_pages = [this, ino] { Invalidate({ino, {}}); };
  Post(ino, drop_pages, std::move(done));
}

// No notification sets the size, but one that stores bytes in the page cache first extends the file
// to them. The byte must not arrive: it could land in a page that a write is about to send. So its
// address is null, and the kernel fails with EFAULT once it has raised the size.
void Notifier::GrowFile(Ino ino, uint64_t size, std::function<void()> done) {
  const auto store = [this, ino, size] {
    fuse_notify_store_out range{.nodeid = ino, .offset = size - 1, .size = 1, .padding = 0};
    fuse_out_header header{.len = sizeof(fuse_out_header) + sizeof(range) + 1,
                           .error = FUSE_NOTIFY_STORE,
                           .unique = 0};
    const std::array<iovec, 3> message{
        {{&header, sizeof(header)}, {&range, sizeof(range)}, {nullptr, 1}}};
    [[maybe_unused]] const ssize_t written =
        writev(fuse_session_fd(session_), message.data(), message.size());
  };
  Post(ino, store, std::move(done));
}

void Notifier::ResolvePath(std::string path, std::function<void()> done) {
  constexpr uint64_t kNotAnInode = uint64_t{1} << 63;
  const uint64_t key = kNotAnInode | std::hash<std::string>()(path);
  const auto walk = [this, path] { std::thread(WalkPath, mountpoint_, path).join(); };
  Post(key, walk, std::move(done));
}

void Notifier::PostOnce(Target target) {
  if (const std::lock_guard lock(mutex_);
      queued_.size() >= max_queued_ || !queued_.insert(target).second) {
    return;
  }
  const auto invalidate = [this, target] {
    {
      const std::lock_guard lock(mutex_);
      queued_.erase(target);  // first: a later change needs a notification of its own
    }
    Invalidate(target);
  };
  Post(target.first, invalidate, [] {});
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
  const auto& [ino, name] = target;
  if (name.empty()) {
    (void)fuse_lowlevel_notify_inval_inode(session_, ino, 0, 0);
    return;
  }
  // Another mount's change may be reported after the kernel has already seen it. An expired entry
  // is merely looked up again; an invalidated one is unhashed, which breaks getcwd below it.
  const auto flags = is_shared_ ? FUSE_LL_EXPIRE_ONLY : static_cast<fuse_expire_flags>(0);
  (void)fuse_lowlevel_notify_expire_entry(session_, ino, name.data(), name.size(), flags);
}

}  // namespace kvfs::fs
