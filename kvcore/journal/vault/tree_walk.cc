#include "kvcore/journal/vault/tree_walk.h"

#include <algorithm>

#include "kvcore/env/task_set.h"
#include "kvcore/journal/log/keys.h"

namespace kvfs::journal::vault {

Task<Status> ForEachFile(replication::LocalStore* store, const client::TreeRules* rules,
                         env::Scheduler* scheduler, const VisitFile* visit) {
  constexpr size_t kRowsPerPage = 512;
  const Bytes prefix = TablePrefix(Table::kTreeRow);
  // In pages, because an iterator would keep the engine's files for the hours of an upload.
  for (Bytes next = prefix; !next.empty();) {
    std::vector<client::ChunkRef> files;
    {
      const auto rows = store->Scan(next, replication::PrefixEnd(prefix));
      for (size_t i = 0; rows->Valid() && i < kRowsPerPage; ++i, rows->Next()) {
        files.append_range(
            rules->FilesWithChunks(rows->key().substr(prefix.size()), rows->value()));
      }
      KVFS_CO_RETURN_IF_ERROR(rows->status());
      next = rows->Valid() ? Bytes(rows->key()) : Bytes();
    }
    for (const client::ChunkRef& file : files) {
      const Status visited = co_await (*visit)(file);
      KVFS_CO_RETURN_IF_ERROR(visited);
    }
    co_await env::SleepFor(scheduler, 0);  // lets other tasks have the thread
  }
  co_return Status::Ok();
}

Task<Status> ForEachChunk(std::vector<client::ChunkDrop> tops, const client::TreeRules* rules,
                          const VisitChunk* visit) {
  std::ranges::reverse(tops);
  while (!tops.empty()) {
    const client::ChunkDrop chunk = tops.back();
    tops.pop_back();
    KVFS_CO_ASSIGN_OR_RETURN(const Bytes node, co_await (*visit)(chunk));
    if (chunk.ref.level > 0 && !node.empty()) {
      const std::vector<client::ChunkDrop> below = rules->ChunksBelow(chunk, node);
      tops.insert(tops.end(), below.rbegin(), below.rend());
    }
  }
  co_return Status::Ok();
}

}  // namespace kvfs::journal::vault
