// Namespace: attributes.

#include <utility>

#include "fs/model/attributes.h"
#include "fs/model/keys.h"
#include "fs/model/names.h"
#include "fs/model/posix.h"
#include "fs/model/posix_acl.h"
#include "fs/names/namespace.h"

namespace kvfs::fs {
namespace {

// Returns whether the record's atime comes from a utimens or a read that followed `read`.
bool HasLaterAtime(const pb::Inode& record, ReadTime read, client::HybridTime now) {
  const client::HybridTime set_at = record.atime().set_at();
  // A stamp from a clock that was ahead must not freeze the atime until that time has come.
  if (set_at <= read.hybrid || set_at > now) {
    return false;
  }
  // A read leaves the ctime alone. Its stamp dates the delayed write, and its value the read.
  const bool is_from_read = set_at > record.ctime().set_at();
  return !is_from_read || GetTime(record.atime()) > read.wall;
}

}  // namespace

Task<FsResult<Attr>> Namespace::SetAttr(InodeRef ref, SetAttrRequest request, Credentials) {
  auto attr = co_await RecentThenNow(
      [&](Freshness freshness) { return TrySetAttr(ref, request, freshness); });
  co_return attr;
}

Task<FsResult<Attr>> Namespace::TrySetAttr(InodeRef ref, SetAttrRequest request,
                                           Freshness freshness) {
  auto inode = co_await Load(ref, freshness);
  if (!inode.ok()) {
    co_return inode.error();
  }
  pb::Inode& record = inode->record;
  const Moment moment = Now();
  ChangeSet changes;
  const bool changes_rights = request.kill_suid_sgid || request.set_uid || request.set_gid;
  if (!S_ISDIR(record.mode()) && changes_rights && (record.xattr_bits() & kXattrCapability) != 0) {
    changes.Erase(ref.home, keys::Xattr(ref.ino, kCapabilityName));
    record.set_xattr_bits(record.xattr_bits() & ~uint32_t{kXattrCapability});
    record.set_xattr_name_bytes(record.xattr_name_bytes() -
                                static_cast<uint32_t>(kCapabilityName.size() + 1));
  }
  if (!ChangeAttributes(request, moment.now, moment.set_at, &record)) {
    co_return AttrOf(record);
  }
  if (request.set_mode) {
    const Errno adjusted = co_await ChmodAcl(&*inode, &changes);
    if (!adjusted.ok()) {
      co_return adjusted;
    }
  }
  changes.Update(*inode);
  const Errno done = co_await changes.Commit(client_);
  if (!done.ok()) {
    co_return done;
  }
  co_return AttrOf(record);
}

Task<Errno> Namespace::ChmodAcl(const LoadedInode* inode, ChangeSet* changes) {
  if ((inode->record.xattr_bits() & kXattrAclAccess) == 0) {
    co_return 0;
  }
  auto value = co_await xattrs_.ReadXattr(inode, Bytes(kAclAccessName));
  if (!value.ok()) {
    co_return value.error();
  }
  if (!value->has_value()) {
    co_return kRetry;
  }
  std::optional<PosixAcl> acl = PosixAcl::Parse(**value);
  if (!acl) {
    co_return EIO;
  }
  acl->Chmod(inode->record.mode());
  changes->Put(inode->ref.home, keys::Xattr(inode->ref.ino, kAclAccessName), acl->Encode());
  co_return 0;
}

Task<Errno> Namespace::TouchAtimeAt(InodeRef ref, ReadTime when) {
  const Errno done = co_await RetryOnConflict([&] { return TryTouchAtime(ref, when); });
  co_return done;
}

Task<Errno> Namespace::TryTouchAtime(InodeRef ref, ReadTime when) {
  auto inode = co_await Load(ref, Freshness::kRecent);
  if (!inode.ok()) {
    co_return inode.error();
  }
  if (!RelatimeIsDue(AttrOf(inode->record), when.wall)) {
    co_return 0;
  }
  const client::HybridTime now = client_->Now();
  if (HasLaterAtime(inode->record, when, now)) {
    co_return 0;
  }
  SetTime(inode->record.mutable_atime(), when.wall, now);
  ChangeSet changes;
  changes.Update(*inode);
  changes
      .NeedMajority();  // else a file removed on the other side would be back for having been read
  changes.MarkAsShown();
  const Errno done = co_await changes.Commit(client_);
  co_return done;
}

bool RelatimeIsDue(const Attr& attr, TimeSpec now) {
  constexpr int64_t kDaySeconds = 86'400;
  return attr.atime <= attr.mtime || attr.atime <= attr.ctime ||
         now.seconds - attr.atime.seconds >= kDaySeconds;
}

}  // namespace kvfs::fs
