// `kvfs join`: makes this machine a member of the cluster that a token names, and mounts it.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "kvcore/base/status.h"
#include "tools/cluster/token.h"

namespace kvfs::tools {

struct JoinFlags {
  std::string token;  // "-": on standard input
  std::string mountpoint;
  // The rest may be empty.
  std::string data;
  std::string name;
  std::string listen;
  std::string advertise;
  std::string tunnel;
  std::optional<std::string> cache;
  std::vector<std::string> option_lists;  // as for `kvfs mount -o`
  bool enables = true;
  bool dry_run = false;      // only of Adopt()
  bool only_enrols = false;  // the caller mounts
};

// Decodes a token, or for "-" the one on standard input.
Result<admin::Invitation> ReadInvitation(const std::string& argument);

// Asks the inviting machine what it has. The token stays valid.
Result<admin::TreePreview> AskForPreview(const admin::Invitation& invitation,
                                         const std::string& tunnel);

// Waits for the first copy of the node `self`. Returns false if that has stalled.
bool AwaitFirstCopy(const std::string& data_directory, uint64_t self);

// Returns when the machine has its copy, or when the copying has stalled; it then goes on in the
// background. Whatever can be checked on this machine is checked before the token is used up.
Status Join(const JoinFlags& flags);

}  // namespace kvfs::tools
