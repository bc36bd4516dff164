// How a command reaches a store that no daemon has open.
#pragma once

#include <unistd.h>

#include <string>

#include "fs/offline/offline_store.h"
#include "kvcore/env/posix/blocking_wait.h"

namespace kvfs::tools {

inline fs::Waiter BlockingWaiter() { return fs::Waiter(env::posix::BlockingWait<void>); }

// `command` is named to others that find the store locked.
inline node::NodeOptions OfflineOptions(std::shared_ptr<const SecretKey> key,
                                        const std::string& command) {
  node::NodeOptions options;
  options.holder = "pid " + std::to_string(getpid()) + ", " + command;
  options.encryption_key = std::move(key);
  return options;
}

}  // namespace kvfs::tools
