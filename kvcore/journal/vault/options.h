// What a node needs in order to use vaults, from the layers above the journal.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "kvcore/base/secret_key.h"
#include "kvcore/base/status.h"

namespace kvfs::journal::vault {

class Membership;
class Storage;
class Vaults;

struct Options {
  SecretKey secret;  // the node's, of X25519
  // Does no I/O, and fails only for a malformed place. If it is empty, the node has no vaults.
  std::function<Result<std::unique_ptr<Storage>>(const std::string& place)> open{};
  uint64_t pack_bytes = 16U << 20;
  int64_t utc_offset_millis = 0;  // of the time zone whose days the states belong to
};

}  // namespace kvfs::journal::vault
