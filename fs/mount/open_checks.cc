#include "fs/mount/open_checks.h"

#include "fs/model/open_permission.h"
#include "fs/model/posix.h"
#include "fs/model/xattr_names.h"

namespace kvfs::fs {

Task<Errno> OpenChecks::Check(InodeRef ref, OpenIntent intent) {
  Freshness freshness = intent.freshness;
  if (parts_.policy.has_other_writers && freshness == Freshness::kNow) {
    // Whatever others have closed before is seen from here on. The attributes are known then.
    const bool only_reads = (intent.flags & (O_ACCMODE | O_TRUNC)) == O_RDONLY;
    if (only_reads && !parts_.kernel->HasPages(ref.ino)) {
      parts_.files->PrefetchSmall(ref);
    }
    const Errno loaded =
        co_await parts_.files->Load(ref, only_reads ? parts_.read_freshness : Freshness::kNow);
    if (!loaded.ok()) {
      co_return loaded == Errno(ESTALE) ? Errno(ENOENT) : loaded;
    }
    freshness = Freshness::kRecent;
  }
  const auto inode = co_await LoadResolved(parts_.client, parts_.conflicts, ref, freshness);
  if (!inode.ok()) {
    co_return inode.error();
  }
  const pb::Inode& record = inode->record;
  if (!S_ISREG(record.mode())) {
    co_return ENXIO;
  }
  if (record.is_frozen() &&
      ((intent.flags & O_ACCMODE) != O_RDONLY || (intent.flags & O_TRUNC) != 0)) {
    co_return EROFS;
  }
  if (!parts_.policy.has_other_writers) {
    co_return Errno();
  }
  if (record.nlink() > 0) {  // a merge may have undone this mount's deletion
    parts_.open_set->RemoveOrphan(ref.ino);
  }
  if ((intent.flags & (O_ACCMODE | O_TRUNC)) == O_RDWR) {
    const Errno writable = co_await parts_.super_journals->CheckWritable(&*inode);
    KVFS_CO_RETURN_IF_ERROR(writable);
  }
  Attr attr = AttrOf(record);
  parts_.files->Overlay(&attr, 0);
  if (intent.is_unchecked) {
    const Errno access = co_await CheckAccess(&*inode, attr, intent, KernelCheck::kDoubted);
    KVFS_CO_RETURN_IF_ERROR(access);
  }
  const bool may_be_outdated = intent.is_by_inode && intent.attempt == PathAttempt::kFirst;
  if (record.nlink() == 0 && !parts_.open_set->HasOrphan(ref.ino)) {
    // Another mount has unlinked it. If that happened during this call, the open counts as having
    // come first: the content stays for the grace period, and from then on while it is open.
    const bool is_intact = record.orphan_due_millis() > parts_.clock->WallNanos() / 1'000'000;
    co_return may_be_outdated || !is_intact ? Errno(ENOENT) : Errno();
  }
  if (!intent.is_by_inode || !parts_.kernel->is_attached()) {
    co_return Errno();
  }
  const Errno names = co_await CheckCachedNames(&*inode, intent.attempt);
  if (!names.ok()) {
    co_return names;
  }
  const bool has_changed = parts_.kernel->TakeOtherAccess(attr);
  if (has_changed && may_be_outdated) {
    co_return ESTALE;
  }
  // Even an unchanged mode is checked. The kernel discards replies that overlap an invalidation, so
  // it can keep an old mode for any number of attempts, and it caches ACLs too.
  const KernelCheck kernel = has_changed ? KernelCheck::kDoubted : KernelCheck::kLikelyRight;
  co_return co_await CheckAccess(&*inode, attr, intent, kernel);
}

Task<Errno> OpenChecks::CheckAccess(const LoadedInode* file, Attr attr, OpenIntent intent,
                                    KernelCheck kernel) {
  const Credentials& who = intent.who;
  if (kernel == KernelCheck::kDoubted && intent.attempt == PathAttempt::kFirst) {
    // The kernel can still check for itself, and it also knows fs.protected_regular.
    const bool is_plain = who.uid == attr.uid && (attr.mode & (S_ISUID | S_ISGID)) == 0;
    const bool is_granted = MayOpenUnprivileged(attr, PosixAcl(), who, std::nullopt, intent.flags);
    co_return (is_plain && is_granted) ? 0 : ESTALE;
  }
  std::optional<PosixAcl> acl = PosixAcl();
  if ((file->record.xattr_bits() & kXattrAclAccess) != 0 && who.uid != attr.uid) {
    const auto stored = co_await parts_.names->xattrs()->GetXattr(file->ref, Bytes(kAclAccessName));
    if (stored.ok()) {
      acl = PosixAcl::Parse(*stored);
    } else if (stored.error() != Errno(ENODATA)) {
      co_return stored.error();
    }
  }
  if (!acl.has_value()) {
    co_return EIO;
  }
  const bool is_likely = kernel == KernelCheck::kLikelyRight;
  if (is_likely && MayOpenUnprivileged(attr, *acl, who, std::nullopt, intent.flags)) {
    co_return Errno();  // nearly every open, without a look at /proc
  }
  const std::optional<CallerRights> rights = who.ReadRights();
  const bool is_left_to_kernel = is_likely && !rights.has_value();
  co_return is_left_to_kernel || MayOpen(attr, *acl, who, rights, intent.flags) ? 0 : EACCES;
}

Task<Errno> OpenChecks::CheckCachedNames(const LoadedInode* file, PathAttempt attempt) {
  const pb::Link& link = file->record.sole_link();
  const std::vector<EntryName> cached = parts_.kernel->names().NamesOf(file->ref.ino);
  Errno result;
  for (const EntryName& entry : cached) {
    bool is_valid =
        link.parent() == entry.parent && parts_.git->ShownName(link.name()) == entry.name;
    if (!file->record.has_sole_link()) {
      // The record does not list hard links. In its own directory this needs no message,
      // because reading the record has just confirmed or dropped what the client has cached
      // there.
      const InodeRef parent{.ino = entry.parent, .home = entry.parent};
      const auto node = co_await parts_.names->Lookup(parent, entry.name);
      is_valid = node.ok() ? node->ref == file->ref : node.error() != Errno(ENOENT);
    }
    if (is_valid) {
      continue;
    }
    parts_.kernel->ForgetNameSoon(entry.parent, entry.name);
    if (attempt == PathAttempt::kFirst) {
      result = Errno(ESTALE);
    } else {
      parts_.kernel->names().Remove(entry);
    }
  }
  co_return result;
}

}  // namespace kvfs::fs
