// GitFiles: finds and reads the files of git directories (gitrepository-layout(5)). Borrows its
// arguments. Thread-safe.
#pragma once

#include <optional>
#include <vector>

#include "fs/files/file_manager.h"
#include "fs/names/namespace.h"

namespace kvfs::fs {

struct GitRef {
  InodeRef repository;  // the git directory
  Bytes name;           // such as "refs/heads/main"
};

class GitFiles {
 public:
  GitFiles(client::Client* client, Namespace* names, FileManager* files)
      : client_(client), names_(names), files_(files) {}

  // These three take a path below `directory`, and give nullopt, "" or no entries if it is missing.
  Task<FsResult<std::optional<NodeInfo>>> Find(InodeRef directory, Bytes path) const;
  Task<FsResult<Bytes>> Read(InodeRef directory, Bytes path) const;
  Task<FsResult<std::vector<DirEntry>>> List(InodeRef directory, Bytes path) const;

  // Returns the ref that a file of this name in `directory` is, if it is one.
  Task<FsResult<std::optional<GitRef>>> RefAt(InodeRef directory, Bytes name) const;
  // Returns the git directory with the refs of a linked worktree, or else `directory`.
  Task<FsResult<InodeRef>> CommonDirectory(InodeRef directory) const;

 private:
  client::Client* const client_;
  Namespace* const names_;
  FileManager* const files_;
};

}  // namespace kvfs::fs
