#include "fs/names/hidden_names.h"

#include <algorithm>
#include <utility>

#include "fs/model/conflict_items.h"
#include "fs/model/look_again.h"
#include "fs/model/names.h"
#include "fs/names/moved_directories.h"

namespace kvfs::fs {
namespace {

client::ItemKey EntryKey(client::Client* client, InodeRef dir, ByteView name) {
  return {keys::DirectoryPk(dir.ino),
          keys::Dentry(keys::NameHash(client->info().name_hash_key, name), name)};
}

// Returns one version for each inode, the latest first.
FsResult<std::vector<DentryVersion>> ClaimsOf(const client::Item& entry) {
  auto versions = DentryVersions(entry);
  if (!versions.ok()) {
    return ToErrno(versions.error());
  }
  MergedDentry merged = MergeDentry(std::move(*versions));
  std::vector<DentryVersion> claims = std::move(merged.losers);
  claims.push_back(std::move(merged.winner));
  std::ranges::sort(claims, std::greater(), &DentryVersion::stamp);
  return claims;
}

// Adds the conflict name of `claim` to `changes`, unless another side has already made it.
Task<Errno> PutAside(client::Client* client, InodeRef dir, Bytes name, DentryVersion claim,
                     TimeSpec now, ChangeSet* changes) {
  const client::ItemKey key = EntryKey(client, dir, ConflictName(name, claim.stamp));
  const auto there = co_await client->Get(key);
  if (!there.ok()) {
    co_return ToErrno(there.error());
  }
  if (there->has_value()) {
    changes->AssertVersion(dir.ino, key.ck, (*there)->version);
    const auto dentry = DecodeDentry((*there)->value());
    co_return dentry.ok() && dentry->ino() == claim.dentry.ino() ? Errno() : kUnresolved;
  }
  claim.dentry.set_claimed_name(std::move(name));
  changes->AssertAbsent(dir.ino, key.ck);
  changes->Put(dir.ino, key.ck, EncodeDentry(claim.dentry));
  LookAgainAtEntry(dir, key.ck, now.seconds * 1000, changes);
  co_return Errno();
}

}  // namespace

bool IsOutdatedName(const LoadedInode& inode, InodeRef dir, ByteView name, bool is_provisional) {
  const pb::Inode& record = inode.record;
  const bool has_moved =
      is_provisional && record.has_sole_link() &&
      (record.sole_link().parent() != dir.ino || record.sole_link().name() != name);
  return !inode.in_conflict && inode.ref.home != dir.ino && (record.nlink() == 0 || has_moved);
}

Task<bool> HiddenNames::IsHidden(InodeRef dir, Bytes name, pb::Dentry dentry,
                                 Freshness freshness) const {
  const InodeRef ref{.ino = dentry.ino(), .home = dentry.home()};
  if (!CanOccur() || ref.home == dir.ino) {  // then the record travels with the entry
    co_return false;
  }
  const auto inode = co_await LoadInode(client_, ref, freshness);
  if (!inode.ok()) {
    co_return inode.error() == Errno(ENOENT);
  }
  if (IsOutdatedName(*inode, dir, name, dentry.is_provisional())) {
    co_return true;
  }
  co_return co_await IsReachableElsewhere(client_, &*inode, dir.ino, std::move(name));
}

Task<FsResult<pb::Dentry>> HiddenNames::Choose(InodeRef dir, Bytes name,
                                               const client::Item* entry) const {
  KVFS_CO_ASSIGN_OR_RETURN(const auto claims, ClaimsOf(*entry));
  for (const DentryVersion& claim : claims) {
    const bool is_hidden = co_await IsHidden(dir, name, claim.dentry, Freshness::kNow);
    if (!is_hidden) {
      co_return claim.dentry;
    }
  }
  co_return claims.front().dentry;
}

Task<Errno> HiddenNames::SetAside(InodeRef dir, Bytes name, Errno refusal) const {
  if (!CanOccur()) {
    co_return refusal;
  }
  const client::ItemKey key = EntryKey(client_, dir, name);
  const auto entry = co_await client_->Get(key);
  if (!entry.ok() || !entry->has_value()) {
    co_return refusal;
  }
  KVFS_CO_ASSIGN_OR_RETURN(const auto claims, ClaimsOf(**entry));
  ChangeSet changes;
  std::vector<pb::Dentry> visible;
  for (const DentryVersion& claim : claims) {
    const bool is_hidden = co_await IsHidden(dir, name, claim.dentry, Freshness::kNow);
    if (is_hidden) {
      const Errno put = co_await PutAside(client_, dir, name, claim, WallTime(clock_), &changes);
      KVFS_CO_RETURN_IF_ERROR(put);
    } else {
      visible.push_back(claim.dentry);
    }
  }
  if (changes.empty() || visible.size() > 1) {  // only the resolver chooses among visible ones
    co_return refusal;
  }
  changes.AllowReserve();  // the caller may be deleting
  changes.AssertPresent(dir.ino, keys::Alive(), ENOENT);
  changes.AssertVersion(dir.ino, key.ck, (*entry)->version);
  if (visible.empty()) {
    changes.Erase(dir.ino, key.ck);
  } else {
    changes.Put(dir.ino, key.ck, EncodeDentry(visible.front()));
  }
  const Errno done = co_await changes.Commit(client_);
  co_return done.ok() ? kRetry : done;
}

}  // namespace kvfs::fs
