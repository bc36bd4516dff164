#include "fs/resolver/directory_union.h"

#include "fs/model/posix_acl.h"
#include "fs/model/union_rules.h"
#include "fs/model/xattr_names.h"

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

Planned<uint32_t> SharedBits(const Snapshot& snapshot, const pb::Inode& from, const pb::Inode& to) {
  KVFS_ASSIGN_OR_RETURN(const auto own, AclOf(snapshot, from));
  KVFS_ASSIGN_OR_RETURN(const auto other, AclOf(snapshot, to));
  return union_rules::SharedBits(from, own, to, other);
}

}  // namespace

Planned<bool> CanUnite(const Snapshot& snapshot, const pb::Inode& from, const pb::Inode& to) {
  if (!union_rules::AreAlike(from, to) || from.project() == from.ino()) {
    return false;
  }
  if (union_rules::AdmitsOwner(from, to, 0)) {
    return true;
  }
  KVFS_ASSIGN_OR_RETURN(const uint32_t shared, SharedBits(snapshot, from, to));
  return union_rules::AdmitsOwner(from, to, shared);
}

Blocker RestrictTo(const Snapshot& snapshot, const pb::Inode& from, LoadedInode to,
                   ChangeSet* changes) {
  KVFS_ASSIGN_OR_RETURN(const uint32_t shared, SharedBits(snapshot, from, to.record));
  const uint32_t mode = union_rules::UnitedMode(from, to.record, shared);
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
