// `kvfs rebuild --local`: replaces a damaged machine-local store by one with its readable files.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "fs/model/types.h"
#include "kvcore/base/secret_key.h"
#include "kvcore/base/status.h"

namespace kvfs::tools {

// Returns lines that tell the outcome. The store must not be mounted; `key` may be null. A failure
// or a kill leaves the old store in place. `owner` is as for RescueLocalFiles().
Result<std::vector<std::string>> ReplaceLocalStore(const std::string& data_directory,
                                                   std::shared_ptr<const SecretKey> key,
                                                   const fs::Credentials& owner);

}  // namespace kvfs::tools
