// VfsImpl: what other mounts have changed.

#include <algorithm>
#include <utility>

#include "fs/meta/model/keys.h"
#include "fs/vfs/core/foreign_changes.h"
#include "fs/vfs/core/vfs_impl.h"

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

void VfsImpl::OnChanges(const std::vector<client::Change>& changes) {
  const ForeignChanges meaning = Understand(changes);
  for (const auto& [directory, heir] : meaning.heirs) {
    inodes_.SetHeir(directory, heir);
  }
  if (std::ranges::count(changes, keys::LinesToJoin(0).pk, &client::Change::pk) > 0 ||
      std::ranges::count(changes, units::FormerPk(), &client::Change::pk) > 0) {
    worker_.Poke();
  }
  if (client_->local_replica() != nullptr) {
    on_demand_->OnChanges(changes);
  }
  if (options_.on_changes) {
    options_.on_changes(meaning);
  }
  const std::set<EntryName> echoed = events_.Note(changes);
  for (const auto& [directory, name] : meaning.names) {
    if (const EntryName entry{directory, name}; !echoed.contains(entry)) {
      moves_.OnEntryChanged(entry);
    }
  }
  if (meaning.history_setting) {
    background_.Post(env::Priority::kForeground, [this] { return history_.Reload(); });
  }
  for (const Ino ino : meaning.attributes) {
    kernel_.ForgetAttributes(ino);
  }
  if (locks_ != nullptr) {
    for (const Ino ino : meaning.offline_locks) {
      locks_->BreakLease(ino);
    }
    for (const Ino ino : meaning.locks) {
      locks_->Changed(ino);
    }
    if (!meaning.homes.empty() || meaning.everything) {
      locks_->ChangedAny();
    }
  }
  for (const Ino ino : meaning.contents) {
    if (const auto ref = inodes_.Find(ino)) {
      kernel_.FollowSoon(*ref);
    }
  }
  for (const Ino home : meaning.homes) {
    kernel_.ForgetAttributes(home);  // of what is not open the kernel's time-outs must do
  }
  if (!meaning.homes.empty() || meaning.everything) {
    moves_.CheckSubdirectoriesSoon(meaning.everything
                                       ? kernel_.names().Parents()
                                       : std::vector(meaning.homes.begin(), meaning.homes.end()));
    for (const InodeRef& ref : files_->Remembered()) {
      if (meaning.everything || meaning.homes.contains(ref.home)) {
        kernel_.FollowSoon(ref);
      }
    }
  }
}

}  // namespace kvfs::fs
