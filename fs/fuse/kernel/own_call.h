// Lets the daemon wait for its own mount, and still end when it is killed.
#pragma once

#include <functional>

namespace kvfs::fs {

// Runs `call` on a thread on which no descriptor but `kept` is valid, and returns its result.
// `kept` may be -1. Must not be called while serving a request.
//
// Once the daemon has read a request, the kernel ends the caller's wait only when /dev/fuse is
// closed. A caller that shared the daemon's descriptors would keep it open, and the store locked.
int CallOwnMount(int kept, const std::function<int()>& call);

}  // namespace kvfs::fs
