#include "fs/vfs/local/border.h"

#include "fs/meta/model/posix.h"
#include "fs/meta/model/xattr_names.h"
#include "fs/meta/namespace/paths.h"
#include "fs/vfs/local/border_move.h"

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

Task<FsResult<bool>> Border::Matches(Ino parent, Bytes name, bool is_directory) {
  if (IsLocalIno(parent) || name.starts_with(kLocalCopyPrefix)) {
    co_return true;
  }
  if (parts_.list->is_known_absent() || name.starts_with(kSharedCopyPrefix)) {
    co_return false;
  }
  const auto list = co_await parts_.list->Get();
  if (list->Match(name, is_directory) == nullptr) {
    co_return false;
  }
  // As for git itself. Otherwise `logs/` or `*.lock` would tear a repository apart.
  KVFS_CO_ASSIGN_OR_RETURN(const std::string path, co_await PathOfDirectory(parts_.client, parent));
  co_return (path + "/").find(".git/") == std::string::npos;
}

Task<FsResult<Border::Side>> Border::SideFor(Ino parent, Bytes name, bool is_directory) {
  if (IsLocalIno(parent)) {
    co_return Side::kLocal;
  }
  KVFS_CO_ASSIGN_OR_RETURN(const bool matches, co_await Matches(parent, name, is_directory));
  auto finding = matches ? Find(parent, name) : FindLocal(parent, name);
  KVFS_CO_ASSIGN_OR_RETURN(const Found found, co_await finding);
  co_return found.side != Side::kNone ? found.side : matches ? Side::kLocal : Side::kShared;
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
  const auto acl = co_await parts_.names->GetXattr(directory, Bytes(kAclDefaultName));
  KVFS_CO_RETURN_IF_ERROR(acl.ok() || acl.error() == Errno(ENODATA) ? Errno() : acl.error());
  const Bytes inherited = acl.ok() ? *acl : Bytes();
  co_return co_await parts_.shadows->Prepare(&attr, path, inherited);
}

}  // namespace kvfs::fs
