// `kvfs recover`: writes the files of a vault to a plain directory, with only its phrase.
#pragma once

#include <string>

#include "kvcore/base/status.h"

namespace kvfs::tools {

struct RecoverFlags {
  std::string place;
  std::string directory;  // empty, new, or that of an interrupted recovery
  bool is_trial = false;  // reads everything, and writes no files
  bool lists = false;     // the states
  std::string at;         // a time; empty for the latest state
  std::string only;       // a path in the folder; empty for all
  std::string distrusted;
};

// Reads the phrase from standard input, and returns the exit code. It never writes to the vault.
Result<int> Recover(const RecoverFlags& flags);

}  // namespace kvfs::tools
