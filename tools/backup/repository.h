// Repository: a directory that holds backups: chunks of content, each once, in files named by their
// SHA-256 (`sha256sum` checks them), and for each backup a file of frames that says what is where.
//
// On any filesystem. One process writes to it at a time; used by one thread.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "kvcore/base/hash.h"
#include "kvcore/base/status.h"
#include "kvcore/env/file_system.h"

namespace kvfs::tools {

struct RepositoryProblem {
  std::string path;
  std::string text;
};

class Repository {
 public:
  // kInvalidArgument: the directory holds something else. kBusy: somebody writes to it.
  // `write`: makes it where there is none, and shuts other writers out; without it kNotFound.
  static Result<std::unique_ptr<Repository>> Open(const std::string& path, bool write);

  const std::string& path() const { return path_; }

  // ---- chunks: content without the zeros at its end
  bool Has(const Sha256Digest& id) const;
  // Durable once FinishWriting has returned.
  Status Put(const Sha256Digest& id, ByteView bytes);
  // kNotFound; kCorruption: it is not what its name says.
  Result<Bytes> Get(const Sha256Digest& id) const;

  // ---- writing. Between the two a crash of the machine may leave chunks that are not what their
  // names say: the next BeginWriting looks for them. True: an earlier run did not finish, but what
  // it wrote is all there.
  Result<bool> BeginWriting();
  Status FinishWriting();

  // ---- backups
  std::vector<std::string> Names() const;  // in order
  std::string Latest() const;              // the one made last; empty: none
  // Checked: not empty, no '/', no leading dot.
  static Status CheckName(const std::string& name);
  std::string FramesPath(const std::string& name) const;
  // Of the one that is being written; of it something may be left.
  std::string UnfinishedPath() const;
  // Removes a backup and the chunks that no other needs; returns their bytes. If another backup is
  // unreadable, an intact one is not removed (kCorruption), and a damaged one frees no chunks.
  Result<uint64_t> Remove(const std::string& name);

  // Reads everything and compares it with its names and sums.
  struct Checked {
    uint64_t backups = 0, chunks = 0, bytes = 0;
    uint64_t all_chunks = 0;  // how many there were at first
    std::vector<RepositoryProblem> problems;
  };
  // `go_on`, if there is one, is told of every chunk; false: kUnavailable.
  Result<Checked> Verify(const std::function<bool(const Checked& so_far)>& go_on = {}) const;

 private:
  explicit Repository(std::string path) : path_(std::move(path)) {}

  std::string ChunkPath(const Sha256Digest& id) const;
  // Erases the chunks whose first eight bytes of hash are not in `needed`. Returns their bytes.
  Result<uint64_t> Prune(std::vector<uint64_t> needed);

  const std::string path_;
  std::unique_ptr<env::FileLock> lock_;
};

}  // namespace kvfs::tools
