// The commands of kvfs-admin about keys: pairs and secrets in files, and whose keys are let into a
// cluster. Each prints its answer and returns an exit code, or the error to be printed.
#pragma once

#include <cstdint>
#include <string>

#include "kvcore/base/status.h"
#include "tools/admin/connect/admin_flags.h"
#include "tools/common/os/secrets.h"

namespace kvfs::tools {

// Makes a key pair and prints its public key.
Result<int> KeygenCommand(const AdminFlags& flags, const std::string& file);
// Makes a key for encryption at rest.
Result<int> EncryptionKeygenCommand(const AdminFlags& flags, const std::string& file);
// From now on another key opens the encrypted store; its daemon may run.
Result<int> RotateKeyCommand(const AdminFlags& flags, const KeySource& new_key);

struct KeyFlags {
  std::string key;    // 64 digits; to remove one also its name, or how it begins
  uint64_t node = 0;  // of which node it is; 0: of a client
  bool is_admin = false;
  bool is_kv = false;
  bool is_read_only = false;
  std::string name;
  std::string subtree;  // a client's: the directory that it is limited to; empty: to nothing
};
Result<int> KeysListCommand(const AdminFlags& flags);
Result<int> KeysAddCommand(const AdminFlags& flags, const KeyFlags& key);
Result<int> KeysRemoveCommand(const AdminFlags& flags, const KeyFlags& key);

}  // namespace kvfs::tools
