#include "fs/vfs/local/border.h"

#include <algorithm>

#include "fs/meta/model/posix.h"
#include "fs/meta/model/xattr_names.h"
#include "fs/meta/namespace/paths.h"
#include "fs/vfs/util/program_files.h"

namespace kvfs::fs {

Ino Border::LocalParent(Ino parent) const {
  return IsLocalIno(parent) ? StoredLocalIno(parent) : parts_.shadows->Find(parent);
}

Task<FsResult<Border::Found>> Border::FindLocal(Ino parent, Bytes name) {
  const Ino directory = LocalParent(parent);
  if (directory == 0) {
    co_return Found();
  }
  Vfs* const local = parts_.shadows->vfs();
  const auto node = co_await HoldNode(local, local->Lookup(directory, std::move(name)));
  KVFS_CO_RETURN_IF_ERROR(node.ok() || node.error() == Errno(ENOENT) ? Errno() : node.error());
  co_return node.ok() ? Found{Side::kLocal, S_ISDIR((*node)->mode), (*node)->ino} : Found();
}

Task<FsResult<Border::Found>> Border::FindShared(Ino parent, Bytes name) {
  const InodeRef directory{parent, parent};
  const auto node = co_await parts_.names->Lookup(directory, std::move(name));
  KVFS_CO_RETURN_IF_ERROR(node.ok() || node.error() == Errno(ENOENT) ? Errno() : node.error());
  co_return node.ok() ? Found{Side::kShared, S_ISDIR(node->attr.mode), node->ref.ino} : Found();
}

Task<FsResult<Border::Found>> Border::Find(Ino parent, Bytes name) {
  KVFS_CO_ASSIGN_OR_RETURN(const Found local, co_await FindLocal(parent, name));
  if (local.side != Side::kNone || IsLocalIno(parent)) {
    co_return local;
  }
  co_return co_await FindShared(parent, std::move(name));
}

bool Border::IsGitMarker(ByteView name) {
  return std::ranges::find(kGitDirectoryEntries, name) != kGitDirectoryEntries.end();
}

Task<FsResult<bool>> Border::MustBeShared(EntryName entry) {
  KVFS_CO_ASSIGN_OR_RETURN(const std::string path,
                           co_await PathOfDirectory(parts_.client, entry.parent));
  if ((path + "/").find(".git/") != std::string::npos) {
    co_return true;
  }
  InodeRef directory{entry.parent, entry.parent};
  KVFS_CO_ASSIGN_OR_RETURN(const LoadedInode parent,
                           co_await LoadInode(parts_.client, directory, Freshness::kRecent));
  if (parent.record.has_unit()) {
    co_return true;  // LevelDB's latest rows are in a `*.log`
  }
  for (auto above = std::ranges::count(path, '/');; --above) {
    bool has_all = true;
    for (size_t i = 0; has_all && i < kGitDirectoryEntries.size(); ++i) {
      const Bytes marker = kGitDirectoryEntries[i];
      KVFS_CO_ASSIGN_OR_RETURN(const Found found, co_await Find(directory.ino, marker));
      has_all =
          found.side != Side::kNone || (directory.ino == entry.parent && marker == entry.name);
    }
    if (has_all || above == 0) {
      co_return has_all;
    }
    KVFS_CO_ASSIGN_OR_RETURN(directory,
                             co_await parts_.names->ParentOf(directory, Freshness::kRecent));
  }
}

Task<FsResult<bool>> Border::IsListed(EntryName entry, bool is_directory) {
  if (parts_.list->is_known_absent()) {
    co_return false;
  }
  const auto list = co_await parts_.list->Get();
  if (!list->MayMatch(entry.name, is_directory)) {
    co_return false;
  }
  KVFS_CO_ASSIGN_OR_RETURN(const std::string path,
                           co_await PathOfDirectory(parts_.client, entry.parent));
  co_return list->Match(path + "/" + entry.name, is_directory) != nullptr;
}

Task<FsResult<bool>> Border::Matches(EntryName entry, bool is_directory) {
  if (IsLocalIno(entry.parent)) {
    co_return true;
  }
  KVFS_CO_ASSIGN_OR_RETURN(const bool is_listed, co_await IsListed(entry, is_directory));
  if (!is_listed) {
    co_return false;
  }
  // As for git itself. Otherwise `logs/` or `*.lock` would tear a repository apart.
  KVFS_CO_ASSIGN_OR_RETURN(const bool must_be_shared, co_await MustBeShared(entry));
  co_return !must_be_shared;
}

Task<FsResult<Side>> Border::ExceptionOf(EntryName entry, Found found) {
  KVFS_CO_ASSIGN_OR_RETURN(const bool matches, co_await Matches(entry, found.is_directory));
  co_return matches == (found.side == Side::kLocal) ? Side::kNone : found.side;
}

Task<FsResult<Side>> Border::SideFor(EntryName entry, bool is_directory, Side exception) {
  if (IsLocalIno(entry.parent)) {
    co_return Side::kLocal;
  }
  Side side = Side::kNone;
  if (!is_directory && parts_.kept->MayHave(entry.name)) {
    KVFS_CO_ASSIGN_OR_RETURN(const std::string path,
                             co_await PathOfDirectory(parts_.client, entry.parent));
    side = parts_.kept->Find(path, entry.name);
  }
  side = side == Side::kNone ? exception : side;
  if (side == Side::kNone) {
    KVFS_CO_ASSIGN_OR_RETURN(const bool is_listed, co_await IsListed(entry, is_directory));
    side = is_listed ? Side::kLocal : Side::kShared;
  }
  if (side == Side::kLocal) {
    KVFS_CO_ASSIGN_OR_RETURN(const bool must_be_shared, co_await MustBeShared(entry));
    side = must_be_shared ? Side::kShared : side;
  }
  auto finding =
      side == Side::kLocal ? Find(entry.parent, entry.name) : FindLocal(entry.parent, entry.name);
  KVFS_CO_ASSIGN_OR_RETURN(const Found found, co_await finding);
  co_return found.side != Side::kNone ? found.side : side;
}

Task<FsResult<std::vector<Side>>> Border::SidesFor(const std::vector<TreeEntry>* tree, EntryName to,
                                                   Side side) {
  std::vector<Side> sides(tree->size(), side);
  if (side == Side::kLocal || tree->size() == 1) {
    co_return sides;
  }
  struct Directory {
    std::string path;
    bool is_local = false;
    bool is_git = false;  // or in one
    size_t markers = 0;
  };
  Directory above;
  KVFS_CO_ASSIGN_OR_RETURN(above.path, co_await PathOfDirectory(parts_.client, to.parent));
  KVFS_CO_ASSIGN_OR_RETURN(above.is_git, co_await MustBeShared(to));
  const auto list = co_await parts_.list->Get();
  std::map<Ino, Directory> directories;
  for (const TreeEntry& entry : *tree) {
    directories[entry.parent].markers += IsGitMarker(entry.name) ? 1 : 0;
  }
  for (size_t i = tree->size(); i-- > 0;) {
    const TreeEntry& entry = (*tree)[i];
    const bool is_top = i + 1 == tree->size();
    const Directory& parent = is_top ? above : directories.at(entry.parent);
    const std::string path = parent.path + "/" + (is_top ? to.name : entry.name);
    const bool is_directory = S_ISDIR(entry.node->mode);
    if (parent.is_local ||
        (!is_top && !parent.is_git && list->Match(path, is_directory) != nullptr)) {
      sides[i] = Side::kLocal;
    }
    if (is_directory) {
      Directory& own = directories[entry.node->ino];
      own = {path, sides[i] == Side::kLocal,
             parent.is_git || path.ends_with(".git") || own.markers == kGitDirectoryEntries.size()};
    }
  }
  co_return sides;
}

Task<Errno> Border::KeepSide(EntryName entry, Side side) {
  if (!IsLocalIno(entry.parent) && (side != Side::kNone || parts_.kept->MayHave(entry.name))) {
    KVFS_CO_ASSIGN_OR_RETURN(const std::string path,
                             co_await PathOfDirectory(parts_.client, entry.parent));
    co_await parts_.kept->Set(path, entry.name, side);
  }
  co_return Errno();
}

Task<FsResult<Ino>> Border::PrepareParent(Ino parent) {
  if (IsLocalIno(parent)) {
    co_return StoredLocalIno(parent);
  }
  const InodeRef directory{parent, parent};
  KVFS_CO_ASSIGN_OR_RETURN(const Attr attr, co_await parts_.names->GetAttr(directory));
  if (attr.is_frozen) {
    co_return Errno(EROFS);
  }
  KVFS_CO_ASSIGN_OR_RETURN(const std::string path, co_await PathOfDirectory(parts_.client, parent));
  const auto acl = co_await parts_.names->xattrs()->GetXattr(directory, Bytes(kAclDefaultName));
  KVFS_CO_RETURN_IF_ERROR(acl.ok() || acl.error() == Errno(ENODATA) ? Errno() : acl.error());
  const Bytes inherited = acl.ok() ? *acl : Bytes();
  co_return co_await parts_.shadows->Prepare(&attr, path, inherited);
}

}  // namespace kvfs::fs
