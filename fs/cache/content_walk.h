// Walks over the files of a tree and the chunks of a file.
#pragma once

#include <functional>
#include <vector>

#include "fs/model/inode_store.h"
#include "kvcore/env/stop_flag.h"

namespace kvfs::fs {

using FileVisitor = std::function<Task<Status>(const std::vector<LoadedInode>* files)>;
// Visits the regular files at and below `roots`, some hundreds at a time, until `stop` is set.
Task<Status> VisitFiles(client::Client* client, std::vector<InodeRef> roots,
                        const FileVisitor* visit, const env::StopFlag* stop);

struct FileChunk {
  client::ChunkId id{};
  client::ChunkRef ref;
};
using ChunkVisitor = std::function<Task<Status>(const std::vector<FileChunk>* chunks)>;
enum class AbsentNodes : uint8_t { kSkip, kRead };
// Visits the file's chunks down to `lowest_level`, those of one tree node at a time. With kSkip it
// enters a node only if that is on this machine after its visit, so it causes no traffic itself.
// That, and AbsentBytes(), are for local-first mounts.
Task<Status> VisitChunks(client::Client* client, const LoadedInode* file, uint8_t lowest_level,
                         const ChunkVisitor* visit, AbsentNodes absent = AbsentNodes::kSkip);

// Returns how many of the file's bytes are only on other machines.
Task<Result<uint64_t>> AbsentBytes(client::Client* client, const LoadedInode* file);

}  // namespace kvfs::fs
