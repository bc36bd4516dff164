// The BlockingStore of a directory. It needs no links, renames, locks or modes, so FAT and the
// mounts of cloud storage will do.
#include <fcntl.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <utility>

#include "kvcore/env/posix/posix_error.h"
#include "kvcore/env/posix/unique_fd.h"
#include "tools/vault/blocking_store.h"

namespace kvfs::tools {
namespace {

using env::posix::UniqueFd;

constexpr size_t kDiskBlockBytes = 256U << 10;

Status DiskError(int error, std::string_view call, std::string_view path) {
  const Status status = env::posix::ErrnoToStatus(error, call, path);
  return error == EACCES || error == EPERM ? Status::InvalidArgument(status.message()) : status;
}

// Another user of the folder may get the disk. All files are encrypted, so anyone may read them,
// and a directory is as writable as its parent. FAT refuses this, and needs no modes.
void ShareDirectory(const std::string& directory) {
  constexpr mode_t kReadable = 0755;
  struct stat parent{};
  if (stat((directory + "/..").c_str(), &parent) == 0) {
    const bool is_public = (parent.st_mode & S_ISVTX) != 0;  // such as /tmp
    (void)chmod(directory.c_str(), kReadable | (is_public ? 0 : parent.st_mode & 02777));
  }
}

Status SyncDirectoryOf(const std::string& path) {
  const std::string parent = std::filesystem::path(path).parent_path();
  const UniqueFd directory(open(parent.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  // Some filesystems cannot sync a directory, and have no need to.
  if (directory.valid() &&
      (fsync(directory.get()) == 0 || errno == EINVAL || errno == ENOSYS || errno == ENOTSUP)) {
    return Status::Ok();
  }
  return DiskError(errno, "sync", parent);
}

class DirectoryStore final : public BlockingStore {
 public:
  explicit DirectoryStore(TransferGate gate) : gate_(std::move(gate)) {}

  Result<Listing> List(const std::string& directory) override {
    Listing listing;
    std::error_code error;
    for (std::filesystem::directory_iterator entry(directory, error), end;
         !error && entry != end && listing.size() < kMaxListedFiles; entry.increment(error)) {
      struct stat found{};
      if (lstat(entry->path().c_str(), &found) == 0) {
        const uint64_t size = S_ISREG(found.st_mode) ? found.st_size : 0;
        listing.push_back({entry->path().filename(), size});
      } else if (errno != ENOENT) {
        return DiskError(errno, "stat", entry->path().string());
      }
    }
    if (error) {
      return DiskError(error.value(), "list", directory);
    }
    return listing;
  }

  Result<Pieces> ReadRanges(const std::vector<FileRange>& ranges) override {
    Pieces pieces;
    for (const FileRange& range : ranges) {
      const Status read = pieces.emplace_back(Read(range.path, range.offset, range.size)).status();
      if (!read.ok() && read.code() != Code::kNotFound) {
        return read;
      }
    }
    return pieces;
  }

  Status Create(const std::string& path, ByteView content) override {
    constexpr mode_t kReadable = 0644;
    UniqueFd file(open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, kReadable));
    if (!file.valid()) {
      return DiskError(errno, "create", path);
    }
    (void)fchmod(file.get(), kReadable);  // whatever the umask; see ShareDirectory()
    if (Status written = Write(file.get(), path, content); !written.ok()) {
      DropCache(file.get());  // Linux keeps the pages that it has failed to write, as clean ones
      return written;
    }
    // A network filesystem may report a failure only at the close.
    if (close(file.Release()) != 0) {
      return DiskError(errno, "write", path);
    }
    return SyncDirectoryOf(path);
  }

  Status MakeDirectory(const std::string& directory) override {
    if (mkdir(directory.c_str(), 0755) == 0) {
      ShareDirectory(directory);
      return SyncDirectoryOf(directory);
    }
    return errno == EEXIST ? Status::Ok() : DiskError(errno, "create", directory);
  }

  Status Delete(const std::string& path) override {
    return unlink(path.c_str()) == 0 || errno == ENOENT ? Status::Ok()
                                                        : DiskError(errno, "delete", path);
  }

  std::optional<uint64_t> FreeBytes(const std::string& directory) override {
    struct statvfs disk{};
    const bool tells = statvfs(directory.c_str(), &disk) == 0 && disk.f_blocks > 0;
    return tells ? std::optional(uint64_t{disk.f_bavail} * disk.f_frsize) : std::nullopt;
  }

  void SetBypassesCache(bool bypasses) override { bypasses_cache_ = bypasses; }

 private:
  static void DropCache(int file) { (void)posix_fadvise(file, 0, 0, POSIX_FADV_DONTNEED); }

  Status Write(int file, const std::string& path, ByteView content) {
    while (!content.empty()) {
      const size_t block = std::min(kDiskBlockBytes, content.size());
      KVFS_RETURN_IF_ERROR(gate_(block));
      const ssize_t written = write(file, content.data(), block);
      if (written <= 0) {
        return DiskError(written == 0 ? ENOSPC : errno, "write", path);
      }
      content.remove_prefix(written);
    }
    return fsync(file) == 0 ? Status::Ok() : DiskError(errno, "write", path);
  }

  Result<Bytes> Read(const std::string& path, uint64_t offset, uint64_t size) {
    // Whoever has the disk may have put a FIFO there.
    const UniqueFd file(open(path.c_str(), O_RDONLY | O_NONBLOCK | O_NOFOLLOW | O_CLOEXEC));
    struct stat found{};
    if (!file.valid() || fstat(file.get(), &found) != 0) {
      return DiskError(errno, "open", path);
    }
    if (bypasses_cache_) {
      DropCache(file.get());
    }
    const uint64_t length = S_ISREG(found.st_mode) ? found.st_size : 0;
    Bytes bytes(std::min(size, length - std::min(length, offset)), '\0');
    for (size_t done = 0; done < bytes.size();) {
      const size_t block = std::min(kDiskBlockBytes, bytes.size() - done);
      KVFS_RETURN_IF_ERROR(gate_(block));
      const ssize_t got = pread(file.get(), &bytes[done], block, static_cast<off_t>(offset + done));
      if (got < 0) {
        return DiskError(errno, "read", path);
      }
      if (got == 0) {
        bytes.resize(done);
      }
      done += got;
    }
    return bytes;
  }

  const TransferGate gate_;
  bool bypasses_cache_ = false;
};

}  // namespace

std::unique_ptr<BlockingStore> NewDirectoryStore(TransferGate gate) {
  return std::make_unique<DirectoryStore>(std::move(gate));
}

}  // namespace kvfs::tools
