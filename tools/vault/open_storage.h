// Opens the Storage of a vault's place. Its calls run one by one, on a thread of their own.
#pragma once

#include <chrono>
#include <cstdint>
#include <memory>
#include <string>

#include "kvcore/env/scheduler.h"
#include "kvcore/journal/vault/storage.h"

namespace kvfs::tools {

struct VaultAccess {
  uint64_t bytes_per_second = 0;    // 0 means no limit
  bool may_ask = false;             // ssh, on the terminal: for a password, or about a host's key
  std::chrono::seconds patience{};  // of a read, with a connection that has broken
  // A call that moves no byte for so long fails with kOutcomeUnknown. A cloud mount may upload a
  // whole pack meanwhile.
  std::chrono::milliseconds stall = std::chrono::minutes(5);
};

// Does no I/O. The scheduler must outlive the storage.
Result<std::unique_ptr<journal::vault::Storage>> OpenVaultStorage(const std::string& place,
                                                                  const VaultAccess& access,
                                                                  env::Scheduler* scheduler);

}  // namespace kvfs::tools
