// Passes requests to libfuse, and reports their replies to the meters and the InterruptMonitor.
//
// libfuse does not tell a handler the id of its request, and since 3.18.3 it is built without the
// I/O hooks that would show the reply. So the id travels beside the call, on the thread.
#pragma once

#include <cstdint>

#include "fs/fuse/kernel/libfuse.h"

namespace kvfs::fs {

class FuseServer;

// Runs the handler of the request in `buffer`.
void Dispatch(FuseServer* server, fuse_session* session, const fuse_buf& buffer);

// Returns the id of the request that this thread is dispatching. The caller becomes responsible for
// FinishRequest.
uint64_t TakeDispatchedRequest();

// Records that the request ends with `error`, or 0. Returns false if its caller has been freed
// already; the reply must then not be sent.
bool FinishRequest(FuseServer* server, uint64_t unique, int error);

}  // namespace kvfs::fs
