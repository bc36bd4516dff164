// VfsImpl: deciding whether an open may go ahead.
//
// The kernel resolves the path and checks permissions from its caches before it asks to open. On a
// cluster these may be out of date. ESTALE makes the kernel do both again, but only once per call.

#include <utility>

#include "fs/meta/model/posix.h"
#include "fs/meta/model/xattr_names.h"
#include "fs/vfs/core/vfs_impl.h"

namespace kvfs::fs {
namespace {

// Returns true only if the kernel would certainly allow the open. The mount knows neither the
// supplementary groups nor the capabilities of the caller, nor fs.protected_regular, so on the
// first attempt it leaves everybody but the owner to the kernel.
bool IsCertainlyAllowed(const pb::Inode& file, const Credentials& who, int flags,
                        PathAttempt attempt) {
  const int access = flags & O_ACCMODE;
  const uint32_t wanted = (access != O_WRONLY ? S_IROTH : 0) |
                          (access != O_RDONLY || (flags & O_TRUNC) != 0 ? S_IWOTH : 0);
  const auto grants = [&](int shift) { return (file.mode() >> shift & wanted) == wanted; };
  const bool is_retry = attempt == PathAttempt::kRepeated;
  if (is_retry && who.is_root()) {
    return true;
  }
  if ((file.mode() & (S_ISUID | S_ISGID)) != 0) {
    return false;  // only the kernel's own open drops these bits
  }
  if (who.uid == file.uid()) {
    return grants(6);
  }
  const bool has_acl = (file.xattr_bits() & kXattrAclAccess) != 0;
  return is_retry && !has_acl && grants(3) && (who.gid == file.gid() || grants(0));
}

}  // namespace

Task<Errno> VfsImpl::CheckOpened(InodeRef ref, OpenIntent intent) {
  Freshness freshness = intent.freshness;
  if (options_.is_shared && freshness == Freshness::kNow) {
    // Whatever others have closed before is seen from here on. The attributes are known then.
    const bool only_reads = (intent.flags & (O_ACCMODE | O_TRUNC)) == O_RDONLY;
    if (only_reads && !kept_pages_.Contains(ref.ino)) {
      files_->PrefetchSmall(ref);
    }
    const Errno loaded =
        co_await files_->Load(ref, only_reads ? options_.open_freshness : Freshness::kNow);
    if (!loaded.ok()) {
      co_return loaded == Errno(ESTALE) ? Errno(ENOENT) : loaded;
    }
    freshness = Freshness::kRecent;
  }
  const auto inode = co_await LoadResolved(client_, &conflicts_, ref, freshness);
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
  if (!options_.is_shared) {
    co_return Errno();
  }
  const bool is_allowed = IsCertainlyAllowed(record, intent.who, intent.flags, intent.attempt);
  if (intent.is_unchecked && !is_allowed) {
    co_return intent.attempt == PathAttempt::kRepeated ? EACCES : ESTALE;
  }
  const bool may_be_outdated = intent.is_by_inode && intent.attempt == PathAttempt::kFirst;
  if (record.nlink() == 0 && !open_set_.HasOrphan(ref.ino)) {
    // Another mount has unlinked it. If that happened during this call, the open counts as having
    // come first: the content stays for the grace period, and from then on while it is open.
    const bool is_intact = record.orphan_due_millis() > env_.clock->WallNanos() / 1'000'000;
    co_return may_be_outdated || !is_intact ? Errno(ENOENT) : Errno();
  }
  if (!intent.is_by_inode || !HasKernel()) {
    co_return Errno();
  }
  const Errno names = co_await CheckCachedNames(&*inode, intent.attempt);
  if (!names.ok()) {
    co_return names;
  }
  Attr attr = AttrOf(record);
  files_->Overlay(&attr, 0);
  if (!kernel_attributes_.TakeOtherAccess(attr)) {
    co_return Errno();
  }
  // A retry that the kernel has refused makes the thread's next open look like a retry too, so the
  // kernel's check cannot be trusted here either.
  co_return may_be_outdated ? Errno(ESTALE) : Errno(is_allowed ? 0 : EACCES);
}

Task<Errno> VfsImpl::CheckCachedNames(const LoadedInode* file, PathAttempt attempt) {
  const pb::Link& link = file->record.sole_link();
  const std::vector<EntryName> cached = kernel_names_.NamesOf(file->ref.ino);
  Errno result;
  for (const EntryName& entry : cached) {
    bool is_valid = link.parent() == entry.parent && git_.ShownName(link.name()) == entry.name;
    if (!file->record.has_sole_link()) {
      // The record does not list hard links. In its own directory this needs no message, because
      // reading the record has just confirmed or dropped what the client has cached there.
      const InodeRef parent{.ino = entry.parent, .home = entry.parent};
      const auto node = co_await namespace_.Lookup(parent, entry.name);
      is_valid = node.ok() ? node->ref == file->ref : node.error() != Errno(ENOENT);
    }
    if (is_valid) {
      continue;
    }
    ForgetNameSoon(entry.parent, entry.name);
    if (attempt == PathAttempt::kFirst) {
      result = Errno(ESTALE);
    } else {
      kernel_names_.Remove(entry);
    }
  }
  co_return result;
}

}  // namespace kvfs::fs
