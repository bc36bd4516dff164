#include "fs/local/group_sides.h"

#include <algorithm>

#include "fs/model/posix.h"
#include "fs/names/paths.h"

namespace kvfs::fs {
namespace {

Task<FsResult<bool>> HasMarkers(Border* border, EntryName entry,
                                const groups::DirectoryKind* kind) {
  for (const ByteView marker : kind->markers) {
    KVFS_CO_ASSIGN_OR_RETURN(const Border::Found found,
                             co_await border->Find(entry.parent, Bytes(marker)));
    if (found.side == Side::kNone && marker != entry.name) {
      co_return false;
    }
  }
  co_return true;
}

struct BothListings {
  std::set<Bytes> names;
  bool has_shared_files = false;
};

Task<FsResult<BothListings>> ListBothSides(Border* border, Ino directory,
                                           const groups::DirectoryKind* kind) {
  constexpr uint32_t kPageEntries = 512;
  const InodeRef shared = border->SharedDirectory(directory);
  BothListings listing;
  bool has_more = true;
  for (uint64_t cookie = 0; has_more;) {
    KVFS_CO_ASSIGN_OR_RETURN(const auto page, co_await border->parts().names->ReadDirectory(
                                                  shared, cookie, kPageEntries,
                                                  /*with_attrs=*/false, Freshness::kRecent));
    for (const DirEntry& entry : page.entries) {
      const bool is_file = entry.ref.ino != entry.ref.home;
      listing.has_shared_files |= is_file && kind->HasMember({}, entry.name);
      listing.names.insert(entry.name);
    }
    has_more = page.more;
    cookie = page.next_cookie;
  }
  if (const Ino shadow = border->LocalParent(directory); shadow != 0) {
    KVFS_CO_ASSIGN_OR_RETURN(const auto entries,
                             co_await ListEntries(border->parts().shadows->vfs(), shadow));
    for (const DirEntry& entry : entries) {
      listing.names.insert(entry.name);
    }
  }
  co_return listing;
}

}  // namespace

Task<FsResult<DirectoryGroup>> FindDirectoryGroup(Border* border, EntryName entry) {
  for (const groups::DirectoryKind& kind : groups::DirectoryKinds()) {
    KVFS_CO_ASSIGN_OR_RETURN(const bool has_markers, co_await HasMarkers(border, entry, &kind));
    if (!has_markers) {
      continue;
    }
    KVFS_CO_ASSIGN_OR_RETURN(BothListings listing,
                             co_await ListBothSides(border, entry.parent, &kind));
    listing.names.insert(entry.name);
    if (kind.Describes(listing.names)) {
      KVFS_CO_ASSIGN_OR_RETURN(const Border::Found main,
                               co_await border->Find(entry.parent, Bytes(kind.markers.front())));
      co_return DirectoryGroup{&kind, listing.has_shared_files ? Side::kShared : main.side};
    }
  }
  co_return DirectoryGroup();
}

Task<FsResult<Side>> SideOfEnclosingGroup(Border* border, EntryName entry) {
  const Border::Parts& parts = border->parts();
  KVFS_CO_ASSIGN_OR_RETURN(const std::string path,
                           co_await PathOfDirectory(parts.client, entry.parent));
  for (ByteView above = path;;) {
    const InodeRef directory = border->SharedDirectory(entry.parent);
    KVFS_CO_ASSIGN_OR_RETURN(const LoadedInode inode,
                             co_await LoadInode(parts.client, directory, Freshness::kRecent));
    if ((inode.record.has_unit() && groups::MayBeMemberOfUnit(entry.name)) ||
        groups::IsGitDirectoryName(above)) {
      co_return Side::kShared;
    }
    KVFS_CO_ASSIGN_OR_RETURN(const DirectoryGroup group,
                             co_await FindDirectoryGroup(border, entry));
    if (group.kind != nullptr && group.kind->HasMember(above, entry.name)) {
      co_return group.side;
    }
    const size_t slash = above.rfind('/');
    if (slash == ByteView::npos) {
      co_return Side::kNone;
    }
    KVFS_CO_ASSIGN_OR_RETURN(const InodeRef parent,
                             co_await parts.names->ParentOf(directory, Freshness::kRecent));
    entry = {parent.ino, Bytes(above.substr(slash + 1))};
    above = above.substr(0, slash);
  }
}

Task<FsResult<Side>> SideOfGroupAtHome(Border* border, EntryName entry) {
  for (const groups::DirectoryKind& kind : groups::DirectoryKinds()) {
    KVFS_CO_ASSIGN_OR_RETURN(const Border::Found main,
                             co_await border->FindLocal(entry.parent, Bytes(kind.markers.front())));
    if (main.side == Side::kLocal) {
      KVFS_CO_ASSIGN_OR_RETURN(const Side side, co_await SideOfEnclosingGroup(border, entry));
      co_return side == Side::kLocal ? side : Side::kNone;
    }
  }
  co_return Side::kNone;
}

}  // namespace kvfs::fs
