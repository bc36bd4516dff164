#include "fs/fuse/requests/dispatch.h"

#include <linux/fuse.h>
#include <unistd.h>

#include <cassert>
#include <cerrno>
#include <cstring>
#include <optional>

#include "fs/fuse/kernel/opcodes.h"
#include "fs/fuse/kernel/steady_clock.h"
#include "fs/fuse/requests/fuse_server.h"
#include "fs/fuse/requests/interrupt_monitor.h"

namespace kvfs::fs {
namespace {

thread_local std::optional<uint64_t> dispatched_request;  // until a handler takes it

// libfuse 3.18.2 never replies to STATX if it was built without statx, and the caller would hang.
// Other versions have replied already; the kernel then rejects this reply with ENOENT.
void RefuseStatx(fuse_session* session, uint64_t unique) {
  const fuse_out_header reply{.len = sizeof(reply), .error = -ENOSYS, .unique = unique};
  [[maybe_unused]] const ssize_t written = write(fuse_session_fd(session), &reply, sizeof(reply));
}

}  // namespace

void Dispatch(FuseServer* server, fuse_session* session, const fuse_buf& buffer) {
  fuse_in_header header{};
  assert(buffer.size >= sizeof(header));
  std::memcpy(&header, buffer.mem, sizeof(header));
  dispatched_request = header.unique;
  const StepScope step(
      server->steps().OfRequest({static_cast<const char*>(buffer.mem), buffer.size}));
  fuse_session_process_buf(session, &buffer);
  if (dispatched_request.has_value() && header.opcode != FUSE_INTERRUPT) {  // libfuse has replied
    const bool is_served = header.opcode == FUSE_INIT || header.opcode == FUSE_DESTROY;
    FinishRequest(server, header.unique, is_served ? 0 : ENOSYS);
    if (header.opcode == kStatxOpcode) {
      RefuseStatx(session, header.unique);
    }
  }
  dispatched_request.reset();
}

uint64_t TakeDispatchedRequest() {
  assert(dispatched_request.has_value());
  const uint64_t unique = *dispatched_request;
  dispatched_request.reset();
  return unique;
}

bool FinishRequest(FuseServer* server, uint64_t unique, int error) {
  if (server->interrupts() != nullptr && !server->interrupts()->PassReply(unique)) {
    return false;
  }
  fuse_out_header header{.len = sizeof(header), .error = -error, .unique = unique};
  const iovec reply{.iov_base = &header, .iov_len = sizeof(header)};
  server->operations().Replied(&reply, 1, NowMicros());
  return true;
}

}  // namespace kvfs::fs
