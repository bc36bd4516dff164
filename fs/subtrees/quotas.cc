#include "fs/subtrees/quotas.h"

#include <algorithm>
#include <set>
#include <vector>

#include "fs/model/change_set.h"
#include "fs/model/item_pages.h"
#include "fs/model/keys.h"
#include "fs/model/quota_item.h"

namespace kvfs::fs {
namespace {

constexpr int64_t kFreshMicros = 5'000'000;  // so long others are believed to have added nothing
constexpr int64_t kRefusedMicros = 500'000;  // nobody is refused by older knowledge

uint64_t Adjusted(uint64_t used, int64_t more) {
  return more < 0 && used < static_cast<uint64_t>(-more) ? 0 : used + static_cast<uint64_t>(more);
}

}  // namespace

bool Quotas::Fits(const Known& known, uint64_t bytes, uint64_t files) {
  if (!known.item) {
    return true;
  }
  const pb::Quota& item = *known.item;
  return (item.limit_bytes() == 0 || bytes == 0 ||
          Adjusted(item.used_bytes(), known.bytes) + bytes <= item.limit_bytes()) &&
         (item.limit_files() == 0 || files == 0 ||
          Adjusted(item.used_files(), known.files) + files <= item.limit_files());
}

Task<Errno> Quotas::Admit(Ino project, uint64_t bytes, uint64_t files) {
  if (project == 0) {
    co_return Errno();
  }
  for (const bool is_last : {false, true}) {
    {
      std::lock_guard lock(mutex_);
      const auto found = known_.find(project);
      const int64_t age = found == known_.end()
                              ? kFreshMicros
                              : clock_->MonotonicMicros() - found->second.read_at_micros;
      const bool fits = found != known_.end() && Fits(found->second, bytes, files);
      if (fits && age < kFreshMicros) {
        co_return Errno();
      }
      if (!fits && (is_last || age < kRefusedMicros)) {
        co_return EDQUOT;
      }
    }
    const Errno refreshed = co_await Refresh(project, 0, 0);
    if (!refreshed.ok()) {
      co_return refreshed;
    }
  }
  co_return Errno();
}

void Quotas::Note(Ino project, int64_t bytes, int64_t files) {
  if (project == 0 || (bytes == 0 && files == 0)) {
    return;
  }
  std::lock_guard lock(mutex_);
  if (client_->derives_tree()) {  // the commit has counted it, so the item is to be read again
    known_.erase(project);
    return;
  }
  Known& known = known_[project];
  if (known.read_at_micros == 0) {
    known.read_at_micros = -kFreshMicros;  // never
  }
  known.bytes += bytes;
  known.files += files;
}

Task<Errno> Quotas::Refresh(Ino project, int64_t bytes, int64_t files) {
  const Errno done = co_await RetryOnConflict([&]() -> Task<Errno> {
    client::ItemKey key(keys::DirectoryPk(project), keys::Quota());
    auto item = co_await client_->Get(std::move(key));
    if (!item.ok()) {
      co_return ToErrno(item.error());
    }
    std::optional<pb::Quota> quota;
    if (item->has_value()) {
      auto decoded = MergedQuota(**item);
      if (!decoded.ok()) {
        co_return ToErrno(decoded.error());
      }
      quota = std::move(*decoded);
      if (bytes != 0 || files != 0) {
        quota->set_used_bytes(Adjusted(quota->used_bytes(), bytes));
        quota->set_used_files(Adjusted(quota->used_files(), files));
        ChangeSet changes;
        changes.AllowReserve();
        changes.AssertVersion(project, keys::Quota(), (*item)->version);
        changes.Put(project, keys::Quota(), quota->SerializeAsString());
        if ((*item)->siblings.size() > 1) {
          PutRecountJob(project, client::MillisOf(client_->Now()), &changes);
        }
        const Errno committed = co_await changes.Commit(client_);
        if (!committed.ok()) {
          co_return committed;
        }
      }
    }
    std::lock_guard lock(mutex_);
    Known& known = known_[project];
    known.item = std::move(quota);
    known.read_at_micros = clock_->MonotonicMicros();
    known.bytes -= bytes;
    known.files -= files;
    co_return Errno();
  });
  co_return done;
}

Task<Errno> Quotas::Flush() {
  std::vector<std::pair<Ino, Known>> counted;
  {
    std::lock_guard lock(mutex_);
    for (const auto& [project, known] : known_) {
      if (known.bytes != 0 || known.files != 0) {
        counted.emplace_back(project, known);
      }
    }
  }
  Errno first;
  for (const auto& [project, known] : counted) {
    // What cannot be added now is added the next time.
    const Errno added = co_await Refresh(project, known.bytes, known.files);
    first = first.ok() ? added : first;
  }
  co_return first;
}

void Quotas::Forget(Ino project) {
  std::lock_guard lock(mutex_);
  known_.erase(project);
}

Task<FsResult<std::optional<QuotaState>>> Quotas::Get(Ino directory) {
  const Errno refreshed = co_await Refresh(directory, 0, 0);
  if (!refreshed.ok()) {
    co_return refreshed;
  }
  std::lock_guard lock(mutex_);
  const Known& known = known_[directory];
  std::optional<QuotaState> state;
  if (known.item) {
    state = QuotaState{.limit_bytes = known.item->limit_bytes(),
                       .limit_files = known.item->limit_files(),
                       .used_bytes = Adjusted(known.item->used_bytes(), known.bytes),
                       .used_files = Adjusted(known.item->used_files(), known.files)};
  }
  co_return state;
}

Task<FsResult<QuotaState>> AssignQuota(client::Client* client, Ino directory, bool has_own,
                                       ChangeSet first) {
  constexpr uint32_t kPageEntries = 128;
  auto top = co_await LoadInode(client, {.ino = directory, .home = directory});
  if (!top.ok()) {
    co_return top.error();
  }
  Ino project = directory;
  // What lies above a realm's topmost directory is nothing for its clients.
  const bool is_topmost = directory == kRootIno || top->record.realm() == directory;
  if (!has_own && is_topmost) {
    project = 0;
  } else if (!has_own) {
    const Ino above = top->record.sole_link().parent();
    auto parent = co_await LoadInode(client, {.ino = above, .home = above});
    if (!parent.ok()) {
      co_return parent.error();
    }
    project = parent->record.project();
  }
  QuotaState state;
  state.used_bytes = static_cast<uint64_t>(ChargeOf(AttrOf(top->record)));
  state.used_files = 1;
  if (top->record.project() != project) {
    top->record.set_project(project);
    first.Update(*top);
  }
  const Errno begun = first.empty() ? Errno() : co_await first.Commit(client);
  if (!begun.ok()) {
    co_return begun;
  }
  std::vector<Ino> directories(1, directory);
  std::set<Ino> linked;  // of files with several names: those that were counted
  while (!directories.empty()) {
    ItemPages pages(client, keys::DirectoryPk(directories.back()), keys::DentryPrefix(),
                    keys::DentryEnd(), kPageEntries);
    directories.pop_back();
    while (pages.HasMore()) {
      const auto entries = co_await pages.Next();
      if (!entries.ok()) {
        co_return entries.error();
      }
      std::vector<InodeRef> refs;
      for (const client::Item& item : *entries) {
        auto dentry = DecodeDentry(item.value());
        if (!dentry.ok()) {
          co_return ToErrno(dentry.error());
        }
        refs.push_back({.ino = dentry->ino(), .home = dentry->home()});
      }
      auto inodes = co_await LoadInodes(client, refs);
      if (!inodes.ok()) {
        co_return inodes.error();
      }
      ChangeSet changes;
      changes.AllowFrozen();
      for (auto& inode : *inodes) {
        if (!inode || (inode->record.nlink() > 1 && !linked.insert(inode->ref.ino).second)) {
          continue;
        }
        const bool is_directory = inode->ref.ino == inode->ref.home;
        if (inode->ref.ino == directory) {
          co_return kUnresolved;  // two sides have moved directories into each other
        }
        if (is_directory && (inode->record.project() == inode->ref.ino ||
                             inode->record.realm() == inode->ref.ino)) {
          continue;  // with a quota of its own, or whose clients could not count for this one
        }
        state.used_bytes += static_cast<uint64_t>(ChargeOf(AttrOf(inode->record)));
        ++state.used_files;
        if (is_directory) {
          directories.push_back(inode->ref.ino);
        }
        if (inode->record.project() != project) {
          inode->record.set_project(project);
          changes.Update(*inode);
        }
      }
      if (!changes.empty()) {
        const Errno done = co_await changes.Commit(client);
        if (!done.ok()) {
          co_return done;
        }
      }
    }
  }
  co_return state;
}

Task<FsResult<QuotaState>> SetQuota(client::Client* client, Ino directory,
                                    std::optional<QuotaState> limits) {
  pb::Quota quota;
  quota.set_limits_set_at(client->Now());
  quota.set_is_removed(!limits.has_value());
  ChangeSet first;
  if (limits) {
    quota.set_limit_bytes(limits->limit_bytes);
    quota.set_limit_files(limits->limit_files);
    first.Put(directory, keys::Quota(), quota.SerializeAsString());
  } else {
    first.Erase(directory, keys::Quota());
  }
  const Result<bool> is_whole = co_await client->IsWhole(keys::DirectoryPk(directory));
  // Another side goes on without knowing. A derived tree counts its changes when they arrive.
  if ((!is_whole.ok() || !*is_whole) && !client->derives_tree()) {
    first.PutWork(directory,
                  keys::Work(keys::WorkKind::kRecount, {.ino = directory, .home = directory},
                             client::MillisOf(quota.limits_set_at())),
                  quota.SerializeAsString());
  }
  KVFS_CO_ASSIGN_OR_RETURN(QuotaState state,
                           co_await AssignQuota(client, directory, limits.has_value(), first));
  state.limit_bytes = quota.limit_bytes();
  state.limit_files = quota.limit_files();
  if (limits) {
    quota.set_used_bytes(state.used_bytes);
    quota.set_used_files(state.used_files);
    ChangeSet last;
    last.Put(directory, keys::Quota(), quota.SerializeAsString());
    const Errno done = co_await last.Commit(client);
    if (!done.ok()) {
      co_return done;
    }
  }
  co_return state;
}

}  // namespace kvfs::fs
