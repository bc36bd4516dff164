// Opens the Storage of a vault's place. Its calls run one by one, on a thread of their own.
#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "kvcore/env/scheduler.h"
#include "kvcore/journal/vault/storage.h"

namespace kvfs::tools {

// Does no I/O. A rate of 0 means no limit. The scheduler must outlive the storage.
Result<std::unique_ptr<journal::vault::Storage>> OpenVaultStorage(const std::string& place,
                                                                  uint64_t bytes_per_second,
                                                                  env::Scheduler* scheduler);

}  // namespace kvfs::tools
