#include "fs/model/open_permission.h"

#include <algorithm>

#include "fs/model/posix.h"

namespace kvfs::fs {
namespace {

uint32_t AccessOf(int flags) {
  if ((flags & kOpenToExecute) != 0) {
    return S_IXOTH;
  }
  const int access = flags & O_ACCMODE;
  return (access != O_WRONLY ? S_IROTH : 0) |
         (access != O_RDONLY || (flags & O_TRUNC) != 0 ? S_IWOTH : 0);
}

bool IsPrivileged(const Attr& file, const Credentials& who,
                  const std::optional<CallerRights>& rights, uint32_t wanted) {
  if (wanted == S_IXOTH && (file.mode & (S_IXUSR | S_IXGRP | S_IXOTH)) == 0) {
    return false;
  }
  if (!rights.has_value()) {
    return who.is_root();
  }
  return (rights->overrides_modes || (rights->reads_all && wanted == S_IROTH)) &&
         (!rights->is_mapped || rights->is_mapped(file.uid, file.gid));
}

}  // namespace

bool MayOpenUnprivileged(const Attr& file, const PosixAcl& acl, const Credentials& who,
                         const std::optional<CallerRights>& rights, int flags) {
  using Tag = PosixAcl::Tag;
  const uint32_t wanted = AccessOf(flags);
  const auto grants = [wanted](uint32_t bits) { return (bits & wanted) == wanted; };
  if (who.uid == file.uid) {
    return grants(file.mode >> 6);
  }
  // With an ACL, the group's bits are its mask. Linux ignores an ACL whose mask is empty.
  const uint32_t mask = file.mode >> 3 & S_IRWXO;
  const std::vector<PosixAcl::Entry> plain{{Tag::kGroupObj, S_IRWXO}};
  bool is_denied = false;
  for (const PosixAcl::Entry& entry : acl.empty() || mask == 0 ? plain : acl.entries()) {
    if (entry.tag == Tag::kUser && entry.id == who.uid) {
      return grants(entry.perm & mask);
    }
    if (entry.tag != Tag::kGroupObj && entry.tag != Tag::kGroup) {
      continue;
    }
    const uint32_t group = entry.tag == Tag::kGroup ? entry.id : file.gid;
    const bool is_member =
        who.gid == group || (rights.has_value() && std::ranges::contains(rights->groups, group));
    if (!grants(entry.perm & mask)) {
      is_denied |= is_member || !rights.has_value();
    } else if (is_member) {
      return true;
    }
  }
  return !is_denied && grants(file.mode);
}

bool MayOpen(const Attr& file, const PosixAcl& acl, const Credentials& who,
             const std::optional<CallerRights>& rights, int flags) {
  return IsPrivileged(file, who, rights, AccessOf(flags)) ||
         MayOpenUnprivileged(file, acl, who, rights, flags);
}

}  // namespace kvfs::fs
