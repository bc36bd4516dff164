// DirectorySource: an ordinary directory as the source of a backup.
#pragma once

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <filesystem>
#include <sstream>

#include "kvcore/env/posix/unique_fd.h"
#include "tools/backup/frames.h"
#include "tools/backup/source.h"

namespace kvfs::test {

class DirectorySource final : public tools::Source {
 public:
  explicit DirectorySource(std::string top) : top_(std::move(top)) {}

  Result<File> Top() override { return Describe("", ""); }

  Result<std::vector<File>> List(const File& directory) override {
    std::vector<File> files;
    for (const auto& entry : std::filesystem::directory_iterator(top_ + directory.path)) {
      const std::string name = entry.path().filename();
      files.push_back(Describe(directory.path + "/" + name, name));
    }
    return files;
  }

  Result<Piece> Read(const File& file, uint64_t offset) override {
    const env::posix::UniqueFd fd(open((top_ + file.path).c_str(), O_RDONLY | O_CLOEXEC));
    const off_t data = lseek(fd.get(), static_cast<off_t>(offset), SEEK_DATA);
    if (data < 0) {
      return Piece();
    }
    const off_t start = data - data % tools::kBackupChunkBytes;
    Bytes bytes(size_t{2} * tools::kBackupChunkBytes, '\0');
    bytes.resize(static_cast<size_t>(pread(fd.get(), bytes.data(), bytes.size(), start)));
    return Piece{.offset = static_cast<uint64_t>(start), .bytes = std::move(bytes)};
  }

 private:
  static void SetTime(const timespec& from, backup::Time* to) {
    to->set_seconds(from.tv_sec);
    to->set_nanos(static_cast<uint32_t>(from.tv_nsec));
  }

  static void AddXattrs(const std::string& path, backup::Entry* entry) {
    constexpr size_t kMaxBytes = 4096;
    std::string list(kMaxBytes, '\0');
    list.resize(static_cast<size_t>(
        std::max<ssize_t>(llistxattr(path.c_str(), list.data(), list.size()), 0)));
    std::istringstream names(list);
    for (std::string name; std::getline(names, name, '\0');) {
      std::string value(kMaxBytes, '\0');
      value.resize(
          static_cast<size_t>(lgetxattr(path.c_str(), name.c_str(), value.data(), value.size())));
      backup::Xattr* const xattr = entry->add_xattrs();
      xattr->set_name(name);
      xattr->set_value(value);
    }
  }

  File Describe(const std::string& path, const std::string& name) const {
    struct stat attr{};
    lstat((top_ + path).c_str(), &attr);
    File file{.path = path, .ino = attr.st_ino, .links = attr.st_nlink};
    backup::Entry& entry = file.entry;
    entry.set_name(name);
    entry.set_mode(attr.st_mode);
    entry.set_uid(attr.st_uid);
    entry.set_gid(attr.st_gid);
    entry.set_size(S_ISREG(attr.st_mode) ? static_cast<uint64_t>(attr.st_size) : 0);
    SetTime(attr.st_atim, entry.mutable_atime());
    SetTime(attr.st_mtim, entry.mutable_mtime());
    SetTime(attr.st_ctim, entry.mutable_ctime());
    if (S_ISLNK(attr.st_mode)) {
      entry.set_target(std::filesystem::read_symlink(top_ + path).string());
    }
    AddXattrs(top_ + path, &entry);
    return file;
  }

  const std::string top_;
};

}  // namespace kvfs::test
