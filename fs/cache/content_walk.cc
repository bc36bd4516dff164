#include "fs/cache/content_walk.h"

#include <set>

#include "fs/content/content.h"
#include "fs/content/node_set.h"
#include "fs/model/item_pages.h"
#include "fs/model/keys.h"
#include "fs/model/posix.h"
#include "kvcore/api/local_replica.h"

namespace kvfs::fs {
namespace {

constexpr uint32_t kFilesPerVisit = 256;

Task<Status> VisitRegular(client::Client* client, std::vector<InodeRef>* refs,
                          const FileVisitor* visit) {
  auto loaded = co_await LoadInodes(client, *refs);
  refs->clear();
  if (!loaded.ok()) {
    co_return ToJobStatus(loaded.error());
  }
  std::vector<LoadedInode> files;
  for (std::optional<LoadedInode>& inode : *loaded) {
    if (inode.has_value() && S_ISREG(inode->record.mode()) && inode->record.nlink() > 0) {
      files.push_back(std::move(*inode));
    }
  }
  co_return co_await (*visit)(&files);
}

void AddChunk(const ChunkId& id, InodeRef file, uint32_t level, uint64_t position,
              std::vector<FileChunk>* chunks) {
  if (id != kHole) {
    chunks->push_back({id, {file.home, file.ino, static_cast<uint8_t>(level), position}});
  }
}

}  // namespace

Task<Status> VisitFiles(client::Client* client, std::vector<InodeRef> roots,
                        const FileVisitor* visit, const env::StopFlag* stop) {
  std::vector<InodeRef> pending = std::move(roots);
  std::vector<InodeRef> files;
  std::vector<ItemPages> open;
  std::set<Ino> seen;
  while (!pending.empty() || !open.empty()) {
    if (*stop) {
      co_return Status::Unavailable("the mount is stopping");
    }
    if (files.size() == kFilesPerVisit) {
      const Status visited = co_await VisitRegular(client, &files, visit);
      KVFS_CO_RETURN_IF_ERROR(visited);
    }
    if (!pending.empty()) {
      const InodeRef ref = pending.back();
      pending.pop_back();
      if (ref.ino != ref.home) {
        files.push_back(ref);
      } else if (seen.insert(ref.ino).second) {
        open.emplace_back(client, keys::DirectoryPk(ref.ino), keys::DentryPrefix(),
                          keys::DentryEnd(), kFilesPerVisit);
      }
      continue;
    }
    const auto items = co_await open.back().Next();
    if (!items.ok()) {
      co_return ToJobStatus(items.error());
    }
    if (!open.back().HasMore()) {
      open.pop_back();
    }
    for (const client::Item& item : *items) {
      KVFS_CO_ASSIGN_OR_RETURN(const pb::Dentry entry, DecodeDentry(item.value()));
      pending.push_back({entry.ino(), entry.home()});
    }
  }
  co_return co_await VisitRegular(client, &files, visit);
}

Task<Status> VisitChunks(client::Client* client, const LoadedInode* file, uint8_t lowest_level,
                         const ChunkVisitor* visit, AbsentNodes absent) {
  const Geometry geometry{.chunk_bytes = client->info().chunk_bytes};
  KVFS_CO_ASSIGN_OR_RETURN(const Content content, ParseContent(file->record, geometry));
  if (!content.chunked || content.tree.depth < lowest_level) {
    co_return Status::Ok();
  }
  std::vector<FileChunk> run;
  AddChunk(content.tree.root, file->ref, content.tree.depth, 0, &run);
  for (size_t i = 0; i < content.tree.list.size(); ++i) {
    AddChunk(content.tree.list[i], file->ref, 0, i, &run);
  }
  for (std::vector<FileChunk> nodes;; nodes.pop_back()) {
    const Status visited = co_await (*visit)(&run);
    KVFS_CO_RETURN_IF_ERROR(visited);
    std::copy_if(run.rbegin(), run.rend(), std::back_inserter(nodes), [&](const FileChunk& one) {
      return one.ref.level > lowest_level &&
             (absent == AbsentNodes::kRead || client->local_replica()->HasChunk(one.id));
    });
    if (nodes.empty()) {
      co_return Status::Ok();
    }
    const FileChunk& node = nodes.back();
    KVFS_CO_ASSIGN_OR_RETURN(const Bytes bytes, co_await client->ReadChunk(node.id, 0, UINT32_MAX));
    run.clear();
    for (uint64_t i = 0; i < NodeEntryCount(bytes); ++i) {
      AddChunk(NodeEntry(bytes, i), file->ref, node.ref.level - 1U,
               node.ref.position * geometry.fan_out + i, &run);
    }
  }
}

Task<Result<uint64_t>> AbsentBytes(client::Client* client, const LoadedInode* file) {
  const Geometry geometry{.chunk_bytes = client->info().chunk_bytes};
  const uint64_t size = file->record.size();
  uint64_t absent = 0;
  const ChunkVisitor count = [&](const std::vector<FileChunk>* chunks) -> Task<Status> {
    for (const FileChunk& chunk : *chunks) {
      const uint64_t span = geometry.StartOf(geometry.Span(chunk.ref.level));
      if (!client->local_replica()->HasChunk(chunk.id)) {
        absent += std::min(span, size - std::min(size, span * chunk.ref.position));
      }
    }
    co_return Status::Ok();
  };
  const Status counted = co_await VisitChunks(client, file, 0, &count);
  KVFS_CO_RETURN_IF_ERROR(counted);
  co_return absent;
}

}  // namespace kvfs::fs
