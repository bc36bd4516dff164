// FsckContents: the chunk references that fsck needs to give a file another number.
#pragma once

#include "fs/files/chunk_reader.h"
#include "fs/files/conflict_content.h"

namespace kvfs::tools {

class FsckContents {
 public:
  FsckContents(client::Client* client, env::Env env)
      : chunks_(client, env, fs::GeometryOf(client->info()), kNodeCacheBytes),
        contents_(client, &chunks_) {}

  fs::ContentKeeper* get() { return &contents_; }

 private:
  static constexpr uint64_t kNodeCacheBytes = 1u << 20;

  fs::ChunkReader chunks_;
  fs::ConflictContent contents_;
};

}  // namespace kvfs::tools
