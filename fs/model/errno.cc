#include "fs/model/errno.h"

#include <system_error>

namespace kvfs::fs {

Errno ToErrno(const Status& status) {
  switch (status.code()) {
    case Code::kOk:
      return 0;
    case Code::kNotFound:
      return ENOENT;
    case Code::kAlreadyExists:
      return EEXIST;
    case Code::kConflict:
      return EAGAIN;
    case Code::kInvalidArgument:
      return EINVAL;
    case Code::kNoSpace:
      return ENOSPC;
    case Code::kReadOnly:
      return EROFS;
    case Code::kBusy:
      return EBUSY;
    case Code::kUnavailable:
    case Code::kOutcomeUnknown:
      return ETIMEDOUT;
    case Code::kCorruption:
    case Code::kIoError:
      return EIO;
  }
  return EIO;
}

Status ToJobStatus(Errno error) {
  switch (error.value()) {
    case 0:
      return Status::Ok();
    case ENOSPC:
      return Status::NoSpace("the store is full");
    case EROFS:  // a read-only key, or a store that reports its state itself
      return Status::Busy("the store takes no writes from this mount");
    case EIO:
      return Status::IoError("stored data cannot be read or written");
    case ETIMEDOUT:
      return Status::Unavailable("too few replicas answer");
    default:
      return Status::Busy(std::generic_category().message(error.value()));
  }
}

}  // namespace kvfs::fs
