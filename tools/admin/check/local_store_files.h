// How a VerifyRequest to a mount's own socket names the files of its machine-local store.
#pragma once

#include <cstdint>

namespace kvfs::tools {

// Is added to `first_file`. No file has such a number.
inline constexpr uint64_t kLocalStoreFiles = uint64_t{1} << 63U;

}  // namespace kvfs::tools
