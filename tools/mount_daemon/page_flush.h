// Makes the kernel send a mount's dirty pages, such as those written through mmap, to its daemon.
#pragma once

#include <functional>
#include <string>

#include "kvcore/base/status.h"

namespace kvfs::tools {

// The flush has to open the mount's root, which may wait for other machines. So it runs in a child
// process, which is killed once `should_give_up` returns true; the result is then kUnavailable.
Status FlushPages(const std::string& mountpoint, const std::function<bool()>& should_give_up);

}  // namespace kvfs::tools
