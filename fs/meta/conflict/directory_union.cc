#include "fs/meta/conflict/directory_union.h"

#include "fs/meta/model/posix.h"
#include "fs/meta/model/posix_acl.h"
#include "fs/meta/model/xattr_names.h"

namespace kvfs::fs::resolver {
namespace {

Planned<std::optional<PosixAcl>> AclOf(const Snapshot& snapshot, const pb::Inode& directory) {
  if ((directory.xattr_bits() & kXattrAclAccess) == 0) {
    return std::optional<PosixAcl>();
  }
  KVFS_ASSIGN_OR_RETURN(
      const ItemPointer item,
      snapshot.Get(directory.ino(), keys::Xattr(directory.ino(), kAclAccessName)));
  return item != nullptr ? PosixAcl::Parse(item->value()) : std::nullopt;
}

// Returns the bits of group and others that `to` may have without admitting anyone whom `from`
// keeps out.
Planned<uint32_t> SharedBits(const Snapshot& snapshot, const pb::Inode& from, const pb::Inode& to) {
  KVFS_ASSIGN_OR_RETURN(const auto own, AclOf(snapshot, from));
  KVFS_ASSIGN_OR_RETURN(auto other, AclOf(snapshot, to));
  if (other.has_value()) {
    other->Chmod(from.mode());
  }
  const auto entries = own.value_or(PosixAcl()).entries();
  if (from.gid() == to.gid() && entries == other.value_or(PosixAcl()).entries()) {
    return from.mode() & (S_IRWXG | S_IRWXO);
  }
  uint32_t least = from.mode() >> 3 & from.mode() & S_IRWXO;
  for (const PosixAcl::Entry& entry : entries) {
    least &= entry.perm;
  }
  return least << 3 | least;
}

}  // namespace

Planned<bool> CanUnite(const Snapshot& snapshot, const pb::Inode& from, const pb::Inode& to) {
  if (!S_ISDIR(from.mode()) || !S_ISDIR(to.mode()) || from.is_frozen() || to.is_frozen() ||
      from.realm() != to.realm() || from.project() == from.ino()) {
    return false;
  }
  if (from.uid() == to.uid() || to.uid() == 0 || !snapshot.context().has_content_rules) {
    return true;
  }
  constexpr uint32_t kMayList = S_IRGRP | S_IXGRP;  // no mode keeps the owner of `to` out
  KVFS_ASSIGN_OR_RETURN(const uint32_t shared, SharedBits(snapshot, from, to));
  return (shared & kMayList) == kMayList;
}

Blocker RestrictTo(const Snapshot& snapshot, const pb::Inode& from, LoadedInode to,
                   ChangeSet* changes) {
  KVFS_ASSIGN_OR_RETURN(const uint32_t shared, SharedBits(snapshot, from, to.record));
  const uint32_t refused = ~((from.mode() & S_IRWXU) | shared) & (S_IRWXU | S_IRWXG | S_IRWXO);
  const uint32_t mode = (to.record.mode() & ~refused) | (from.mode() & S_ISVTX);
  if (mode == to.record.mode()) {
    return {};
  }
  KVFS_ASSIGN_OR_RETURN(auto acl, AclOf(snapshot, to.record));
  if (acl.has_value()) {
    acl->Chmod(mode);
    changes->Put(to.ref.ino, keys::Xattr(to.ref.ino, kAclAccessName), acl->Encode());
  }
  to.record.set_mode(mode);
  to.record.set_owner_set_at(snapshot.context().hybrid_now);
  SetTime(to.record.mutable_ctime(), snapshot.context().now, snapshot.context().hybrid_now);
  changes->Update(to);
  return {};
}

}  // namespace kvfs::fs::resolver
