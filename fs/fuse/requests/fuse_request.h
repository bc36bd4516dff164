// Request: one request of the kernel, to be answered exactly once.
//
// Owned by the coroutine that serves it (moved into its frame). It counts as "in
// flight" from its making to the end of that frame, so that the session is not
// destroyed under a reply. Used by one thread at a time.
#pragma once

#include <sys/uio.h>

#include <atomic>
#include <cassert>
#include <cerrno>
#include <cstdint>
#include <utility>

#include "fs/fuse/kernel/libfuse.h"
#include "fs/fuse/requests/dispatch.h"
#include "fs/model/types.h"

namespace kvfs::fs {

// How many requests are being served. Thread-safe.
class InFlight {
 public:
  void Enter() { count_.fetch_add(1, std::memory_order_relaxed); }
  void Leave() { count_.fetch_sub(1, std::memory_order_release); }
  int64_t count() const { return count_.load(std::memory_order_acquire); }

 private:
  std::atomic<int64_t> count_{0};
};

class Request {
 public:
  Request(fuse_req_t req, InFlight* in_flight)
      : req_(req), unique_(TakeDispatchedRequest()), in_flight_(in_flight) {
    in_flight_->Enter();
  }
  Request(Request&& other) noexcept
      : req_(std::exchange(other.req_, nullptr)),
        unique_(other.unique_),
        in_flight_(std::exchange(other.in_flight_, nullptr)) {}
  Request& operator=(Request&&) = delete;
  ~Request() {
    assert(req_ == nullptr);  // answered, or moved on
    if (in_flight_ != nullptr) {
      in_flight_->Leave();
    }
  }

  Credentials who() const;
  // Whether the caller belongs to the stored group, by its main group or a supplementary one.
  bool InGroup(uint32_t stored_gid) const;

  // Each takes the request. 0 of the int ones: the kernel took the answer; otherwise it had given
  // the request up, and what the answer counted (a lookup, an open handle) must be taken back.
  void Error(Errno error) { Reply(error.value(), fuse_reply_err, error.value()); }
  void None() { fuse_reply_none(Take()); }
  int Entry(const fuse_entry_param& entry) { return Reply(0, fuse_reply_entry, &entry); }
  int Create(const fuse_entry_param& entry, const fuse_file_info& file) {
    return Reply(0, fuse_reply_create, &entry, &file);
  }
  int Open(fuse_file_info file);
  void Attr(const struct stat& attr, double seconds) { Reply(0, fuse_reply_attr, &attr, seconds); }
#if FUSE_VERSION >= FUSE_MAKE_VERSION(3, 18)
  void Statx(struct statx attr, double seconds) { Reply(0, fuse_reply_statx, 0, &attr, seconds); }
#endif
  void ReadLink(const char* target) { Reply(0, fuse_reply_readlink, target); }
  void Written(size_t count) { Reply(0, fuse_reply_write, count); }
  int Buffer(ByteView bytes) { return Reply(0, fuse_reply_buf, bytes.data(), bytes.size()); }
  void Pieces(const iovec* pieces, int count) { Reply(0, fuse_reply_iov, pieces, count); }
  void StatFs(const struct statvfs& space) { Reply(0, fuse_reply_statfs, &space); }
  void XattrSize(size_t size) { Reply(0, fuse_reply_xattr, size); }
  void Lock(const struct flock& lock) { Reply(0, fuse_reply_lock, &lock); }
  void Seek(off_t offset) { Reply(0, fuse_reply_lseek, offset); }

  // For the libfuse helpers that lay out directory entries.
  fuse_req_t raw() const { return req_; }

 private:
  fuse_req_t Take() {
    assert(req_ != nullptr);  // never answered twice
    return std::exchange(req_, nullptr);
  }

  template <typename Send, typename... Arguments>
  int Reply(int error, Send send, Arguments... arguments) {
    fuse_req_t req = Take();
    if (!FinishRequest(static_cast<FuseServer*>(fuse_req_userdata(req)), unique_, error)) {
      fuse_reply_none(req);
      return -ENOENT;  // what the kernel says of a request that it no longer waits for
    }
    return send(req, arguments...);
  }

  fuse_req_t req_;
  uint64_t unique_;
  InFlight* in_flight_;
};

}  // namespace kvfs::fs
