// The number by which `kvfs remove` knows one machine in several folders (doc/design/members.md).
#pragma once

#include <cstdint>

namespace kvfs::tools {

// Returns a hash of the machine id and the host name, or 0 if the system has no machine id.
uint64_t MachineIdentity();

}  // namespace kvfs::tools
