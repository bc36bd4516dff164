// Storage: the place of a vault, which is not trusted (doc/design/vault.md). Files are written
// once, and never renamed. Paths are relative, with at most one directory. Thread-safe.
#pragma once

#include <cstdint>
#include <optional>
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

struct FileRange {
  std::string path;
  uint64_t offset = 0;
  uint64_t size = 0;
};

// The bytes of each range, fewer only at the end of its file; or kNotFound if there is no file.
using Pieces = std::vector<Result<Bytes>>;

class Storage {
 public:
  virtual ~Storage() = default;

  // Lists a directory, or the top for "". Fails with kNotFound if it does not exist.
  virtual Task<Result<std::vector<Listed>>> List(std::string directory) = 0;
  // The ranges share their round trips. Those of one file should be next to each other.
  virtual Task<Result<Pieces>> ReadRanges(std::vector<FileRange> ranges) = 0;
  // Returns the piece of one range.
  Task<Result<Bytes>> Read(std::string path, uint64_t offset, uint64_t size);
  // Writes and syncs a new file. Fails with kAlreadyExists; any other failure may leave a part.
  virtual Task<Status> Create(std::string path, Bytes content) = 0;
  // Writes a file again whose content all machines agree on, so another may be doing the same.
  Task<Status> Replace(std::string path, Bytes content);
  // These two succeed if there is nothing to do. "" is the top, whose parent must exist.
  virtual Task<Status> MakeDirectory(std::string directory) = 0;
  virtual Task<Status> Delete(std::string path) = 0;

  // Returns nullopt if the place does not tell. A quota may allow less.
  virtual Task<std::optional<uint64_t>> FreeBytes() = 0;

  // Counts the bytes that were read and written, for a line of progress.
  virtual uint64_t transferred_bytes() const = 0;
  // While it is suspended, all calls fail at once with kUnavailable, also those that had begun.
  virtual void SetSuspended(bool is_suspended) = 0;
  // Whether reads are to show what the disk has, although this machine's cache may differ.
  virtual void SetBypassesCache(bool /*bypasses*/) {}
};

}  // namespace kvfs::journal::vault
