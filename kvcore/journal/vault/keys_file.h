// The formats of a vault's `root` and of the files in keys/ (doc/formats/vault.md). Pure functions,
// whose input may be hostile.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "kvcore/base/bytes.h"
#include "kvcore/base/status.h"
#include "kvcore/env/message_bus.h"
#include "kvcore/env/random.h"
#include "kvcore/proto/vault.pb.h"

namespace kvfs::journal::vault {

inline constexpr char kRootPath[] = "root";
inline constexpr char kRootCopyPath[] = "root.copy";
inline constexpr std::string_view kCopySuffix = ".copy";  // also of each keys file
inline constexpr char kKeysDirectory[] = "keys";
inline constexpr uint64_t kMaxRootBytes = 4096;
inline constexpr uint64_t kMaxKeysBytes = 32U << 20;

// The machine that has created a vault. A recovery trusts it, and those that it has admitted.
struct Founder {
  env::NodeId node = 0;
  Bytes key;
};

Bytes MakeRoot(ByteView phrase_secret, const Founder& founder, env::Random* random);
// Fails with kCorruption if the root is damaged, and with kInvalidArgument if it has a later
// format.
Status CheckRoot(ByteView root);
// Also fails with kInvalidArgument if the phrase is another vault's.
Result<Founder> OpenRoot(ByteView root, ByteView phrase_secret);

// Returns the path of a file whose name follows from these bytes.
std::string PathOf(std::string_view directory, ByteView bytes);
bool IsFileName(std::string_view name);

struct Recipients {
  std::vector<Bytes> readers;
  std::vector<Bytes> removed;  // they learn only that, and the time
};

Bytes MakeKeysFile(const pb::Keys& keys, ByteView own_secret, const Recipients& recipients,
                   env::Random* random);

struct OpenedKeys {
  Bytes sender;  // its public key, which is proved
  bool is_removal_notice = false;
  pb::Keys keys;  // of a notice, only the time
};

// Returns nullopt unless the file is whole, and addressed to the owner of the secret.
std::optional<OpenedKeys> OpenKeysFile(ByteView file, ByteView own_secret);

}  // namespace kvfs::journal::vault
