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

LateReplies::Parts VfsImpl::LateReplyParts() {
  return {.is_on = client_->local_replica() != nullptr,
          .clock = env_.clock,
          .tasks = &background_,
          .forget_inode = [this](Ino ino) { InvalidateInode(ino); },
          .check_name = [this](EntryName entry) { return moves_.CheckEntry(std::move(entry)); }};
}

void VfsImpl::OnChanges(const std::vector<client::Change>& changes) {
  const ForeignChanges meaning = Understand(changes);
  for (const auto& [directory, heir] : meaning.heirs) {
    inodes_.SetHeir(directory, heir);
    if (client_->local_replica() != nullptr && inodes_.Find(directory)) {
      kernel_.ForgetListingSoon(directory);
      moves_.ExpireEntriesSoon(directory);
    }
  }
  if (std::ranges::count(changes, keys::LinesToJoin(0).pk, &client::Change::pk) > 0 ||
      std::ranges::count(changes, units::FormerPk(), &client::Change::pk) > 0) {
    worker_.RunNow();
  }
  if (client_->local_replica() != nullptr) {
    on_demand_->OnChanges(changes);
  }
  if (options_.on_changes) {
    options_.on_changes(meaning);
  }
  InvalidateNames(meaning, events_.Note(changes));
  InvalidateInodes(meaning);
  if (meaning.history_setting) {
    background_.Post(env::Priority::kForeground, [this] { return history_.Reload(); });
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
  if (!meaning.homes.empty() || meaning.everything) {
    InvalidateUnnamed(meaning);
  }
}

void VfsImpl::InvalidateNames(const ForeignChanges& changes, const std::set<EntryName>& echoed) {
  // Only there are absent names recorded, and replies that race with the change repeated.
  const bool knows_all_names = client_->local_replica() != nullptr;
  std::map<Ino, bool> must_repeat;  // by directory
  for (const auto& [directory, name] : changes.names) {
    const auto [repeats, is_new] = must_repeat.try_emplace(directory);
    if (is_new) {
      repeats->second = late_replies_.NoteChange(directory);
    }
    const EntryName entry{directory, Bytes(git_.ShownName(name))};
    if (echoed.contains(entry) || (knows_all_names && !kernel_.names().Contains(entry))) {
      continue;
    }
    moves_.OnEntryChanged(entry);
    if (repeats->second) {
      late_replies_.Repeat(entry);
    }
  }
  for (const auto& [directory, repeats] : must_repeat) {
    if (knows_all_names) {
      kernel_.ForgetListingSoon(directory);
    }
    if (repeats) {
      late_replies_.Repeat(directory);
    }
  }
}

void VfsImpl::InvalidateInodes(const ForeignChanges& changes) {
  for (const std::set<Ino>* const inodes : {&changes.attributes, &changes.contents}) {
    for (const Ino ino : *inodes) {
      if (late_replies_.NoteChange(ino)) {
        late_replies_.Repeat(ino);
      }
    }
  }
  for (const Ino ino : changes.attributes) {
    kernel_.ForgetAttributes(ino);
  }
  for (const Ino ino : changes.contents) {
    if (const auto ref = inodes_.Find(ino)) {
      kernel_.FollowSoon(*ref);
    }
  }
  for (const InodeRef& ref : changes.records) {
    if (ref.ino == ref.home && client_->local_replica() != nullptr) {
      kernel_.ForgetListingSoon(ref.ino);  // it may have been removed, or have another ".."
    }
  }
}

void VfsImpl::InvalidateInode(Ino ino) {
  kernel_.ForgetAttributes(ino);
  if (const auto ref = inodes_.Find(ino); ref && ref->ino == ref->home) {
    kernel_.ForgetListingSoon(ino);
  }
}

void VfsImpl::InvalidateUnnamed(const ForeignChanges& changes) {
  std::vector<Ino> parents(changes.homes.begin(), changes.homes.end());
  for (const Ino home : changes.homes) {
    kernel_.ForgetAttributes(home);
  }
  if (changes.everything && client_->local_replica() != nullptr) {
    for (const InodeRef& ref : inodes_.All()) {
      if (late_replies_.NoteChange(ref.ino)) {
        late_replies_.Repeat(ref.ino);
      }
      InvalidateInode(ref.ino);
      if (ref.ino == ref.home) {
        parents.push_back(ref.ino);
      }
    }
  } else if (changes.everything) {
    parents = kernel_.names().Parents();  // for files that are not open, the time-outs must do
  }
  moves_.CheckSubdirectoriesSoon(parents);
  for (const InodeRef& ref : files_->Remembered()) {
    if (changes.everything || changes.homes.contains(ref.home)) {
      kernel_.FollowSoon(ref);
    }
  }
}

std::shared_ptr<void> VfsImpl::GuardUnion(Ino parent, InodeRef dir, const Bytes& name) {
  if (parent == dir.ino || parent == kRootIno) {
    return nullptr;
  }
  return {nullptr, [this, dir, name](void* /*none*/) { kernel_.ForgetNameSoon(dir.ino, name); }};
}

}  // namespace kvfs::fs
