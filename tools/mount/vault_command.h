// `kvfs vault`. Each function returns the exit code.
#pragma once

#include <string>

#include "kvcore/base/status.h"

namespace kvfs::tools {

struct VaultFlags {
  std::string place;
  std::string mountpoint;   // empty: the current or the only kvfs mount
  std::string phrase_file;  // that gets the phrase of a new vault; empty: the terminal
  std::string keep;         // a period; empty: as it is
  bool tidies = false;
};

// Creates or attaches a vault, and waits for the first visit. A standalone mount first becomes
// local-first.
Result<int> AddVault(const VaultFlags& flags);
Result<int> CheckVaults(const VaultFlags& flags);
Result<int> RemoveVault(const VaultFlags& flags);

// Returns the place as the daemon knows it: with an absolute path, if it is on this machine.
Result<std::string> CanonicalVaultPlace(const std::string& typed);

}  // namespace kvfs::tools
