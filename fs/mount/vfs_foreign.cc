// VfsImpl: what other mounts have changed.

#include <algorithm>
#include <ranges>
#include <utility>

#include "fs/model/keys.h"
#include "fs/mount/coherence/foreign_changes.h"
#include "fs/mount/vfs_impl.h"

namespace kvfs::fs {

FileEvents::Parts VfsImpl::EventParts() {
  return {.client = client_,
          .env = env_,
          .tasks = &background_,
          .inodes = &inodes_,
          .kernel_names = &kernel_.names(),
          .open_files = &open_set_,
          .get_attr = [this](Ino ino) { return GetAttr(ino); },
          .revalidate = [this](InodeRef ref) { return kernel_.Revalidate(ref); },
          .on_entry_changed = [this](const EntryName& entry) { moves_.OnEntryChanged(entry); }};
}

LateReplies::Parts VfsImpl::LateReplyParts() {
  return {.is_on = policy_.kernel_keeps_until_told,
          .clock = env_.clock,
          .tasks = &background_,
          .forget_inode = [this](Ino ino) { invalidator_.InvalidateInode(ino); },
          .check_name = [this](EntryName entry) { return moves_.CheckEntry(std::move(entry)); }};
}

void VfsImpl::FollowUnits(const std::vector<client::Change>& changes) {
  const std::map<Ino, EntryName> places = PlacesOfUnits(changes);
  std::set<Ino> swapped;
  for (const auto& [unit, place] : places) {
    const Ino cached = kernel_.names().InodeAt(place);
    if (cached != unit && places.contains(cached) && !swapped.contains(unit) &&
        !swapped.contains(cached) && !units_.MayBeInUse(cached) && !units_.MayBeInUse(unit)) {
      kernel_.SwapDirectories(cached, unit);
      swapped.insert({cached, unit});
    }
  }
}

void VfsImpl::OnChanges(const std::vector<client::Change>& changes) {
  FollowUnits(changes);  // first, or the kernel would move the former directory away
  const ForeignChanges meaning = Understand(changes);
  for (const auto& [directory, heir] : meaning.heirs) {
    inodes_.SetHeir(directory, heir);
  }
  if (options_.on_changes) {  // before any invalidation makes the kernel ask again
    options_.on_changes(meaning);
  }
  for (const Ino directory : meaning.heirs | std::views::keys) {
    if (policy_.kernel_keeps_until_told && inodes_.Find(directory)) {
      kernel_.ForgetListingSoon(directory);
      moves_.ExpireEntriesSoon(directory);
    }
  }
  if (std::ranges::count(changes, keys::LinesToJoin(0).pk, &client::Change::pk) > 0 ||
      std::ranges::count(changes, units::FormerPk(), &client::Change::pk) > 0) {
    worker_.RunNow();
  }
  if (policy_.guards_file_groups) {
    const bool has_removed_groups = groups_.Note(changes);
    const bool has_git_work = objects_.Note(changes);
    if (pushes_.Note(changes) || has_removed_groups || has_git_work) {
      worker_.RunNow();
    }
    on_demand_->OnChanges(changes);
  }
  invalidator_.InvalidateNames(meaning, events_.Note(changes));
  invalidator_.InvalidateInodes(meaning);
  if (meaning.history_setting) {
    background_.Post(env::Priority::kForeground, [this] { return history_.Reload(); });
  }
  if (locks_ != nullptr) {
    for (const Ino ino : meaning.offline_locks) {
      locks_->BreakLease(ino);
    }
    for (const InodeRef ref : meaning.locks | std::views::values) {
      locks_->Changed(ref, meaning.offline_locks.contains(ref.ino));
    }
    if (!meaning.homes.empty() || meaning.everything) {
      locks_->ChangedAny();
    }
  }
  if (!meaning.homes.empty() || meaning.everything) {
    invalidator_.InvalidateUnnamed(meaning);
  }
}

std::shared_ptr<void> VfsImpl::GuardUnion(Ino parent, InodeRef dir, const Bytes& name) {
  if (parent == dir.ino || parent == kRootIno) {
    return nullptr;
  }
  const auto show = [this, dir, name](void* /*none*/) {
    kernel_.ForgetAttributes(dir.ino);  // the new mtime ends its listing at once
    kernel_.ForgetNameSoon(dir.ino, name);
  };
  return {nullptr, show};
}

}  // namespace kvfs::fs
