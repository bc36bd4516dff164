#include "fs/fuse/kernel/fuse_convert.h"

#include <sys/sysmacros.h>

#include <cstdio>
#include <algorithm>

#include "fs/fuse/kernel/libfuse.h"

namespace kvfs::fs {
namespace {

timespec ToTimespec(const TimeSpec& time) {
  return timespec{.tv_sec = time.seconds, .tv_nsec = static_cast<long>(time.nanos)};
}

TimeSpec FromTimespec(const timespec& time) {
  return TimeSpec{.seconds = time.tv_sec, .nanos = static_cast<uint32_t>(time.tv_nsec)};
}

statx_timestamp ToStatxTime(const timespec& time) {
  return {.tv_sec = time.tv_sec, .tv_nsec = static_cast<uint32_t>(time.tv_nsec)};
}

}  // namespace

struct stat ToStat(const Attr& attr, const IdMap& ids) {
  struct stat out {};
  out.st_ino = attr.ino;
  out.st_mode = attr.mode;
  out.st_nlink = attr.nlink;
  out.st_uid = ids.user.ToLocal(attr.uid);
  out.st_gid = ids.group.ToLocal(attr.gid);
  out.st_rdev = attr.rdev;
  out.st_size = static_cast<off_t>(attr.size);
  // tar takes a file without blocks for one hole, although a mapping may have filled it.
  const uint64_t least_blocks = S_ISREG(attr.mode) && attr.size > 0 ? 1 : 0;
  out.st_blocks = static_cast<blkcnt_t>(std::max(attr.blocks_512, least_blocks));
  out.st_blksize = 4096;
  out.st_atim = ToTimespec(attr.atime);
  out.st_mtim = ToTimespec(attr.mtime);
  out.st_ctim = ToTimespec(attr.ctime);
  return out;
}

struct statx ToStatx(const struct stat& basic, TimeSpec birth) {
  struct statx out {};
  out.stx_mask = STATX_BASIC_STATS | STATX_BTIME;
  out.stx_ino = basic.st_ino;
  out.stx_mode = static_cast<uint16_t>(basic.st_mode);
  out.stx_nlink = static_cast<uint32_t>(basic.st_nlink);
  out.stx_uid = basic.st_uid;
  out.stx_gid = basic.st_gid;
  out.stx_rdev_major = major(basic.st_rdev);
  out.stx_rdev_minor = minor(basic.st_rdev);
  out.stx_size = static_cast<uint64_t>(basic.st_size);
  out.stx_blocks = static_cast<uint64_t>(basic.st_blocks);
  out.stx_blksize = static_cast<uint32_t>(basic.st_blksize);
  out.stx_atime = ToStatxTime(basic.st_atim);
  out.stx_mtime = ToStatxTime(basic.st_mtim);
  out.stx_ctime = ToStatxTime(basic.st_ctim);
  out.stx_btime = ToStatxTime(ToTimespec(birth));
  return out;
}

SetAttrRequest ToSetAttr(const struct stat& attr, int to_set, const IdMap& ids) {
  SetAttrRequest request;
  request.set_mode = (to_set & FUSE_SET_ATTR_MODE) != 0;
  request.set_uid = (to_set & FUSE_SET_ATTR_UID) != 0;
  request.set_gid = (to_set & FUSE_SET_ATTR_GID) != 0;
  request.set_size = (to_set & FUSE_SET_ATTR_SIZE) != 0;
  request.set_atime = (to_set & (FUSE_SET_ATTR_ATIME | FUSE_SET_ATTR_ATIME_NOW)) != 0;
  request.set_mtime = (to_set & (FUSE_SET_ATTR_MTIME | FUSE_SET_ATTR_MTIME_NOW)) != 0;
  request.atime_now = (to_set & FUSE_SET_ATTR_ATIME_NOW) != 0;
  request.mtime_now = (to_set & FUSE_SET_ATTR_MTIME_NOW) != 0;
  request.set_ctime = (to_set & FUSE_SET_ATTR_CTIME) != 0;
  request.kill_suid_sgid = (to_set & FUSE_SET_ATTR_KILL_SUID) != 0;  // FATTR_KILL_SUIDGID
  request.mode = attr.st_mode & 07777;
  request.uid = ids.user.ToStored(attr.st_uid);
  request.gid = ids.group.ToStored(attr.st_gid);
  request.size = static_cast<uint64_t>(attr.st_size);
  request.atime = FromTimespec(attr.st_atim);
  request.mtime = FromTimespec(attr.st_mtim);
  request.ctime = FromTimespec(attr.st_ctim);
  return request;
}

bool ChangesNothing(int to_set) {
  return (to_set & (FUSE_SET_ATTR_MODE | FUSE_SET_ATTR_UID | FUSE_SET_ATTR_GID |
                    FUSE_SET_ATTR_SIZE | FUSE_SET_ATTR_ATIME | FUSE_SET_ATTR_MTIME |
                    FUSE_SET_ATTR_ATIME_NOW | FUSE_SET_ATTR_MTIME_NOW | FUSE_SET_ATTR_CTIME)) == 0;
}

std::optional<RenameMode> ToRenameMode(unsigned flags) {
  switch (flags) {
    case 0:
      return RenameMode::kReplace;
    case RENAME_NOREPLACE:
      return RenameMode::kNoReplace;
    case RENAME_EXCHANGE:
      return RenameMode::kExchange;
    default:
      return std::nullopt;
  }
}

struct statvfs ToStatVfs(const FsSpace& space) {
  struct statvfs out {};
  out.f_bsize = space.block_bytes;
  out.f_frsize = space.block_bytes;
  out.f_blocks = space.total_bytes / space.block_bytes;
  out.f_bfree = space.available_bytes / space.block_bytes;
  out.f_bavail = out.f_bfree;
  // Inodes are not counted out beforehand: as many as the space has room for small files.
  out.f_files = out.f_blocks;
  out.f_ffree = out.f_bfree;
  out.f_favail = out.f_bavail;
  out.f_namemax = kMaxNameBytes;
  return out;
}

}  // namespace kvfs::fs
