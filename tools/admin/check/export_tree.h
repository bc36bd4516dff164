// Writes the files of a data directory that no daemon has open as plain files.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>

#include "kvcore/base/status.h"
#include "kvcore/base/task.h"
#include "tools/common/os/secrets.h"

namespace kvfs::journal::vault {
class ReadAhead;
}  // namespace kvfs::journal::vault

namespace kvfs::tools {

struct ExportCounts {
  uint64_t entries = 0;
  uint64_t bytes = 0;        // of content, without holes
  uint64_t kept_bytes = 0;   // of those, what an earlier run has written
  uint64_t whole_bytes = 0;  // an estimate
};

struct ExportProblem {
  std::string path;  // in the target, or the data directory
  std::string kind;  // one word, for programs
  std::string message;
};

struct ExportRequest {
  std::string data_directory;
  KeySource encryption;
  std::shared_ptr<const SecretKey> key;  // if set, it takes the place of `encryption`
  // If set, it supplies all chunks, by their ids.
  std::function<Task<Result<Bytes>>(Bytes)> read_chunk;
  journal::vault::ReadAhead* read_ahead = nullptr;  // of `read_chunk`; it is told of the files
  std::optional<uint64_t> memory_bytes;             // of the store, as in NodeOptions
  // An empty or new directory. Without one the export is a trial, which only reads.
  std::string target;
  std::string only;  // if set, the one path of the shared tree that is written, with its parents
  // If set, the export is resumable, and goes on in a target whose ExportMark has this text.
  std::string mark;
  bool measures = false;  // with `read_ahead`: it first walks the tree, for `whole_bytes`
  std::function<bool(const ExportCounts&)> progress;  // returns false to cancel
  std::function<void(const ExportProblem&)> report;
};

// Reports what it cannot read or reproduce, and goes on; a file is written whole or not at all.
// Fails before it creates anything if the store is in use or does not open, or the target is not
// empty. Fails later only if it is cancelled or the target's disk is full.
Result<ExportCounts> Export(const ExportRequest& request);

}  // namespace kvfs::tools
