// Where a vault lies: a directory of this machine, or of an SSH account. Pure.
#pragma once

#include <string>
#include <string_view>

#include "kvcore/base/status.h"

namespace kvfs::tools {

struct VaultPlace {
  std::string login;  // [USER@]HOST; empty for a directory of this machine
  std::string port;   // may be empty
  std::string path;   // a relative one on a server begins in the home directory

  // Returns what ParseVaultPlace() reads as the same.
  std::string Text() const;
};

// Reads PATH, [USER@]HOST:PATH or sftp://[USER@]HOST[:PORT]/PATH. As for scp, a slash before the
// first colon makes it a path. Fails with kInvalidArgument.
Result<VaultPlace> ParseVaultPlace(std::string_view text);

}  // namespace kvfs::tools
