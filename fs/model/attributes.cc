#include "fs/model/attributes.h"

#include "fs/model/posix.h"
#include "fs/model/xattr_names.h"

namespace kvfs::fs {
namespace {

constexpr uint32_t kPermissionBits = 07777;

// What execution rights given by mode bits a stranger's change takes away.
uint32_t WithoutSetIds(uint32_t mode) {
  mode &= ~uint32_t{S_ISUID};
  if ((mode & S_IXGRP) != 0) {
    mode &= ~uint32_t{S_ISGID};
  }
  return mode;
}

}  // namespace

bool ChangeAttributes(const SetAttrRequest& request, TimeSpec now, client::HybridTime set_at,
                      pb::Inode* record) {
  const bool changes_owner = request.set_uid || request.set_gid;
  const bool kills = request.kill_suid_sgid || (changes_owner && !request.set_mode);
  uint32_t mode = record->mode();
  if (request.set_mode) {
    mode = (mode & ~kPermissionBits) | (request.mode & kPermissionBits);
  }
  if (kills && !S_ISDIR(mode)) {
    mode = WithoutSetIds(mode);
  }
  const bool owner_changes =
      mode != record->mode() || request.set_mode || changes_owner || request.kill_suid_sgid;
  record->set_mode(mode);
  if (request.set_uid) {
    record->set_uid(request.uid);
  }
  if (request.set_gid) {
    record->set_gid(request.gid);
  }
  if (owner_changes) {
    record->set_owner_set_at(set_at);
  }
  const bool sets_atime = request.set_atime || request.atime_now;
  const bool sets_mtime = request.set_mtime || request.mtime_now;
  if (sets_atime) {
    SetTime(record->mutable_atime(), request.atime_now ? now : request.atime, set_at);
  }
  if (sets_mtime) {
    SetTime(record->mutable_mtime(), request.mtime_now ? now : request.mtime, set_at);
  }
  if (!owner_changes && !sets_atime && !sets_mtime && !request.set_ctime) {
    return false;
  }
  SetTime(record->mutable_ctime(), request.set_ctime ? request.ctime : now, set_at);
  return true;
}

void ApplyHeld(const HeldAttributes& held, client::HybridTime set_at, pb::Inode* record) {
  const TimeSpec changed = GetTime(record->ctime());
  if (ChangeAttributes(held.request, held.now, set_at, record) && held.now < changed) {
    SetTime(record->mutable_ctime(), changed, set_at);
  }
}

bool HasXattrOfRights(const pb::Inode& record) {
  return (record.xattr_bits() & (kXattrCapability | kXattrAclAccess)) != 0;
}

}  // namespace kvfs::fs
