#include "fs/fuse/kernel/request_summary.h"

#include <fcntl.h>
#include <linux/fuse.h>

#include <algorithm>

namespace kvfs::fs {
namespace {

// Consumes a struct from the front of `bytes`. Missing bytes read as zero.
template <typename T>
T Take(ByteView* bytes) {
  T value{};
  bytes->remove_prefix(bytes->copy(reinterpret_cast<char*>(&value), sizeof(value)));
  return value;
}

Bytes TakeName(ByteView* bytes) {
  Bytes name(bytes->substr(0, bytes->find('\0')));
  bytes->remove_prefix(std::min(name.size() + 1, bytes->size()));
  return name;
}

// Fills in `other_ino`, `names` and `pages_of`; returns the kind.
RequestKind ReadArguments(ByteView body, RequestSummary* request) {
  const auto changes_name_in = [&](Ino directory) {
    request->names.emplace_back(directory, TakeName(&body));
    return RequestKind::kChange;
  };
  switch (request->opcode) {
    case FUSE_MKNOD:
      Take<fuse_mknod_in>(&body);
      return changes_name_in(request->ino);
    case FUSE_MKDIR:
      Take<fuse_mkdir_in>(&body);
      return changes_name_in(request->ino);
    case FUSE_CREATE:
      Take<fuse_create_in>(&body);
      return changes_name_in(request->ino);
    case FUSE_LINK:
      request->other_ino = Take<fuse_link_in>(&body).oldnodeid;
      return changes_name_in(request->ino);
    case FUSE_SYMLINK:
    case FUSE_UNLINK:
    case FUSE_RMDIR:
      return changes_name_in(request->ino);
    case FUSE_RENAME:
    case FUSE_RENAME2:
      request->other_ino = request->opcode == FUSE_RENAME ? Take<fuse_rename_in>(&body).newdir
                                                          : Take<fuse_rename2_in>(&body).newdir;
      changes_name_in(request->ino);
      return changes_name_in(request->other_ino);
    case FUSE_OPEN:
      request->pages_of = request->ino;
      return (Take<fuse_open_in>(&body).flags & O_TRUNC) != 0 ? RequestKind::kChange
                                                              : RequestKind::kQuery;
    case FUSE_WRITE:
    case FUSE_FALLOCATE:
      request->pages_of = request->ino;
      return RequestKind::kChange;
    case FUSE_SETATTR:
      request->pages_of = (Take<fuse_setattr_in>(&body).valid & FATTR_SIZE) != 0 ? request->ino : 0;
      return RequestKind::kChange;
    case FUSE_COPY_FILE_RANGE:
      request->other_ino = request->pages_of = Take<fuse_copy_file_range_in>(&body).nodeid_out;
      return RequestKind::kChange;
    case FUSE_SETXATTR:
    case FUSE_REMOVEXATTR:
      return RequestKind::kChange;
    case FUSE_GETLK:
    case FUSE_SETLK:
    case FUSE_SETLKW:
      return RequestKind::kLock;
    case FUSE_FLUSH:
      return RequestKind::kFlush;
    case FUSE_FSYNC:
    case FUSE_FSYNCDIR:
      return RequestKind::kSync;
    case FUSE_RELEASE:
    case FUSE_RELEASEDIR:
      return RequestKind::kRelease;
    default:
      return RequestKind::kQuery;
  }
}

}  // namespace

std::optional<RequestSummary> Summarize(ByteView request) {
  if (request.size() < sizeof(fuse_in_header)) {
    return std::nullopt;
  }
  const auto header = Take<fuse_in_header>(&request);
  switch (header.opcode) {
    case FUSE_INIT:
    case FUSE_DESTROY:
    case FUSE_INTERRUPT:
    case FUSE_FORGET:
    case FUSE_BATCH_FORGET:
    case FUSE_NOTIFY_REPLY:
      return std::nullopt;
    default:
      break;
  }
  RequestSummary summary;
  summary.unique = header.unique;
  summary.opcode = header.opcode;
  summary.tid = header.pid;
  summary.ino = summary.other_ino = header.nodeid;
  summary.kind = ReadArguments(request, &summary);
  return summary;
}

std::optional<uint64_t> InterruptedRequest(ByteView request) {
  if (Take<fuse_in_header>(&request).opcode != FUSE_INTERRUPT) {
    return std::nullopt;
  }
  return Take<fuse_interrupt_in>(&request).unique;
}

}  // namespace kvfs::fs
