// Storage: the place of a vault, which is not trusted (doc/design/vault.md). Files are written
// once, and never renamed. Paths are relative, with at most one directory. Thread-safe.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "kvcore/base/bytes.h"
#include "kvcore/base/status.h"
#include "kvcore/base/task.h"

namespace kvfs::journal::vault {

struct Listed {
  std::string name;
  uint64_t size = 0;
};

class Storage {
 public:
  virtual ~Storage() = default;

  // Lists a directory, or the top for "". Fails with kNotFound if it does not exist.
  virtual Task<Result<std::vector<Listed>>> List(std::string directory) = 0;
  // Returns fewer bytes only at the end of the file. Fails with kNotFound if there is none.
  virtual Task<Result<Bytes>> Read(std::string path, uint64_t offset, uint64_t size) = 0;
  // Writes and syncs a new file. Fails with kAlreadyExists; any other failure may leave a part.
  virtual Task<Status> Create(std::string path, Bytes content) = 0;
  // These two succeed if there is nothing to do. "" is the top, whose parent must exist.
  virtual Task<Status> MakeDirectory(std::string directory) = 0;
  virtual Task<Status> Delete(std::string path) = 0;

  // Counts the bytes that were read and written, for a line of progress.
  virtual uint64_t transferred_bytes() const = 0;
  // While it is suspended, all calls fail at once with kUnavailable, also those that had begun.
  virtual void SetSuspended(bool is_suspended) = 0;
};

}  // namespace kvfs::journal::vault
