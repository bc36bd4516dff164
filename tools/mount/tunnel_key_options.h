// `kvfs tunnel --key-options`: what to put before this machine's key in authorized_keys.
#pragma once

#include <string>

#include "kvcore/base/status.h"

namespace kvfs::tools {

// Returns sshd's options that allow the forwardings of all the user's mounted folders, and nothing
// else. sshd obeys only one line for each key. Fails if no folder has keys, or one does not answer.
Result<std::string> TunnelKeyOptions();

}  // namespace kvfs::tools
