#include "tools/backup/save.h"

#include <dirent.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <map>
#include <optional>

#include "kvcore/env/posix/unique_fd.h"
#include "tools/backup/earlier.h"
#include "tools/backup/frames.h"
#include "tools/common/os/paths.h"

namespace kvfs::tools {
namespace {

using env::posix::UniqueFd;

constexpr uint64_t kMostInlineBytes = 4096;
constexpr size_t kHashesPerFrame = 4096;
constexpr uint64_t kMostNamedHoles = 64;  // in a row; of more, the next frame says where it begins

void SetTime(const timespec& from, backup::Time* to) {
  to->set_seconds(from.tv_sec);
  to->set_nanos(static_cast<uint32_t>(from.tv_nsec));
}

class Saver {
 public:
  Saver(const SaveRequest& request, Repository* repository, FrameWriter* writer)
      : request_(request), repository_(repository), writer_(writer) {}

  void Believe(EarlierBackup earlier) { earlier_.push_back(std::move(earlier)); }

  Result<SaveCounts> Run() {
    UniqueFd top(open(request_.directory.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
    if (top.get() < 0) {
      return ErrnoStatus("cannot open " + request_.directory, errno);
    }
    KVFS_RETURN_IF_ERROR(SaveEntry(top.get(), "", ""));
    KVFS_RETURN_IF_ERROR(Enter(std::move(top), ""));
    while (!levels_.empty()) {
      Level& level = levels_.back();
      if (level.next == level.names.size()) {
        levels_.pop_back();
        continue;
      }
      const std::string name = level.names[level.next++];
      const std::string path = level.path + "/" + name;
      KVFS_RETURN_IF_ERROR(SaveEntry(level.fd.get(), name, path));
      if (is_directory_) {
        UniqueFd fd(
            openat(level.fd.get(), name.c_str(), O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC));
        if (fd.get() < 0) {
          return ErrnoStatus("cannot open " + Shown(path), errno);
        }
        KVFS_RETURN_IF_ERROR(Enter(std::move(fd), path));
      }
    }
    return counts_;
  }

 private:
  struct Level {
    UniqueFd fd;
    std::string path;
    std::vector<std::string> names;
    size_t next = 0;
  };

  std::string Shown(const std::string& path) const { return request_.directory + path; }

  Status Enter(UniqueFd fd, const std::string& path) {
    Level level;
    level.path = path;
    const int copy = dup(fd.get());
    DIR* const directory = copy < 0 ? nullptr : fdopendir(copy);
    if (directory == nullptr) {
      return ErrnoStatus("cannot read " + Shown(path), errno);
    }
    errno = 0;
    while (const dirent* entry = readdir(directory)) {
      const std::string name = entry->d_name;
      if (name != "." && name != "..") {
        level.names.push_back(name);
      }
      errno = 0;
    }
    const int error = errno;
    closedir(directory);
    if (error != 0) {
      return ErrnoStatus("cannot read " + Shown(path), error);
    }
    std::sort(level.names.begin(), level.names.end());
    level.fd = std::move(fd);
    levels_.push_back(std::move(level));
    return Status::Ok();
  }

  // `name` empty: the directory itself. Sets is_directory_.
  Status SaveEntry(int directory, const std::string& name, const std::string& path) {
    if (request_.is_cancelled != nullptr && *request_.is_cancelled) {
      return Status::Unavailable("interrupted; run the same command again to resume");
    }
    struct stat attr {};
    if (fstatat(directory, name.c_str(), &attr, AT_SYMLINK_NOFOLLOW | AT_EMPTY_PATH) != 0) {
      return ErrnoStatus("cannot access " + Shown(path), errno);
    }
    is_directory_ = S_ISDIR(attr.st_mode);
    backup::Frame frame;
    backup::Entry* const entry = frame.mutable_entry();
    entry->set_depth(static_cast<uint32_t>(levels_.size()));
    entry->set_name(name);
    entry->set_mode(attr.st_mode);
    entry->set_uid(attr.st_uid);
    entry->set_gid(attr.st_gid);
    entry->set_rdev(attr.st_rdev);
    entry->set_size(S_ISREG(attr.st_mode) ? static_cast<uint64_t>(attr.st_size) : 0);
    SetTime(attr.st_atim, entry->mutable_atime());
    SetTime(attr.st_mtim, entry->mutable_mtime());
    SetTime(attr.st_ctim, entry->mutable_ctime());
    ++counts_.entries;
    if (request_.progress) {
      request_.progress(counts_);
    }
    if (!is_directory_ && attr.st_nlink > 1) {
      const auto [known, is_first] = linked_.emplace(attr.st_ino, linked_.size() + 1);
      entry->set_linked(known->second);
      if (!is_first) {
        return Write(frame, path);
      }
    }
    // /proc/self/fd leads to names that are too long for one path.
    const std::string reached = "/proc/self/fd/" + std::to_string(directory) + "/" + name;
    KVFS_RETURN_IF_ERROR(ReadXattrs(reached, path, entry));
    if (S_ISLNK(attr.st_mode)) {
      std::string target(static_cast<size_t>(PATH_MAX), '\0');
      const ssize_t size = readlinkat(directory, name.c_str(), target.data(), target.size());
      if (size < 0) {
        return ErrnoStatus("cannot read " + Shown(path), errno);
      }
      entry->set_target(target.substr(0, static_cast<size_t>(size)));
    }
    if (!S_ISREG(attr.st_mode) || attr.st_size == 0) {
      return Write(frame, path);
    }
    counts_.bytes += entry->size();
    for (EarlierBackup& earlier : earlier_) {
      // Removing a backup also erases the chunks of an interrupted run.
      if (earlier.Find(path, *entry) && earlier.IsComplete(*repository_)) {
        entry->set_data(earlier.data());
        KVFS_RETURN_IF_ERROR(Write(frame, path));
        return earlier.CopyContent(writer_);
      }
    }
    const UniqueFd fd(openat(directory, name.c_str(), O_RDONLY | O_NOFOLLOW | O_CLOEXEC));
    if (fd.get() < 0) {
      return ErrnoStatus("cannot open " + Shown(path), errno);
    }
    counts_.read_bytes += entry->size();
    if (entry->size() <= kMostInlineBytes) {
      KVFS_ASSIGN_OR_RETURN(*entry->mutable_data(), ReadAt(fd.get(), 0, entry->size(), path));
      return Write(frame, path);
    }
    KVFS_RETURN_IF_ERROR(Write(frame, path));
    return SaveContent(fd.get(), entry->size(), path);
  }

  Status Write(const backup::Frame& frame, const std::string& path) {
    const Status written = writer_->Write(frame);
    return written.ok() ? written : written.Annotate(Shown(path));
  }

  Status ReadXattrs(const std::string& reached, const std::string& path, backup::Entry* entry) {
    std::string names(kMaxXattrBytes, '\0');
    const ssize_t size = llistxattr(reached.c_str(), names.data(), names.size());
    if (size < 0) {
      return errno == EOPNOTSUPP
                 ? Status::Ok()
                 : ErrnoStatus("cannot list the extended attributes of " + Shown(path), errno);
    }
    names.resize(static_cast<size_t>(size));
    for (size_t at = 0; at < names.size(); at = names.find('\0', at) + 1) {
      const std::string name = names.c_str() + at;
      std::string value(kMaxXattrBytes, '\0');
      const ssize_t length = lgetxattr(reached.c_str(), name.c_str(), value.data(), value.size());
      if (length < 0) {
        if (errno == ENODATA) {
          continue;
        }
        return ErrnoStatus("cannot read the extended attribute " + name + " of " + Shown(path),
                           errno);
      }
      backup::Xattr* const xattr = entry->add_xattrs();
      xattr->set_name(name);
      xattr->set_value(value.substr(0, static_cast<size_t>(length)));
    }
    return Status::Ok();
  }

  Result<Bytes> ReadAt(int fd, uint64_t offset, uint64_t size, const std::string& path) {
    Bytes bytes(size, '\0');
    size_t done = 0;
    while (done < size) {
      const ssize_t got =
          pread(fd, bytes.data() + done, size - done, static_cast<off_t>(offset + done));
      if (got < 0 && errno != EINTR) {
        return ErrnoStatus("cannot read " + Shown(path), errno);
      }
      if (got == 0) {
        return Status::IoError(Shown(path) + " became shorter while it was read");
      }
      done += got > 0 ? static_cast<size_t>(got) : 0;
    }
    return bytes;
  }

  Status SaveContent(int fd, uint64_t size, const std::string& path) {
    backup::Frame frame;
    backup::Content* content = frame.mutable_content();
    const auto flush = [&]() -> Status {
      if (content->hashes().empty()) {
        return Status::Ok();
      }
      const Status written = writer_->Write(frame);
      const uint64_t next = content->first() + content->hashes().size() / kHashBytes;
      content->clear_hashes();
      content->set_first(next);
      return written;
    };
    uint64_t offset = 0;
    while (offset < size) {
      if (request_.is_cancelled != nullptr && *request_.is_cancelled) {
        return Status::Unavailable("interrupted; run the same command again to resume");
      }
      const off_t data = lseek(fd, static_cast<off_t>(offset), SEEK_DATA);
      if (data < 0) {
        if (errno == ENXIO) {
          break;  // a hole up to the end
        }
        return ErrnoStatus("cannot read " + Shown(path), errno);
      }
      const uint64_t chunk = std::max(offset, static_cast<uint64_t>(data)) / kBackupChunkBytes;
      const uint64_t next = content->first() + content->hashes().size() / kHashBytes;
      if (chunk > next + kMostNamedHoles) {
        KVFS_RETURN_IF_ERROR(flush());
        content->set_first(chunk);
      } else {
        content->mutable_hashes()->append((chunk - next) * kHashBytes, '\0');
      }
      const uint64_t start = chunk * kBackupChunkBytes;
      const uint64_t length = std::min<uint64_t>(kBackupChunkBytes, size - start);
      KVFS_ASSIGN_OR_RETURN(Bytes bytes, ReadAt(fd, start, length, path));
      bytes.resize(bytes.find_last_not_of('\0') + 1);  // npos + 1 == 0: zeros alone
      if (bytes.empty()) {
        content->mutable_hashes()->append(kHashBytes, '\0');
      } else {
        const Sha256Digest id = Sha256(bytes);
        if (!repository_->Has(id)) {
          KVFS_RETURN_IF_ERROR(repository_->Put(id, bytes));
          ++counts_.new_chunks;
          counts_.new_bytes += bytes.size();
          if (request_.progress) {
            request_.progress(counts_);
          }
        }
        content->mutable_hashes()->append(AsBytes(id));
      }
      if (content->hashes().size() >= kHashesPerFrame * kHashBytes) {
        KVFS_RETURN_IF_ERROR(flush());
      }
      offset = start + kBackupChunkBytes;
    }
    return flush();
  }

  static constexpr size_t kMaxXattrBytes = 65536;

  const SaveRequest& request_;
  Repository* const repository_;
  FrameWriter* const writer_;
  std::vector<EarlierBackup> earlier_;
  std::vector<Level> levels_;
  std::map<ino_t, uint64_t> linked_;
  SaveCounts counts_;
  bool is_directory_ = false;
};

}  // namespace

Result<SaveCounts> Save(const SaveRequest& request, Repository* repository) {
  KVFS_RETURN_IF_ERROR(Repository::CheckName(request.name));
  if (access(repository->FramesPath(request.name).c_str(), F_OK) == 0) {
    return Status::AlreadyExists(repository->path() + " already has a backup named " +
                                 request.name + "; choose another name");
  }
  KVFS_ASSIGN_OR_RETURN(const bool goes_on, repository->BeginWriting());
  // What an interrupted run has left is moved aside, to be believed like a whole backup.
  const std::string unfinished = repository->UnfinishedPath();
  const std::string interrupted = unfinished + ".interrupted";
  if (goes_on && access(unfinished.c_str(), F_OK) == 0 &&
      rename(unfinished.c_str(), interrupted.c_str()) != 0) {
    return ErrnoStatus("cannot rename " + unfinished, errno);
  }
  KVFS_ASSIGN_OR_RETURN(FrameWriter writer, FrameWriter::Create(unfinished));
  Saver saver(request, repository, &writer);
  std::vector<std::string> to_believe;
  if (goes_on) {
    to_believe.push_back(interrupted);
  }
  if (const std::string latest = repository->Latest(); !latest.empty()) {
    to_believe.push_back(repository->FramesPath(latest));
  }
  for (const std::string& path : to_believe) {
    if (auto earlier = EarlierBackup::Open(path); earlier.ok()) {
      saver.Believe(std::move(*earlier));
    }
  }
  backup::Frame frame;
  frame.mutable_header()->set_of(request.shown_as);
  frame.mutable_header()->set_taken_seconds(request.taken_seconds);
  frame.mutable_header()->set_chunk_bytes(kBackupChunkBytes);
  KVFS_RETURN_IF_ERROR(writer.Write(frame));
  KVFS_ASSIGN_OR_RETURN(const SaveCounts counts, saver.Run());
  frame.mutable_end()->set_entries(counts.entries);
  frame.mutable_end()->set_bytes(counts.bytes);
  KVFS_RETURN_IF_ERROR(writer.Write(frame));
  KVFS_RETURN_IF_ERROR(writer.Sync());
  // The chunks first: a backup that has its name is whole.
  KVFS_RETURN_IF_ERROR(repository->FinishWriting());
  if (rename(unfinished.c_str(), repository->FramesPath(request.name).c_str()) != 0) {
    return ErrnoStatus("cannot rename " + unfinished, errno);
  }
  unlink(interrupted.c_str());
  return counts;
}

}  // namespace kvfs::tools
