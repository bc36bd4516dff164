#include "fs/gc/reference_sweeper.h"

#include <map>
#include <set>
#include <utility>

#include "fs/model/change_set.h"
#include "fs/model/keys.h"

namespace kvfs::fs {
namespace {

constexpr uint64_t kNodeCacheBytes = 8u << 20;  // the trees of 32 GiB

}  // namespace

ReferenceSweeper::ReferenceSweeper(client::Client* client, env::Env env)
    : client_(client),
      nodes_(client, env, {.chunk_bytes = client->info().chunk_bytes}, kNodeCacheBytes) {}

Task<Result<SweptPage>> ReferenceSweeper::Sweep(client::ReferenceCursor cursor) {
  client::ChunkReplicas* const replicas = client_->capabilities().chunk_replicas;
  if (replicas == nullptr) {
    co_return SweptPage();  // references change in one batch with their transaction
  }
  KVFS_CO_ASSIGN_OR_RETURN(auto page, co_await replicas->ListReferences(cursor));
  co_await LeaveOutUnfinished(&page.references);
  std::map<std::pair<Ino, Ino>, References> by_file;
  for (const client::ListedReference& listed : page.references) {
    by_file[{listed.ref.home, listed.ref.ino}].push_back(listed);
  }
  SweptPage swept;
  swept.next = std::move(page.next);
  for (const auto& [file, references] : by_file) {
    if (is_interrupted_) {
      co_return Status::Unavailable("garbage collection was interrupted");
    }
    const InodeRef ref{.ino = file.second, .home = file.first};
    const auto dropped = co_await SweepFile(ref, &references);
    if (dropped.ok()) {
      swept.dropped += *dropped;
    } else {
      swept.skipped += references.size();
    }
  }
  co_return swept;
}

// Such a file shares its chunks with a source that exists. A shared mount checks that this has held
// until its commit.
Task<void> ReferenceSweeper::LeaveOutUnfinished(References* references) {
  std::set<ChunkId> doubtful;
  for (const client::ListedReference& listed : *references) {
    if (!listed.is_stamped) {
      doubtful.insert(listed.id);
    }
  }
  std::map<Ino, Errno> lookups;
  std::set<ChunkId> in_use;
  for (const client::ListedReference& listed : *references) {
    if (!doubtful.contains(listed.id)) {
      continue;
    }
    if (!lookups.contains(listed.ref.ino)) {
      const InodeRef ref{.ino = listed.ref.ino, .home = listed.ref.home};
      const auto inode = co_await LoadInode(client_, ref);
      lookups[ref.ino] = inode.ok() ? Errno() : inode.error();
    }
    // The record of a stamped reference may just not have arrived here yet.
    if (lookups[listed.ref.ino] != Errno(ENOENT) || listed.is_stamped) {
      in_use.insert(listed.id);
    }
  }
  std::erase_if(*references, [&](const client::ListedReference& listed) {
    return !listed.is_stamped && !lookups[listed.ref.ino].ok() && in_use.contains(listed.id);
  });
}

Task<Result<uint64_t>> ReferenceSweeper::SweepPartitions(uint32_t first, uint32_t end) {
  uint64_t dropped = 0;
  std::optional next = client::ReferenceCursor{.partition = first, .after = {}};
  while (next.has_value() && next->partition < end) {
    KVFS_CO_ASSIGN_OR_RETURN(const SweptPage page, co_await Sweep(*next));
    dropped += page.dropped;
    next = page.next;
  }
  co_return dropped;
}

Task<FsResult<size_t>> ReferenceSweeper::SweepFile(InodeRef ref, const References* references) {
  auto commit = co_await Plan(ref, references);
  if (!commit.ok()) {
    co_return commit.error();
  }
  if (client::LocalReplica* const replica = client_->local_replica()) {
    std::vector<client::ChunkDrop> garbage;
    for (const client::ChunkDrop& drop : commit->drops) {
      const Result<bool> is_kept = replica->IsKeptUnseen(drop);
      KVFS_CO_RETURN_IF_ERROR(ToErrno(is_kept.status()));
      if (!*is_kept) {
        garbage.push_back(drop);
      }
    }
    commit->drops = std::move(garbage);
  }
  const size_t count = commit->drops.size();
  if (count == 0) {
    co_return count;
  }
  // The file, or a version that needs them, may lie in a branch. That is merged now, and the assert
  // fails.
  const auto is_whole = co_await client_->IsWhole(keys::DirectoryPk(ref.home));
  if (!is_whole.ok() || !*is_whole) {
    co_return kUnresolved;
  }
  commit->sync = true;  // what the drops go by must not be lost with the power
  commit->may_use_reserve = true;
  commit->needs_majority = true;
  commit->awaits_drops = true;
  const auto result = co_await client_->Submit(std::move(*commit));
  if (!result.status.ok()) {
    co_return ToErrno(result.status);
  }
  co_return count;
}

Task<FsResult<client::Commit>> ReferenceSweeper::Plan(InodeRef ref, const References* references) {
  client::Commit commit;
  client::Txn& txn = commit.txns.emplace_back();
  txn.pk = keys::DirectoryPk(ref.home);
  auto inode = co_await LoadInode(client_, ref);
  if (!inode.ok() && inode.error() == Errno(ENOENT)) {
    txn.asserts.push_back({client::Assert::Kind::kAbsent, keys::Record(ref), {}});
    for (const client::ListedReference& listed : *references) {
      commit.drops.push_back({listed.id, listed.ref});
    }
    co_return commit;
  }
  if (!inode.ok() || inode->in_conflict) {
    co_return inode.ok() ? kUnresolved : inode.error();
  }
  auto unnamed = co_await Unnamed(&inode->record, references);
  if (!unnamed.ok()) {
    co_return unnamed.error();
  }
  commit.drops = std::move(*unnamed);
  // A publish that is under way has put its chunks already. It is refused now, and puts them again.
  inode->record.set_gc_gen(inode->record.gc_gen() + 1);
  if (!RecordFits(inode->record)) {
    co_return Errno(EIO);
  }
  txn.asserts.push_back(AssertRecord(*inode));
  txn.writes.push_back(PutRecord(*inode));
  co_return commit;
}

Task<FsResult<std::vector<client::ChunkDrop>>> ReferenceSweeper::Unnamed(
    const pb::Inode* record, const References* references) {
  const Geometry& geometry = nodes_.geometry();
  const auto content = ParseContent(*record, geometry);
  if (!content.ok()) {
    co_return ToErrno(content.error());
  }
  std::vector<client::ChunkDrop> unnamed;
  for (const client::ListedReference& listed : *references) {
    NodeSet path(geometry.fan_out);
    std::optional<ChunkId> named;
    while (
        !(named = FindAt(geometry, content->tree, listed.ref.level, listed.ref.position, &path))) {
      const Status fetched = co_await nodes_.Fetch(&path);
      if (!fetched.ok()) {
        co_return ToErrno(fetched);
      }
    }
    if (*named != listed.id) {
      unnamed.push_back({listed.id, listed.ref});
    }
  }
  co_return unnamed;
}

}  // namespace kvfs::fs
