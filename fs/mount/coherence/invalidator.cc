#include "fs/mount/coherence/invalidator.h"

#include <map>
#include <vector>

namespace kvfs::fs {

void Invalidator::InvalidateNames(const ForeignChanges& changes,
                                  const std::set<EntryName>& echoed) {
  std::map<Ino, bool> must_repeat;  // by directory
  for (const auto& [directory, name] : changes.names) {
    const auto [repeats, is_new] = must_repeat.try_emplace(directory);
    if (is_new) {
      repeats->second = parts_.late_replies->NoteChange(directory);
    }
    const EntryName entry{directory, Bytes(parts_.git->ShownName(name))};
    if (echoed.contains(entry) ||
        (parts_.keeps_until_told && !parts_.kernel->names().Contains(entry))) {
      continue;
    }
    parts_.moves->OnEntryChanged(entry);
    if (repeats->second) {
      parts_.late_replies->Repeat(entry);
    }
  }
  for (const auto& [directory, repeats] : must_repeat) {
    if (parts_.keeps_until_told) {
      parts_.kernel->ForgetListingSoon(directory);
    }
    if (repeats) {
      parts_.late_replies->Repeat(directory);
    }
  }
}

void Invalidator::InvalidateInodes(const ForeignChanges& changes) {
  for (const std::set<Ino>* const inodes : {&changes.attributes, &changes.contents}) {
    for (const Ino ino : *inodes) {
      if (parts_.late_replies->NoteChange(ino)) {
        parts_.late_replies->Repeat(ino);
      }
    }
  }
  for (const Ino ino : changes.attributes) {
    parts_.kernel->ForgetAttributes(ino);
  }
  for (const Ino ino : changes.contents) {
    if (const auto ref = parts_.inodes->Find(ino)) {
      parts_.kernel->FollowSoon(*ref);
    }
  }
  for (const InodeRef& ref : changes.records) {
    if (ref.ino == ref.home && parts_.keeps_until_told) {
      parts_.kernel->ForgetListingSoon(ref.ino);  // it may have been removed, or have another ".."
    }
  }
}

void Invalidator::InvalidateInode(Ino ino) {
  parts_.kernel->ForgetAttributes(ino);
  if (const auto ref = parts_.inodes->Find(ino); ref && ref->ino == ref->home) {
    parts_.kernel->ForgetListingSoon(ino);
  }
}

void Invalidator::InvalidateUnnamed(const ForeignChanges& changes) {
  std::vector<Ino> parents(changes.homes.begin(), changes.homes.end());
  for (const Ino home : changes.homes) {
    parts_.kernel->ForgetAttributes(home);
  }
  if (changes.everything && parts_.keeps_until_told) {
    for (const InodeRef& ref : parts_.inodes->All()) {
      if (parts_.late_replies->NoteChange(ref.ino)) {
        parts_.late_replies->Repeat(ref.ino);
      }
      InvalidateInode(ref.ino);
      if (ref.ino == ref.home) {
        parents.push_back(ref.ino);
      }
    }
  } else if (changes.everything) {
    parents =
        parts_.kernel->names().Parents();  // for files that are not open, the time-outs must do
  }
  parts_.moves->CheckSubdirectoriesSoon(parents);
  for (const InodeRef& ref : parts_.files->Remembered()) {
    if (changes.everything || changes.homes.contains(ref.home)) {
      parts_.kernel->FollowSoon(ref);
    }
  }
}

}  // namespace kvfs::fs
