#include "fs/vfs/local/mixed_listing.h"

#include <algorithm>
#include <set>

#include "fs/vfs/local/local_numbers.h"

namespace kvfs::fs {

struct MixedListings::LocalNames {
  std::vector<DirEntry> entries;  // by cookie
  std::set<Bytes> names;
  uint64_t end = UINT64_MAX;  // all entries up to this cookie are included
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

Task<FsResult<MixedListings::LocalNames>> MixedListings::NamesAfter(Ino ino, uint64_t cookie) {
  constexpr size_t kPageEntries = 128;  // about as many as one reply takes
  constexpr uint64_t kAfterDots = 2;
  LocalNames local;
  const Ino shadow = shadows_->Find(ino);
  if (shadow == 0) {
    co_return local;
  }
  const DirSink take = [&](const DirEntry& entry, const Attr* /*attr*/) {
    // Names with one hash carry the cookie before theirs, except for the last, and stay together.
    const size_t count = local.entries.size();
    if (count >= kPageEntries && local.entries[count - 1].cookie != entry.cookie &&
        local.entries[count - 1].cookie != local.entries[count - 2].cookie) {
      local.end = local.entries.back().cookie;
      return false;
    }
    local.entries.push_back(entry);
    local.entries.back().ref.ino = ShownLocalIno(entry.ref.ino);
    local.names.insert(entry.name);
    return true;
  };
  const Errno read = co_await shadows_->vfs()->ReadDirectory(
      shadow, 0, std::max(cookie, kAfterDots), /*with_attrs=*/false, take);
  KVFS_CO_RETURN_IF_ERROR(read);
  co_return local;
}

// Both stores order their entries by cookie, so the merged listing can resume at any of them. It
// may end before the sink is full; the kernel then asks for more.
Task<Errno> MixedListings::ReadShared(Ino ino, uint64_t handle, uint64_t cookie, bool with_attrs,
                                      DirSink sink) {
  KVFS_CO_ASSIGN_OR_RETURN(const LocalNames local, co_await NamesAfter(ino, cookie));
  auto next = local.entries.begin();
  bool has_room = true;
  const auto add_local = [&](uint64_t last_cookie) {
    for (; has_room && next != local.entries.end() && next->cookie <= last_cookie; ++next) {
      has_room = sink(*next, nullptr);
    }
  };
  const DirSink merge = [&](const DirEntry& entry, const Attr* stored) {
    add_local(entry.cookie);
    has_room = has_room && entry.cookie <= local.end;
    if (has_room && !local.names.contains(entry.name)) {
      Attr attr = stored != nullptr ? *stored : Attr();
      shadows_->Overlay(&attr);
      has_room = sink(entry, stored != nullptr ? &attr : nullptr);
    } else if (has_room && stored != nullptr) {
      shared_->Forget(entry.ref.ino, 1);
    }
    return has_room;
  };
  const Errno read = co_await shared_->ReadDirectory(ino, handle, cookie, with_attrs, merge);
  add_local(read.ok() ? UINT64_MAX : 0);
  co_return read;
}

}  // namespace kvfs::fs
