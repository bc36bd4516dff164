#include "fs/local/mixed_listing.h"

#include <algorithm>
#include <set>

#include "fs/local/local_numbers.h"

namespace kvfs::fs {

struct MixedListings::LocalNames {
  std::vector<DirEntry> entries;  // by cookie
  std::set<Bytes> names;
  uint64_t version = 0;  // of the ShadowStore, before they were read
};

Task<Errno> MixedListings::ReadLocal(Ino ino, uint64_t handle, uint64_t cookie, bool with_attrs,
                                     DirSink sink) {
  const DirSink renumber = [&](DirEntry entry, const Attr* stored) {
    const Ino shared = entry.name == ".." ? shadows_->DirectoryOf(entry.ref.ino) : 0;
    Attr attr = stored != nullptr ? *stored : Attr();
    attr.ino = entry.ref.ino = shared != 0 ? shared : ShownLocalIno(entry.ref.ino);
    return sink(entry, stored != nullptr ? &attr : nullptr);
  };
  co_return co_await shadows_->vfs()->ReadDirectory(ino, handle, cookie, with_attrs, renumber);
}

Task<FsResult<std::shared_ptr<const MixedListings::LocalNames>>> MixedListings::NamesOf(Ino ino) {
  constexpr size_t kMaxDirectories = 16;
  const auto local = std::make_shared<LocalNames>();
  local->version = shadows_->version();
  const Ino shadow = border_->LocalParent(ino);
  if (shadow == 0) {
    co_return std::shared_ptr<const LocalNames>(local);
  }
  if (const std::lock_guard lock(mutex_);
      recent_.contains(ino) && recent_[ino]->version == local->version) {
    co_return recent_[ino];
  }
  KVFS_CO_ASSIGN_OR_RETURN(local->entries, co_await ListEntries(shadows_->vfs(), shadow));
  for (DirEntry& entry : local->entries) {
    entry.ref.ino = ShownLocalIno(entry.ref.ino);
    local->names.insert(entry.name);
  }
  const std::lock_guard lock(mutex_);
  if (recent_.size() >= kMaxDirectories) {
    recent_.clear();
  }
  co_return recent_[ino] = local;
}

// Both stores order their entries by cookie, so the merged listing can resume at any of them.
Task<Errno> MixedListings::ReadShared(Ino ino, uint64_t handle, uint64_t cookie, bool with_attrs,
                                      DirSink sink) {
  KVFS_CO_ASSIGN_OR_RETURN(const auto local, co_await NamesOf(ino));
  auto next = std::ranges::upper_bound(local->entries, cookie, {}, &DirEntry::cookie);
  bool has_room = true;
  const auto add_local = [&](uint64_t last_cookie) {
    for (; has_room && next != local->entries.end() && next->cookie <= last_cookie; ++next) {
      has_room = sink(*next, nullptr);
    }
  };
  // A sink cannot wait, so the listing pauses at each companion of a local name.
  std::optional<Bytes> doubtful;
  std::map<Bytes, bool> hidden_companions;
  const DirSink merge = [&](const DirEntry& entry, const Attr* stored) {
    add_local(entry.cookie);
    bool is_hidden = local->names.contains(entry.name);
    const auto main = local->names.empty() ? std::nullopt : groups::MainFileOf(entry.name);
    if (has_room && !is_hidden && main.has_value() && local->names.contains(*main)) {
      if (!hidden_companions.contains(entry.name)) {
        doubtful = entry.name;
        return false;
      }
      is_hidden = hidden_companions[entry.name];
    }
    if (has_room && !is_hidden) {
      Attr attr = stored != nullptr ? *stored : Attr();
      shadows_->Overlay(&attr);
      has_room = sink(entry, stored != nullptr ? &attr : nullptr);
    } else if (has_room && stored != nullptr) {
      shared_->Forget(entry.ref.ino, 1);
    }
    cookie = entry.cookie;
    return has_room;
  };
  Errno read = co_await shared_->ReadDirectory(ino, handle, cookie, with_attrs, merge);
  while (read.ok() && doubtful.has_value()) {
    const EntryName entry{ino, *std::exchange(doubtful, std::nullopt)};
    KVFS_CO_ASSIGN_OR_RETURN(const bool is_hidden, co_await border_->IsHiddenCompanion(entry));
    hidden_companions[entry.name] = is_hidden;
    read = co_await shared_->ReadDirectory(ino, handle, cookie, with_attrs, merge);
  }
  add_local(read.ok() ? UINT64_MAX : 0);
  co_return read;
}

}  // namespace kvfs::fs
