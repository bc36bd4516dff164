// The key of an encrypted store: random, made with the store, and kept in its KEY file
// (doc/formats/engine.md), encrypted itself with the owner's key. So the owner's key can be changed
// at any time, also while the store is open, and no other file has to be written again.
#pragma once

#include <memory>
#include <string>

#include "kvcore/base/secret_key.h"
#include "kvcore/base/status.h"
#include "kvcore/engine/util/cipher.h"
#include "kvcore/env/file_system.h"

namespace kvfs::engine {

// For the store in `directory`, or the one that is about to be made there. Null without an owner's
// key, if the store is not encrypted either. kInvalidArgument: a key is wanting, is another, or the
// store was made without one.
Result<std::shared_ptr<const Cipher>> OpenCipher(env::FileSystem* files,
                                                 const std::string& directory,
                                                 const SecretKey* owner_key);

// Writes the KEY file, durably; instead of another, if there is one.
Status WriteKeyFile(env::FileSystem* files, const std::string& directory,
                    const SecretKey& store_key, const SecretKey& owner_key);

// From now on `to` opens the store, and `from` does not. kInvalidArgument: `from` never did.
Status RotateKey(env::FileSystem* files, const std::string& directory, const SecretKey& from,
                 const SecretKey& to);

}  // namespace kvfs::engine
