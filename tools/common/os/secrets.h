// Secrets from outside: files that only their owner can read, and the key of encryption at rest.
// A process that has read one leaves no core dump, and other processes of its user cannot look into
// its memory.
#pragma once

#include <memory>
#include <string>

#include "kvcore/base/secret_key.h"
#include "kvcore/base/status.h"

namespace kvfs::tools {

// kInvalidArgument: others than the owner can read or write it.
Result<std::string> ReadSecretFile(const std::string& path);
// Makes the file, with mode 0600; it must not exist.
Status WriteSecretFile(const std::string& path, const std::string& text);

// Where a key of encryption at rest is: in a file, or in what a command of the shell prints.
struct KeySource {
  std::string file;
  std::string command;

  bool IsGiven() const { return !file.empty() || !command.empty(); }
};
// Null if none is given. kInvalidArgument: both are, or there is no key.
Result<std::shared_ptr<const SecretKey>> LoadEncryptionKey(const KeySource& source);

}  // namespace kvfs::tools
