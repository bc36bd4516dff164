// Source: the tree that a backup reads. It must not change meanwhile.
#pragma once

#include <string>
#include <vector>

#include "kvcore/base/bytes.h"
#include "kvcore/base/status.h"
#include "tools/backup/backup.pb.h"

namespace kvfs::tools {

class Source {
 public:
  struct File {
    backup::Entry entry{};  // without depth, link number and content
    std::string path{};     // below the top, beginning with a slash; empty for the top
    uint64_t ino = 0;
    uint64_t home = 0;
    uint64_t links = 0;
    bool is_local = false;  // `ino` and `home` are of the store of the machine-local files
  };
  struct Piece {
    uint64_t offset = 0;  // a multiple of kBackupChunkBytes
    Bytes bytes{};        // whole chunks, except at the end; empty if only a hole is left
  };

  virtual ~Source() = default;

  // The errors of these name the file.
  virtual Result<File> Top() = 0;
  virtual Result<std::vector<File>> List(const File& directory) = 0;
  // Reads from `offset`, a multiple of kBackupChunkBytes. It may skip holes.
  virtual Result<Piece> Read(const File& file, uint64_t offset) = 0;
};

}  // namespace kvfs::tools
