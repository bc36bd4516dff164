#include "fs/programs/git_index.h"

#include "fs/files/content_reader.h"
#include "fs/model/conflict.h"
#include "fs/model/git_format.h"
#include "fs/model/posix.h"
#include "kvcore/api/local_replica.h"

namespace kvfs::fs {
namespace {

constexpr uint64_t kMaxIndexBytes = 256U << 20;  // a larger one is an ordinary file

Bytes OwnLockName(const client::LocalReplica* replica) {
  return replica == nullptr ? Bytes()
                            : "index.kvfs-" + std::to_string(replica->node_id()) + ".lock";
}

}  // namespace

GitIndex::GitIndex(MountPolicy policy, client::Client* client, Namespace* names, FileManager* files,
                   const GitCheckouts* checkouts)
    : policy_(policy),
      client_(client),
      names_(names),
      files_(files),
      checkouts_(checkouts),
      own_lock_(OwnLockName(client->local_replica())) {}

Task<bool> GitIndex::IsRepository(InodeRef dir) {
  if (!policy_.prepares_merges) {
    co_return false;
  }
  const Bytes name(git::kHeadName);
  const auto head = co_await names_->Lookup(dir, name);
  co_return head.ok();
}

Task<Bytes> GitIndex::StoredName(InodeRef dir, Bytes name) {
  if (name != git::kIndexLockName || own_lock_.empty()) {
    co_return name;
  }
  const auto own = co_await names_->Lookup(dir, own_lock_);
  co_return own.ok() || own.error() != ENOENT ? own_lock_ : name;
}

ByteView GitIndex::ShownName(ByteView stored) const {
  return !stored.empty() && stored == own_lock_ ? git::kIndexLockName : stored;
}

Task<Bytes> GitIndex::ReadWhole(InodeRef ref, uint32_t mode, uint64_t size) {
  if (!S_ISREG(mode) || size > kMaxIndexBytes) {
    co_return Bytes();
  }
  const auto pieces = co_await files_->Read(ref, 0, size);
  co_return pieces.ok() ? JoinPieces(*pieces) : Bytes();
}

Task<GitIndex::Index> GitIndex::Digest(InodeRef dir, LoadedInode inode) {
  const Bytes content = co_await ReadWhole(inode.ref, inode.record.mode(), inode.record.size());
  const std::optional<Bytes> shared_name = git::SharedIndexName(content);
  Bytes shared;
  if (shared_name.has_value()) {
    const auto node = co_await names_->Lookup(dir, *shared_name);
    if (node.ok()) {
      shared = co_await ReadWhole(node->ref, node->attr.mode, node->attr.size);
    }
  }
  Index index{.inode = std::move(inode), .is_split = shared_name.has_value()};
  index.digest = git::DigestOfIndex(content, shared).value_or(Bytes());
  co_return index;
}

Task<FsResult<GitIndex::Index>> GitIndex::Load(InodeRef dir, Bytes name, Freshness freshness) {
  const auto node = co_await names_->Lookup(dir, name, freshness);
  if (!node.ok()) {
    co_return node.error() == ENOENT ? FsResult<Index>(Index()) : node.error();
  }
  const Errno published = co_await files_->Publish(node->ref);
  KVFS_CO_RETURN_IF_ERROR(published);
  KVFS_CO_ASSIGN_OR_RETURN(LoadedInode inode, co_await LoadInode(client_, node->ref, freshness));
  if (inode.record.edition().digest().empty()) {
    co_return co_await Digest(dir, std::move(inode));
  }
  co_return Index{.inode = inode, .digest = inode.record.edition().digest()};
}

Task<FsResult<Bytes>> GitIndex::PrepareCreate(InodeRef dir, Bytes name, bool is_exclusive) {
  const Bytes stored = co_await StoredName(dir, name);
  if (stored != git::kIndexLockName || own_lock_.empty() || !is_exclusive) {
    co_return stored;
  }
  const bool is_repository = co_await IsRepository(dir);
  if (!is_repository) {
    co_return stored;
  }
  const Bytes index_name(git::kIndexName);
  KVFS_CO_ASSIGN_OR_RETURN(const Index index, co_await Load(dir, index_name, Freshness::kNow));
  constexpr size_t kMaxRepositories = 4096;
  const std::lock_guard lock(mutex_);
  if (locked_digests_.size() >= kMaxRepositories) {
    locked_digests_.erase(locked_digests_.begin());
  }
  locked_digests_[dir.ino] = index.digest;
  co_return own_lock_;
}

Task<bool> GitIndex::IsUpdate(InodeRef dir, Bytes from, Bytes to) {
  if (from != git::kIndexLockName || to != git::kIndexName) {
    co_return false;
  }
  co_return co_await IsRepository(dir);
}

Task<FsResult<RenameOutcome>> GitIndex::Replace(InodeRef dir, Bytes stored_lock) {
  return RecentThenNow([this, dir, stored_lock = std::move(stored_lock)](Freshness freshness) {
    return TryReplace(dir, stored_lock, freshness);
  });
}

Task<FsResult<RenameOutcome>> GitIndex::TryReplace(InodeRef dir, Bytes stored_lock,
                                                   Freshness freshness) {
  const Bytes index_name(git::kIndexName);
  KVFS_CO_ASSIGN_OR_RETURN(Index next, co_await Load(dir, stored_lock, freshness));
  KVFS_CO_ASSIGN_OR_RETURN(const Index present, co_await Load(dir, index_name, freshness));
  bool is_refresh = next.digest == present.digest;
  if (!is_refresh && next.is_split && !next.digest.empty()) {
    // Release 0.3 stores a digest that covers only one part of a split index.
    const Index whole = co_await Digest(dir, present.inode);
    is_refresh = next.digest == whole.digest;
  }
  if (stored_lock == own_lock_ && !is_refresh && !present.digest.empty()) {
    const std::lock_guard lock(mutex_);
    const auto locked = locked_digests_.find(dir.ino);
    if (locked != locked_digests_.end() && locked->second != present.digest) {
      co_return Errno(EBUSY);
    }
  }
  if (!next.digest.empty()) {
    pb::Edition* const edition = next.inode.record.mutable_edition();
    edition->set_digest(next.digest);
    edition->set_is_refresh(is_refresh);
    edition->set_time(is_refresh ? ContentTime(present.inode.record) : client_->Now());
    ChangeSet changes;
    if (!is_refresh) {
      KVFS_CO_ASSIGN_OR_RETURN(const bool takes_branch_along,
                               co_await checkouts_->AddStaging(dir, edition->time(), &changes));
      if (!takes_branch_along) {  // so it must lose to another side's commit
        edition->set_time(ContentTime(present.inode.record) + 1);
      }
    }
    changes.Update(next.inode);
    const Errno marked = co_await changes.Commit(client_);
    KVFS_CO_RETURN_IF_ERROR(marked);
  }
  const ExpectedEntries expected{.from = next.inode.ref.ino, .to = present.inode.ref.ino};
  auto outcome =
      co_await names_->Rename(dir, stored_lock, dir, index_name, RenameMode::kReplace, expected);
  if (!outcome.ok() && outcome.error() == ESTALE) {
    co_return kRetry;
  }
  co_return outcome;
}

}  // namespace kvfs::fs
