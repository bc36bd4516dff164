#include "tools/common/os/durable_files.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <cstdio>
#include <format>

#include "kvcore/env/posix/unique_fd.h"
#include "tools/common/os/paths.h"
#include "tools/common/os/secrets.h"

namespace kvfs::tools {
namespace {

// Removes the temporary file, and returns the error in errno.
Status Abandon(const std::string& temporary, const std::string& path) {
  const int error = errno;
  unlink(temporary.c_str());
  return ErrnoStatus("cannot write " + path, error);
}

}  // namespace

Result<std::string> ReadWholeFile(const std::string& path, size_t max_bytes) {
  const env::posix::UniqueFd file(open(path.c_str(), O_RDONLY | O_CLOEXEC));
  std::string text;
  for (std::array<char, 4096> buffer{};;) {
    const ssize_t size = file.get() < 0 ? -1 : read(file.get(), buffer.data(), buffer.size());
    if (size < 0) {
      return ErrnoStatus("cannot read " + path, errno);
    }
    if (size == 0) {
      return text;
    }
    text.append(buffer.data(), static_cast<size_t>(size));
    if (text.size() > max_bytes) {
      return Status::InvalidArgument(std::format(
          "{} is larger than {} MiB, the limit for such a file; correct it, or put a copy back",
          path, max_bytes >> 20));
    }
  }
}

Status ReplaceFile(const std::string& path, const std::string& text, mode_t mode) {
  const std::string temporary = path + ".tmp";
  KVFS_RETURN_IF_ERROR(RemoveFile(temporary));
  KVFS_RETURN_IF_ERROR(WriteSecretFile(temporary, text));
  if (chmod(temporary.c_str(), mode) != 0 || rename(temporary.c_str(), path.c_str()) != 0) {
    return Abandon(temporary, path);
  }
  return SyncParent(path);
}

Status ReplaceSymlink(const std::string& path, const std::string& target) {
  const std::string temporary = path + ".tmp";
  KVFS_RETURN_IF_ERROR(RemoveFile(temporary));
  if (symlink(target.c_str(), temporary.c_str()) != 0 ||
      rename(temporary.c_str(), path.c_str()) != 0) {
    return Abandon(temporary, path);
  }
  return SyncParent(path);
}

Status RemoveFile(const std::string& path) {
  if (unlink(path.c_str()) != 0) {
    return errno == ENOENT ? Status::Ok() : ErrnoStatus("cannot remove " + path, errno);
  }
  return SyncParent(path);
}

Status SyncParent(const std::string& path) {
  const std::string parent = path.substr(0, path.rfind('/') + 1) + ".";
  const env::posix::UniqueFd directory(open(parent.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  // A directory may be writable but not readable, and some filesystems cannot sync one.
  if ((directory.get() < 0 || fsync(directory.get()) != 0) && errno != EACCES && errno != EINVAL) {
    return ErrnoStatus("cannot sync the directory of " + path, errno);
  }
  return Status::Ok();
}

}  // namespace kvfs::tools
