// `kvfs invite`: prints a token with which another machine joins a mounted filesystem.
#pragma once

#include <cstdint>
#include <string>

#include "kvcore/base/status.h"
#include "tools/mount_daemon/options/settings.h"

namespace kvfs::tools {

struct InviteFlags {
  std::string mountpoint;  // empty: the only kvfs mount
  uint32_t lifetime_seconds = 3600;
  bool is_read_only = false;
  // These three apply only to a standalone mount, and may be empty.
  std::string name;
  std::string listen;
  std::string advertise;
};

// Returns the settings with which a standalone store becomes the first machine of a cluster.
Result<Settings> FounderSettings(const InviteFlags& flags, const std::string& data_directory);
// Sets the default period unless one was set. Returns a line that says what is kept.
Result<std::string> TurnHistoryOn(const std::string& data_directory);

// Remounts a standalone folder as a first invitation does. `program` begins its messages.
Status MakeLocalFirst(const std::string& data_directory, const std::string& program);

// Returns the token. A standalone mount is first remounted as the first machine of a cluster.
Result<std::string> Invite(const InviteFlags& flags);

}  // namespace kvfs::tools
