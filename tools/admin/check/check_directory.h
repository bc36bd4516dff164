// fsck of a store that nobody has open.
#pragma once

#include <string>

#include "kvcore/base/status.h"
#include "kvcore/proto/admin.pb.h"
#include "tools/common/os/interrupts.h"
#include "tools/common/os/secrets.h"

namespace kvfs::tools {

struct FsckFlags {
  bool is_idle = false;  // no mount of the cluster is changing the tree
  bool repair = false;
  bool skip_bytes = false;
};

// kBusy if the directory is in use. Verifies the engine's files, then what is in them. Without
// `repair` nothing is changed; with it, the store of a cluster is refused. Interrupted: as
// CheckInPieces.
Result<admin::CheckResponse> CheckDirectory(const std::string& data_directory,
                                            const FsckFlags& flags, const KeySource& encryption,
                                            const Interrupts* interrupts);

// How far the walk over the directories is, of which `all` (0: not known) are to be read.
std::string WalkText(uint64_t directories, uint64_t all, double seconds);

}  // namespace kvfs::tools
