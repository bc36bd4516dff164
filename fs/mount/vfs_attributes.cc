// VfsImpl: attributes and extended attributes.

#include <utility>

#include "fs/model/names.h"
#include "fs/model/posix.h"
#include "fs/model/xattr_names.h"
#include "fs/mount/vfs_impl.h"

namespace kvfs::fs {
namespace {

bool ChangesMoreThanSize(const SetAttrRequest& request) {
  return request.set_mode || request.set_uid || request.set_gid || request.set_atime ||
         request.set_mtime || request.atime_now || request.mtime_now || request.set_ctime ||
         request.kill_suid_sgid;
}

// What a change means for an inode that has no record any more.
void Apply(const SetAttrRequest& request, TimeSpec now, Attr* attr) {
  constexpr uint32_t kPermissionBits = 07777;
  if (request.set_mode) {
    attr->mode = (attr->mode & ~kPermissionBits) | (request.mode & kPermissionBits);
  }
  attr->uid = request.set_uid ? request.uid : attr->uid;
  attr->gid = request.set_gid ? request.gid : attr->gid;
  if (request.set_atime || request.atime_now) {
    attr->atime = request.atime_now ? now : request.atime;
  }
  if (request.set_mtime || request.mtime_now) {
    attr->mtime = request.mtime_now ? now : request.mtime;
  }
  attr->ctime = now;
}

}  // namespace

Task<FsResult<Attr>> VfsImpl::ReadAttr(Ino ino, bool for_kernel) {
  auto ref = Ref(ino);
  if (!ref.ok()) {
    co_return ref.error();
  }
  const ReadMark mark = BeginRead();
  auto attr = co_await namespace_.GetAttr(*ref, Freshness::kRecent);
  if (attr.ok()) {
    OverlayBuffered(&*attr, mark, for_kernel);
    if (for_kernel && S_ISDIR(attr->mode) && !MayKeepNames(ino)) {
      // The kernel asks this before it opens the directory and reads its cached listing.
      attr->is_settled = false;
      co_await kernel_.AwaitNamesBriefly();
    }
    co_return attr;
  }
  if (attr.error() != Errno(ENOENT)) {
    co_return attr.error();
  }
  if (auto gone = inodes_.FindGone(ino)) {
    co_return *gone;
  }
  co_return Errno(ESTALE);
}

Task<FsResult<Attr>> VfsImpl::SetAttr(Ino ino, SetAttrRequest request, Credentials who,
                                      uint64_t handle) {
  if (request.set_size && IsStale(handle)) {
    co_return Errno(ESTALE);
  }
  co_await closing_.Await(ino);
  auto ref = Ref(ino);
  if (!ref.ok()) {
    co_return ref.error();
  }
  if (auto gone = inodes_.FindGone(ino)) {
    Apply(request, WallTime(env_.clock), &*gone);
    inodes_.SetGone(*gone);
    co_return *gone;
  }
  if (request.set_size) {
    co_await history_.BeforeChange(*ref, history::Entry::TRUNCATED);
  } else if (request.set_mode || request.set_uid || request.set_gid ||
             (ref->ino != ref->home && (request.set_mtime || request.mtime_now))) {
    co_await history_.BeforeChange(*ref, history::Entry::ATTRIBUTES);
  }
  const ReadMark mark = BeginRead();
  if (request.set_size) {
    if (ref->ino == ref->home) {
      co_return Errno(EISDIR);
    }
    auto before = co_await namespace_.GetAttr(*ref, Freshness::kRecent);
    if (before.ok() && before->is_frozen) {
      co_return Errno(EROFS);
    }
    if (trash_.is_on() && request.size == 0) {
      const Errno kept = co_await KeepInTrash(*ref, false);
      if (!kept.ok()) {
        co_return kept;
      }
    }
    if (before.ok()) {
      files_->Overlay(&*before, mark.released);
      if (request.size < before->size) {
        kernel_.NoteTruncating(*before);
      }
    }
    auto truncated = co_await files_->Truncate(*ref, request.size, !strong_.Has(ref->home));
    if (!truncated.ok()) {
      co_return truncated.error();
    }
    if (!ChangesMoreThanSize(request)) {
      late_replies_.NoteReply(ref->ino, mark.changes);
      OverlayBuffered(&*truncated, mark);
      co_return truncated;
    }
  }
  if (ref->ino != ref->home) {
    if (auto held = co_await files_->HoldAttributes(*ref, request)) {
      if (request.set_atime || request.atime_now) {
        atimes_.Drop(ino);
      }
      if (policy_.commits_to_journal) {  // only a round trip is worth leaving them uncommitted
        KVFS_CO_RETURN_IF_ERROR(co_await files_->Publish(*ref));
        KVFS_CO_ASSIGN_OR_RETURN(*held, co_await namespace_.GetAttr(*ref, Freshness::kRecent));
      }
      co_return TellChanged(*held, mark);
    }
  }
  const bool sets_times =
      request.set_atime || request.set_mtime || request.atime_now || request.mtime_now;
  if ((sets_times || policy_.has_other_writers) && ref->ino != ref->home) {
    // What is buffered came before: its time, or attributes held with it, must not end up on top.
    const Errno published = co_await files_->Publish(*ref);
    if (!published.ok()) {
      co_return published;
    }
  }
  auto attr = co_await namespace_.SetAttr(*ref, request, who);
  if (!attr.ok()) {
    co_return attr.error() == Errno(ENOENT) ? Errno(ESTALE) : attr.error();
  }
  if (request.set_atime || request.atime_now) {
    atimes_.Drop(ref->ino);
  }
  co_return TellChanged(*attr, mark);
}

Task<FsResult<Bytes>> VfsImpl::ReadLink(Ino ino) {
  auto ref = Ref(ino);
  if (!ref.ok()) {
    co_return ref.error();
  }
  auto target = co_await namespace_.ReadSymlink(*ref);
  if (target.ok()) {
    atimes_.Add(*ref);
  }
  co_return target;
}

Task<Errno> VfsImpl::SetXattr(Ino ino, Bytes name, Bytes value, int flags, bool kill_sgid) {
  co_await closing_.Await(ino);
  auto ref = Ref(ino);
  if (!ref.ok()) {
    co_return ref.error();
  }
  co_await history_.BeforeChange(*ref, history::Entry::ATTRIBUTES);
  const bool sets_shared_mode = policy_.has_other_writers && name == kAclAccessName;
  if (sets_shared_mode) {
    // It sets the mode, and so may attributes that are held with what is buffered.
    const Errno published = co_await files_->Publish(*ref);
    if (!published.ok()) {
      co_return published;
    }
  }
  const bool is_consistency = name == kConsistencyName;
  const Errno done = co_await namespace_.xattrs()->SetXattr(
      *ref, std::move(name), std::move(value), (flags & XATTR_CREATE) != 0,
      (flags & XATTR_REPLACE) != 0, kill_sgid);
  if (done.ok() && sets_shared_mode) {
    if (const auto attr = co_await PeekAttr(ino); attr.ok()) {
      kernel_.NoteChanged(*attr);
    }
  }
  if (done.ok() && is_consistency) {
    (void)co_await GetAttr(ino);  // from now on the kernel keeps its names, or does not
  }
  co_return done;
}

Task<FsResult<Bytes>> VfsImpl::GetXattr(Ino ino, Bytes name) {
  auto ref = Ref(ino);
  if (!ref.ok()) {
    co_return ref.error();
  }
  if (on_demand_ != nullptr && name == kCachedName) {
    const Result<Bytes> words = co_await on_demand_->Describe(*ref);
    KVFS_CO_RETURN_IF_ERROR(ToErrno(words.status()));
    co_return *words;
  }
  auto value = co_await namespace_.xattrs()->GetXattr(*ref, std::move(name));
  if (!value.ok() && value.error() == Errno(ENOENT) && inodes_.FindGone(ino)) {
    co_return Errno(ENODATA);  // asked for the ACL when somebody looks into a removed directory
  }
  co_return value;
}

Task<FsResult<std::vector<Bytes>>> VfsImpl::ListXattrs(Ino ino) {
  auto ref = Ref(ino);
  if (!ref.ok()) {
    co_return ref.error();
  }
  auto names = co_await namespace_.xattrs()->ListXattrs(*ref);
  if (!names.ok() && names.error() == Errno(ENOENT) && inodes_.FindGone(ino)) {
    co_return std::vector<Bytes>{};
  }
  co_return names;
}

Task<Errno> VfsImpl::RemoveXattr(Ino ino, Bytes name) {
  co_await closing_.Await(ino);
  auto ref = Ref(ino);
  if (!ref.ok()) {
    co_return ref.error();
  }
  co_await history_.BeforeChange(*ref, history::Entry::ATTRIBUTES);
  const Errno done = co_await namespace_.xattrs()->RemoveXattr(*ref, std::move(name));
  co_return done;
}

}  // namespace kvfs::fs
