// A Vfs over two: the shared one, and a standalone one for the names that an ignore list matches
// (doc/design/local-paths.md). Inode and handle numbers say which of them a call is for.
#pragma once

#include <memory>

#include "fs/local/local_paths.h"

namespace kvfs::fs {

struct SplitOptions {
  VfsOptions shared;
  VfsOptions local;
  ShadowStore::Opener open_local;
  ListLoader::Warn warn;
};

class SplitVfs : public SidedVfs {
 public:
  // `client` must be that of a local-first mount.
  static std::unique_ptr<SplitVfs> Create(const SplitOptions& options, client::Client* client,
                                          env::Env env);

  virtual LocalPaths* local_paths() = 0;
};

}  // namespace kvfs::fs
