#include "fs/local/local_paths.h"

#include <algorithm>

#include "fs/local/local_numbers.h"
#include "fs/model/posix.h"
#include "fs/model/unions.h"
#include "fs/names/paths.h"
#include "fs/programs/program_files.h"

namespace kvfs::fs {
namespace {

// A directory has a conflict name while a merge moves its entries into its rival.
std::string PathAfterUniting(const std::string& path) {
  std::string plain;
  for (size_t begin = 0; begin < path.size();) {
    const size_t end = std::min(path.find('/', begin + 1), path.size());
    plain += WithoutConflictMarks(path.substr(begin, end - begin));
    begin = end;
  }
  return plain;
}

}  // namespace

void LocalPaths::FollowSoon() {
  constexpr int64_t kMinPauseMicros = 50'000;
  if (shadows_->vfs() != nullptr) {
    job_.RunIn(kMinPauseMicros + pause_micros_);
  }
}

void LocalPaths::FollowPeriodSoon() { job_.RunIn(0); }

Task<env::PassResult> LocalPaths::FollowInBackground() {
  constexpr int64_t kPausePerPass = 50;
  const int64_t began = env_.clock->MonotonicMicros();
  Errno followed = co_await Follow();
  if (followed.ok()) {
    followed = co_await history_.FollowPeriod();
  }
  (void)co_await lists()->LoadNoted();  // the next new name there meets the same error
  pause_micros_ =
      std::min<int64_t>(kPausePerPass * (env_.clock->MonotonicMicros() - began), 10'000'000);
  co_return env::CheckedUnless(ToJobStatus(followed));
}

Task<void> LocalPaths::Stop() {
  co_await job_.Stop();
  co_await shared_matches_.Stop();
}

bool LocalPaths::Awaits(const Bytes& name) const {
  const std::lock_guard lock(mutex_);
  return std::ranges::any_of(stranded_, [&](const auto& one) { return one.second == name; });
}

Task<Errno> LocalPaths::MoveEntries(Ino shadow, Ino to_directory) {
  Vfs* const local = shadows_->vfs();
  KVFS_CO_ASSIGN_OR_RETURN(const Ino to, co_await border_->PrepareParent(to_directory));
  KVFS_CO_ASSIGN_OR_RETURN(const auto entries, co_await ListEntries(local, shadow));
  Errno done;
  for (auto entry = entries.begin(); entry != entries.end() && done.ok(); ++entry) {
    done = co_await local->Rename(shadow, entry->name, to, entry->name, RenameMode::kNoReplace);
    done = done == Errno(EEXIST) ? Errno() : done;
  }
  const Errno refreshed = co_await shadows_->Refresh(to_directory);
  for (const DirEntry& entry : entries) {
    kernel_->With([&](KernelCache* kernel) { kernel->ForgetName(to_directory, entry.name); });
  }
  co_return done.ok() ? refreshed : done;
}

Task<FsResult<bool>> LocalPaths::FollowOne(Ino directory, const ShadowStore::Shadow* shadow) {
  client::Client* const client = border_->parts().client;
  KVFS_CO_ASSIGN_OR_RETURN(const std::string path, co_await PathOfDirectory(client, directory));
  KVFS_CO_ASSIGN_OR_RETURN(const Ino shown, co_await UnionOf(client, directory));
  if (!path.starts_with('?') && shown == directory) {
    const Errno set = co_await shadows_->SetPath(directory, path);
    KVFS_CO_RETURN_IF_ERROR(set);
    co_return false;
  }
  const std::string plain = path.starts_with('?') ? PathAfterUniting(shadow->path) : path;
  const Errno renamed = co_await shadows_->SetPath(directory, plain);
  KVFS_CO_RETURN_IF_ERROR(renamed);
  const auto successor = co_await FindPath(border_->parts().names, plain);
  if (successor.ok() && successor->ino == successor->home && successor->ino != directory) {
    const Errno moved = co_await MoveEntries(shadow->attr.ino, successor->ino);
    KVFS_CO_RETURN_IF_ERROR(moved);
  }
  const Errno removed = co_await shadows_->Remove(directory);
  KVFS_CO_RETURN_IF_ERROR(removed == Errno(ENOTEMPTY) ? Errno() : removed);
  co_return !removed.ok();
}

Task<Errno> LocalPaths::Follow() {
  const auto guard = co_await shadows_->Lock();
  const uint64_t unions = unions_;
  const Errno followed = co_await FollowAll();
  followed_unions_ = unions;  // also after a failure, which the background job reports
  co_return followed;
}

Task<Errno> LocalPaths::FollowAll() {
  const std::map<Ino, ShadowStore::Shadow> shadows = shadows_->shadows();
  std::map<Ino, Bytes> stranded;
  std::string newly_stranded;
  for (const auto& [directory, shadow] : shadows) {
    KVFS_CO_ASSIGN_OR_RETURN(const bool is_stranded, co_await FollowOne(directory, &shadow));
    if (is_stranded) {
      stranded[directory] = shadow.path.substr(shadow.path.rfind('/') + 1);
      newly_stranded = stranded_.contains(directory) ? newly_stranded : shadow.path;
    }
  }
  if (!newly_stranded.empty()) {
    warn_(newly_stranded +
          " was removed, but its machine-local files are kept; see `kvfs local list`");
  }
  const std::lock_guard lock(mutex_);
  stranded_ = std::move(stranded);
  co_return Errno();
}

Task<FsResult<std::vector<LocalPaths::Entry>>> LocalPaths::List(std::string path) {
  const Errno followed = co_await Follow();
  KVFS_CO_RETURN_IF_ERROR(followed);
  path += path.ends_with('/') ? "" : "/";
  const auto guard = co_await shadows_->Lock();
  const std::map<Ino, ShadowStore::Shadow> shadows = shadows_->shadows();
  std::vector<Entry> found;
  for (const auto& [directory, shadow] : shadows) {
    KVFS_CO_ASSIGN_OR_RETURN(const auto children,
                             co_await ListEntries(shadows_->vfs(), shadow.attr.ino));
    for (const DirEntry& child : children) {
      Entry entry{directory, child.name, shadow.path + "/" + child.name,
                  child.ref.ino == child.ref.home, stranded_.contains(directory)};
      if ((entry.path + "/").starts_with(path)) {
        KVFS_CO_ASSIGN_OR_RETURN(const Border::Found shared,
                                 co_await border_->FindShared(directory, child.name));
        entry.hides_shared = shared.side != Side::kNone;
        found.push_back(std::move(entry));
      }
    }
  }
  std::ranges::sort(found, {}, &Entry::path);
  co_return found;
}

Task<Errno> LocalPaths::Visit(Entry* entry, bool removes) {
  Vfs* const local = shadows_->vfs();
  const TreeVisitor visit = [&](const TreeEntry* one) -> Task<Errno> {
    if (!S_ISDIR(one->node->mode)) {
      ++entry->files;
      entry->bytes += one->node->size;
    }
    if (job_.is_stopping() || !removes) {
      co_return job_.is_stopping() ? EINTR : 0;
    }
    co_return co_await RemoveEntry(local, one);
  };
  co_return co_await WalkTree(local, shadows_->Find(entry->directory), entry->name, &visit);
}

Task<Errno> LocalPaths::Remove(Entry* entry) {
  const Errno removed = co_await Visit(entry, /*removes=*/true);
  auto guard = co_await shadows_->Lock();
  const Errno refreshed = co_await shadows_->Refresh(entry->directory);
  guard.Release();
  co_await border_->parts().shared->ForgetName(entry->directory, entry->name);
  KVFS_CO_RETURN_IF_ERROR(removed);
  KVFS_CO_RETURN_IF_ERROR(refreshed);
  const auto purged = co_await history_.Purge(entry->path);
  co_return purged.ok() || purged.error() == Errno(ENOENT) ? Errno() : purged.error();
}

Task<FsResult<uint64_t>> LocalPaths::CountFiles(const std::vector<Entry>* entries, uint64_t limit) {
  uint64_t files = 0;
  const TreeVisitor count = [&](const TreeEntry* one) -> Task<Errno> {
    files += S_ISDIR(one->node->mode) ? 0 : 1;
    co_return files > limit ? E2BIG : 0;
  };
  for (auto entry = entries->begin(); entry != entries->end() && files <= limit; ++entry) {
    const Errno walked =
        co_await WalkTree(shadows_->vfs(), shadows_->Find(entry->directory), entry->name, &count);
    // A program may have removed a directory meanwhile.
    const bool is_harmless =
        walked == Errno(E2BIG) || walked == Errno(ENOENT) || walked == Errno(ESTALE);
    if (!walked.ok() && !is_harmless) {
      co_return walked;
    }
  }
  co_return files;
}

Task<FsResult<std::optional<LocalPaths::Explanation>>> LocalPaths::Explain(std::string path) {
  std::optional<Explanation> explanation;
  Vfs* const local = shadows_->vfs();
  HeldNode node;
  Ino parent = kRootIno;
  for (size_t end = 0; local != nullptr && end + 1 < path.size();) {
    const size_t begin = end + 1;
    end = std::min(path.find('/', begin), path.size());
    const Bytes name = path.substr(begin, end - begin);
    KVFS_CO_ASSIGN_OR_RETURN(const Border::Found found, co_await border_->Find(parent, name));
    if (found.side != Side::kLocal) {
      KVFS_CO_RETURN_IF_ERROR(Errno(found.side == Side::kNone ? ENOENT : 0));
      parent = found.ino;
      continue;
    }
    KVFS_CO_ASSIGN_OR_RETURN(
        node, co_await HoldNode(local, local->Lookup(border_->LocalParent(parent), name)));
    if (!explanation.has_value()) {
      KVFS_CO_ASSIGN_OR_RETURN(const IgnoreRules rules, co_await lists()->Get(parent));
      const auto line = rules.ReasonFor(path.substr(0, end), found.is_directory);
      explanation.emplace().reason =
          path.substr(0, end) +
          (line.has_value() ? " matches " + *line
                            : " matched a list when it was made, was taken, or belongs to a "
                              "database or repository that stays here");
    }
    explanation->attr = *node;
    explanation->attr.ino = parent = ShownLocalIno(node->ino);
  }
  co_return explanation;
}

}  // namespace kvfs::fs
