#include "fs/mount/coherence/directory_moves.h"

#include <cstring>
#include <utility>

#include "fs/names/paths.h"
#include "kvcore/env/completion.h"

namespace kvfs::fs {
namespace {

// Beyond this many at once, entries wait for the check of their whole parent.
constexpr int kMaxEntryChecks = 256;
// How long after a lookup the kernel has certainly detached the directory.
constexpr int64_t kDetachMicros = 100'000;
// A lookup waits no longer than this, since its caller may hold a lock that the new path needs.
constexpr int64_t kMaxFollowMicros = 500'000;
// The kernel may have an outdated entry for a name on the new path, until it is notified or the
// entry expires. The pauses double, and add up to 20 s.
constexpr int64_t kFirstRetryMicros = 10'000;
constexpr int kMaxFollowAttempts = 12;

}  // namespace

void DirectoryMoves::OnEntryChanged(const EntryName& entry) {
  const std::optional<Ino> directory = parts_.kernel->names().DirectoryAt(entry);
  if (!directory) {
    parts_.kernel->ForgetNameSoon(entry.parent, entry.name);
    return;
  }
  if (entry_checks_ >= kMaxEntryChecks) {
    CheckSubdirectoriesSoon({entry.parent});
    return;
  }
  ++entry_checks_;
  parts_.tasks->Post(env::Priority::kForeground,
                     [this, entry, directory] { return CheckDirectoryEntry(entry, *directory); });
}

Task<void> DirectoryMoves::CheckDirectoryEntry(EntryName entry, Ino directory) {
  const InodeRef parent{.ino = entry.parent, .home = entry.parent};
  const auto node = co_await parts_.names->Lookup(parent, entry.name, Freshness::kNow);
  if (!node.ok() || node->ref.ino != directory) {
    co_await FollowMove(directory);  // first, so that the directory is never detached
    parts_.kernel->ForgetNameSoon(entry.parent, entry.name);
  }
  --entry_checks_;
}

void DirectoryMoves::CheckSubdirectoriesSoon(const std::vector<Ino>& parents) {
  const std::lock_guard lock(mutex_);
  unchecked_parents_.insert(parents.begin(), parents.end());
  if (!parents.empty() && !std::exchange(is_checking_parents_, true)) {
    parts_.tasks->Post(env::Priority::kForeground, [this] { return CheckQueuedParents(); });
  }
}

Task<void> DirectoryMoves::CheckQueuedParents() {
  while (true) {
    Ino parent = 0;
    {
      const std::lock_guard lock(mutex_);
      if (unchecked_parents_.empty()) {
        is_checking_parents_ = false;
        co_return;
      }
      parent = unchecked_parents_.extract(unchecked_parents_.begin()).value();
    }
    co_await CheckSubdirectories(parent);
  }
}

// Reads only the entry: a lookup would also read, and so subscribe to, a subdirectory.
Task<Result<Ino>> DirectoryMoves::StoredAt(EntryName entry) {
  const uint64_t hash = keys::NameHash(parts_.client->info().name_hash_key, entry.name);
  std::vector<client::ItemKey> wanted;
  wanted.emplace_back(keys::DirectoryPk(entry.parent), keys::Dentry(hash, entry.name));
  KVFS_CO_ASSIGN_OR_RETURN(const auto items, co_await parts_.client->GetRecent(std::move(wanted)));
  const std::optional<client::Item>& item = items.front();
  const auto stored = DecodeDentry(item.has_value() ? item->value() : Bytes());
  co_return stored.ok() ? stored->ino() : 0;
}

Task<void> DirectoryMoves::CheckSubdirectories(Ino parent) {
  const KernelNames& names = parts_.kernel->names();
  const bool keeps_all_names = parts_.policy.kernel_keeps_until_told;
  const std::map<Bytes, Ino> cached =
      keeps_all_names ? names.NamesIn(parent) : names.SubdirectoriesOf(parent);
  for (auto next = cached.begin(); next != cached.end() && parts_.kernel->is_attached(); ++next) {
    const EntryName entry{parent, next->first};
    const Result<Ino> stored = co_await StoredAt(entry);
    if (!stored.ok() && !keeps_all_names) {
      co_return;  // everything counts as changed when the nodes answer again
    }
    if (!stored.ok() || *stored != next->second) {
      if (const auto ref = parts_.inodes->Find(next->second); ref && ref->ino == ref->home) {
        co_await FollowMove(ref->ino);
      }
      parts_.kernel->ForgetNameSoon(parent, entry.name);
    }
  }
}

Task<void> DirectoryMoves::CheckEntry(EntryName entry) {
  const Result<Ino> stored = co_await StoredAt(entry);
  if (!stored.ok() || *stored != parts_.kernel->names().InodeAt(entry)) {
    OnEntryChanged(entry);
  }
}

void DirectoryMoves::ExpireEntriesSoon(Ino parent) {
  parts_.tasks->Post(env::Priority::kForeground, [this, parent] { return ExpireEntries(parent); });
}

Task<void> DirectoryMoves::ExpireEntries(Ino parent) {
  for (const auto& [name, ino] : parts_.kernel->names().NamesIn(parent)) {
    parts_.kernel->ForgetNameSoon(parent, name);
    parts_.kernel->ForgetAttributes(ino);
  }
  // Before Linux 6.2, expiring an entry detaches its directory.
  const std::map<Bytes, Ino> subdirectories = parts_.kernel->names().SubdirectoriesOf(parent);
  co_await parts_.kernel->AwaitNames();
  for (const auto& [name, directory] : subdirectories) {
    co_await FollowMove(directory);
  }
}

Task<void> DirectoryMoves::NoteLookup(EntryName entry, Ino found) {
  // The kernel repeats a lookup that contradicted its cache, after detaching the directory.
  if (const std::optional<Ino> detached = parts_.kernel->names().TakeDetached(entry)) {
    const env::Completion<bool> followed(parts_.scheduler);
    const auto timer = parts_.scheduler->PostAfter(kMaxFollowMicros, env::Priority::kForeground,
                                                   [followed] { followed.Set(false); });
    parts_.tasks->Post(env::Priority::kForeground, [this, detached, followed] {
      return FollowMove(*detached, [followed] { followed.Set(true); });
    });
    (void)co_await followed.Get();
    parts_.scheduler->Cancel(timer);
  }
  std::optional<Ino> cached = parts_.kernel->names().DirectoryAt(entry);
  if (!cached) {
    // The kernel may have sent this lookup before it moved the entry. The reply then detaches the
    // directory at its new place.
    cached = parts_.kernel->names().TakeMovedAway(entry);
  }
  if (cached && *cached != found && parts_.kernel->is_attached()) {
    parts_.kernel->names().SetDetached(entry, *cached);
    parts_.tasks->PostAfter(kDetachMicros, env::Priority::kForeground, [this, entry, cached] {
      (void)parts_.kernel->names().TakeDetached(entry);
      return FollowMove(*cached);
    });
  }
  if (found == 0) {
    parts_.kernel->names().Remove(entry);
  }
}

Task<void> DirectoryMoves::FollowMove(Ino directory, std::function<void()> done, int attempt) {
  const Status followed = co_await TryToFollowMove(directory);
  if (followed.ok()) {
    has_warned_ = false;
  } else if (attempt + 1 < kMaxFollowAttempts) {
    parts_.tasks->PostAfter(
        kFirstRetryMicros << attempt, env::Priority::kForeground,
        [this, directory, attempt] { return FollowMove(directory, {}, attempt + 1); });
  } else if (parts_.warn && !has_warned_.exchange(true)) {
    parts_.warn("cannot follow another mount's move of directory inode " +
                std::to_string(directory) + ": " + followed.message() +
                ". If getcwd fails there, change to its new path");
  }
  if (done) {
    done();
  }
}

Task<Status> DirectoryMoves::TryToFollowMove(Ino directory) {
  if (!parts_.inodes->Find(directory)) {
    co_return Status::Ok();
  }
  // These reads also bring the client's cache of each directory on the path up to date.
  const auto path = co_await PathOfDirectory(parts_.client, directory);
  if (!path.ok()) {
    co_return Status::Unavailable(std::strerror(path.error().value()));
  }
  if (!path->starts_with('/')) {  // a removed directory has no path
    co_return Status::Ok();
  }
  (void)(co_await LoadInode(parts_.client, parts_.names->Root())).ok();
  const bool is_resolved = co_await parts_.kernel->ResolvePath(*path, directory);
  co_return is_resolved ? Status::Ok() : Status::NotFound("its path leads the kernel elsewhere");
}

}  // namespace kvfs::fs
