// The two copies of a vault's root (doc/formats/vault.md).
#pragma once

#include <cstdint>

#include "kvcore/journal/vault/keyring.h"

namespace kvfs::journal::vault {

// Returns the first sound copy, or else what reading the first has given.
Task<Result<Bytes>> ReadRoot(Storage* storage);

// Makes both copies equal to `root`, and returns how many were altered or lost. Fails, and writes
// nothing, unless the place has that vault.
Task<Result<uint64_t>> RestoreRoot(Storage* storage, const Keyring* keyring, Bytes root);

}  // namespace kvfs::journal::vault
