#include "fs/vfs/local/local_paths.h"

#include <algorithm>

#include "fs/meta/model/posix.h"
#include "fs/meta/model/unions.h"
#include "fs/meta/namespace/paths.h"
#include "fs/vfs/local/local_numbers.h"
#include "fs/vfs/util/program_files.h"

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

Task<env::PassResult> LocalPaths::FollowInBackground() {
  constexpr int64_t kPausePerPass = 50;
  const int64_t began = env_.clock->MonotonicMicros();
  const Errno followed = co_await Follow();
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
  co_return removed.ok() ? refreshed : removed;
}

Task<FsResult<BorderMover::Crossing>> LocalPaths::Move(std::string path, Side target,
                                                       bool is_dry_run) {
  EntryName entry;
  Border::Found found{Side::kShared, true, kRootIno};
  Vfs* const shared = border_->parts().shared;
  HeldNode parent;  // the Vfs serves only inodes that have been looked up
  for (size_t end = 0; end + 1 < path.size();) {
    KVFS_CO_RETURN_IF_ERROR(Errno(found.is_directory ? 0 : ENOTDIR));
    if (found.side == Side::kLocal) {
      KVFS_CO_ASSIGN_OR_RETURN(const auto explanation, co_await Explain(path));
      KVFS_CO_RETURN_IF_ERROR(
          Errno(explanation.has_value() && target == Side::kLocal ? 0 : EINVAL));
      co_return BorderMover::Crossing();
    }
    if (end > 0) {
      KVFS_CO_ASSIGN_OR_RETURN(parent,
                               co_await HoldNode(shared, shared->Lookup(entry.parent, entry.name)));
    }
    const size_t begin = end + 1;
    end = std::min(path.find('/', begin), path.size());
    entry = {found.ino, path.substr(begin, end - begin)};
    KVFS_CO_ASSIGN_OR_RETURN(found, co_await border_->Find(entry.parent, entry.name));
    KVFS_CO_RETURN_IF_ERROR(Errno(found.side == Side::kNone ? ENOENT : 0));
  }
  if (entry.name.empty() || (entry.parent == kRootIno && entry.name == kIgnoreFileName)) {
    KVFS_CO_RETURN_IF_ERROR(Errno(target == Side::kLocal ? EPERM : 0));
    co_return BorderMover::Crossing();
  }
  KVFS_CO_ASSIGN_OR_RETURN(const bool must_be_shared, co_await border_->MustBeShared(entry));
  KVFS_CO_RETURN_IF_ERROR(Errno(must_be_shared && target == Side::kLocal ? EPERM : 0));
  const auto crossing = co_await mover_->Cross(entry, target, is_dry_run);
  FollowSoon();  // shadows below it still have the path of the temporary copy
  co_return crossing;
}

Task<Errno> LocalPaths::ShareGitDirectory(EntryName made) {
  KVFS_CO_ASSIGN_OR_RETURN(const std::string path,
                           co_await PathOfDirectory(border_->parts().client, made.parent));
  const auto is_below = [&](const auto& one) {
    return (one.second.path + "/").starts_with(path + "/");
  };
  if (std::ranges::none_of(shadows_->shadows(), is_below)) {
    co_return Errno();
  }
  KVFS_CO_ASSIGN_OR_RETURN(const bool is_git, co_await border_->MustBeShared(made));
  if (!is_git) {
    co_return Errno();
  }
  KVFS_CO_ASSIGN_OR_RETURN(const std::vector<Entry> entries, co_await List(path));
  Errno failure;
  for (const Entry& entry : entries) {
    if (!entry.is_stranded && entry.path != path) {
      const auto moved = co_await Move(entry.path, Side::kShared, /*is_dry_run=*/false);
      failure = moved.ok() ? failure : moved.error();
    }
  }
  co_return failure;
}

Task<void> LocalPaths::ShareIfGitDirectory(EntryName made) {
  if (shadows_->vfs() != nullptr && !IsLocalIno(made.parent) && Border::IsGitMarker(made.name)) {
    const Errno shared = co_await ShareGitDirectory(std::move(made));
    if (!shared.ok()) {
      warn_("cannot share the machine-local files in a git directory: " +
            ToJobStatus(shared).message() + "; see `kvfs local list`");
    }
  }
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
      const auto list = co_await GetList();
      const IgnorePattern* const pattern = list->Match(path.substr(0, end), found.is_directory);
      explanation.emplace().reason =
          path.substr(0, end) + (pattern == nullptr
                                     ? " matched .kvfsignore when it was made, or was taken"
                                     : " matches line " + std::to_string(pattern->line) +
                                           " of .kvfsignore (" + pattern->text + ")");
    }
    explanation->attr = *node;
    explanation->attr.ino = parent = ShownLocalIno(node->ino);
  }
  co_return explanation;
}

}  // namespace kvfs::fs
