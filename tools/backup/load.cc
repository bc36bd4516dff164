#include "tools/backup/load.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <fstream>
#include <map>
#include <optional>
#include <set>

#include "kvcore/env/posix/unique_fd.h"
#include "tools/backup/posix_sink.h"
#include "tools/backup/frames.h"
#include "tools/common/os/paths.h"

namespace kvfs::tools {
namespace {

using env::posix::UniqueFd;

// Lies in the directory while it is being filled, and says from what, in one line; behind it the
// files whose content is damaged, each with a zero byte at its end.
constexpr char kMarkerName[] = ".kvfs-restore";
constexpr size_t kMostNamed = 1000;

class Loader {
 public:
  Loader(const LoadRequest& request, const Repository& repository)
      : request_(request), repository_(repository) {}

  Result<LoadCounts> Run() {
    KVFS_ASSIGN_OR_RETURN(FrameReader reader,
                          FrameReader::Open(repository_.FramesPath(request_.name)));
    KVFS_RETURN_IF_ERROR(Prepare());
    if (request_.progress) {
      counts_.whole_bytes = WholeBytes();
    }
    backup::Frame frame;
    KVFS_RETURN_IF_ERROR(reader.Read(&frame));
    if (!frame.has_header() || frame.header().chunk_bytes() != kBackupChunkBytes) {
      return Status::Corruption("the backup " + request_.name + " has no valid header");
    }
    while (true) {
      const Status read = reader.Read(&frame);
      if (!read.ok()) {
        return Status::Corruption(
            repository_.FramesPath(request_.name) +
            " is damaged or truncated; only the files listed before the damage were restored");
      }
      if (request_.is_cancelled != nullptr && *request_.is_cancelled) {
        return Status::Unavailable("interrupted; run the same command again to resume");
      }
      if (frame.has_content()) {
        KVFS_RETURN_IF_ERROR(WriteChunks(frame.content()));
        continue;
      }
      KVFS_RETURN_IF_ERROR(FinishFile());
      if (frame.has_end()) {
        break;
      }
      if (!frame.has_entry()) {
        return Status::Corruption("the backup " + request_.name +
                                  " is damaged: it contains an unexpected record");
      }
      KVFS_RETURN_IF_ERROR(Begin(frame.entry()));
    }
    while (levels_.size() > 1) {
      KVFS_RETURN_IF_ERROR(LeaveDirectory());
    }
    if (levels_.empty()) {
      return Status::Corruption("the backup " + request_.name + " is empty");
    }
    // The marker goes only once all is on the disk, and the user may delete the backup next.
    const UniqueFd top(dup(levels_.back().fd.get()));
    KVFS_RETURN_IF_ERROR(Checked(posix_sink::Sync(top.get()), "write", ""));
    if (unlink(marker_.c_str()) != 0) {
      return ErrnoStatus("cannot remove " + marker_, errno);
    }
    KVFS_RETURN_IF_ERROR(LeaveDirectory());
    KVFS_RETURN_IF_ERROR(Checked(posix_sink::Sync(top.get()), "write", ""));
    return counts_;
  }

 private:
  struct Level {
    UniqueFd fd;
    backup::Entry entry;
    std::string path;
  };

  // A regular file that an interrupted run may have left incomplete. It is judged once the list of
  // its chunks has been read.
  struct Leftover {
    backup::Entry entry;
    std::string path;
    ino_t inode = 0;
    std::vector<backup::Content> contents;
  };

  Status Prepare() {
    marker_ = request_.directory + "/" + kMarkerName;
    std::error_code error;
    const std::string from = repository_.path() + " " + request_.name + "\n";
    if (std::filesystem::exists(request_.directory, error) &&
        !std::filesystem::is_empty(request_.directory, error)) {
      std::ifstream file(marker_, std::ios::binary);
      std::string line;
      if (!std::getline(file, line) || line + "\n" != from) {
        return Status::AlreadyExists(request_.directory +
                                     " is not empty; restore into an empty or new directory");
      }
      while (std::getline(file, line, '\0')) {
        counts_.damaged.push_back(line);
      }
      return Status::Ok();
    }
    KVFS_RETURN_IF_ERROR(MakeDirectories(request_.directory));
    std::ofstream(marker_) << from;
    return access(marker_.c_str(), F_OK) == 0 ? Status::Ok()
                                              : ErrnoStatus("cannot write " + marker_, errno);
  }

  // Written down before the file is complete: whoever goes on after an interruption knows it too.
  void NoteDamage(const std::string& path) {
    auto& damaged = counts_.damaged;
    if (damaged.size() < kMostNamed &&
        std::find(damaged.begin(), damaged.end(), path) == damaged.end()) {
      damaged.push_back(path);
      std::ofstream(marker_, std::ios::binary | std::ios::app) << path << '\0';
    }
  }

  // What the end of the backup says; 0 where it has none.
  uint64_t WholeBytes() const {
    auto reader = FrameReader::Open(repository_.FramesPath(request_.name));
    backup::Frame frame;
    while (reader.ok() && !frame.has_end() && reader->Read(&frame).ok()) {
    }
    return frame.end().bytes();
  }

  std::string Shown(const std::string& path) const { return request_.directory + path; }
  Status Checked(int error, const std::string& verb, const std::string& path) const {
    return error == 0 ? Status::Ok() : ErrnoStatus("cannot " + verb + " " + Shown(path), error);
  }
  Status SetAttributes(int directory, const std::string& name, const backup::Entry& entry,
                       const std::string& path) const {
    posix_sink::Refusals refusals;
    int error = posix_sink::SetRights(directory, name, entry, posix_sink::Xattrs::kExact, &refusals);
    if (error == 0 && refusals.ToStatus(Shown(path)).ok()) {  // else it must not pass for complete
      error = posix_sink::SetTimes(directory, name, entry, &refusals);
    }
    KVFS_RETURN_IF_ERROR(Checked(error, "set the attributes of", path));
    return refusals.ToStatus(Shown(path));
  }
  std::string Reached(const std::string& name) const {
    return "/proc/self/fd/" + std::to_string(levels_.back().fd.get()) + "/" + name;
  }

  Status Begin(const backup::Entry& entry) {
    ++counts_.entries;
    if (request_.progress) {
      request_.progress(counts_);
    }
    const bool is_top = entry.depth() == 0;
    if (entry.depth() > levels_.size() || is_top != levels_.empty() ||
        (is_top && !S_ISDIR(entry.mode()))) {
      return Status::Corruption("the backup " + request_.name +
                                " is damaged: it lists an entry without a parent directory");
    }
    if (is_top) {
      return EnterDirectory(entry, "", AT_FDCWD, request_.directory);
    }
    while (levels_.size() > entry.depth()) {
      KVFS_RETURN_IF_ERROR(LeaveDirectory());
    }
    const std::string& name = entry.name();
    if (name.empty() || name == "." || name == ".." || name.find('/') != std::string::npos ||
        name.find('\0') != std::string::npos) {
      return Status::Corruption("the backup " + request_.name +
                                " is damaged: it contains an invalid file name");
    }
    const int directory = levels_.back().fd.get();
    const std::string path = levels_.back().path + "/" + name;
    if (S_ISDIR(entry.mode())) {
      KVFS_RETURN_IF_ERROR(MakeDirectory(entry, directory, path));
      return EnterDirectory(entry, path, directory, name);
    }
    struct stat there {};
    const bool exists = fstatat(directory, name.c_str(), &there, AT_SYMLINK_NOFOLLOW) == 0;
    if (entry.linked() != 0) {
      const auto [first, is_first] = linked_.emplace(entry.linked(), path);
      if (!is_first) {
        if (exists && !replaced_.contains(there.st_ino)) {
          struct stat linked {};
          const bool is_link = fstatat(levels_.front().fd.get(), first->second.c_str() + 1, &linked,
                                       AT_SYMLINK_NOFOLLOW) == 0 &&
                               linked.st_ino == there.st_ino;
          return is_link ? Status::Ok() : LeaveAlone(path);
        }
        return LinkTo(first->second, directory, entry, path, exists);
      }
    }
    if (exists && IsDone(there, entry)) {
      ++counts_.was_there;
      counts_.was_there_bytes += entry.size();
      return Status::Ok();
    }
    if (!exists) {
      return Make(entry, directory, path);
    }
    if ((there.st_mode & S_IFMT) != (entry.mode() & S_IFMT)) {
      return LeaveAlone(path);
    }
    if (S_ISREG(entry.mode())) {
      leftover_ = Leftover{.entry = entry, .path = path, .inode = there.st_ino};
      return Status::Ok();
    }
    std::error_code error;
    const bool is_same = S_ISLNK(entry.mode())
                             ? std::filesystem::read_symlink(Reached(name), error) == entry.target()
                             : there.st_rdev == entry.rdev();
    return is_same ? SetAttributes(directory, name, entry, path) : LeaveAlone(path);
  }

  Status LeaveAlone(const std::string& path) {
    if (counts_.in_the_way.size() < kMostNamed) {
      counts_.in_the_way.push_back(Shown(path));
    }
    return Status::Ok();
  }

  // Returns whether the file holds nothing but bytes of the backup and zeros, which is all that an
  // interrupted run leaves. Anything else is a user's work.
  Result<bool> IsPartialCopy(const Leftover& file) const {
    const UniqueFd fd(open(Reached(file.entry.name()).c_str(), O_RDONLY | O_NOFOLLOW | O_CLOEXEC));
    struct stat attr {};
    if (fd.get() < 0 || fstat(fd.get(), &attr) != 0) {
      return ErrnoStatus("cannot read " + Shown(file.path), errno);
    }
    if (static_cast<uint64_t>(attr.st_size) > file.entry.size()) {
      return false;
    }
    Bytes found(kBackupChunkBytes, '\0');
    for (off_t at = lseek(fd.get(), 0, SEEK_DATA); at >= 0; at = lseek(fd.get(), at, SEEK_DATA)) {
      at -= at % kBackupChunkBytes;
      const ssize_t size = pread(fd.get(), found.data(), found.size(), at);
      if (size < 0) {
        return ErrnoStatus("cannot read " + Shown(file.path), errno);
      }
      const Bytes wanted = ChunkOf(file, static_cast<uint64_t>(at) / kBackupChunkBytes);
      for (size_t i = 0; i < static_cast<size_t>(size); ++i) {
        if (found[i] != '\0' && (i >= wanted.size() || found[i] != wanted[i])) {
          return false;
        }
      }
      at += kBackupChunkBytes;
    }
    if (errno != ENXIO) {
      return ErrnoStatus("cannot read " + Shown(file.path), errno);
    }
    return true;
  }

  // Returns what the backup has for one chunk of the file; empty for a hole or a damaged chunk.
  Bytes ChunkOf(const Leftover& file, uint64_t chunk) const {
    for (const backup::Content& content : file.contents) {
      if (chunk >= content.first() &&
          chunk - content.first() < content.hashes().size() / kHashBytes) {
        Sha256Digest id;
        std::copy_n(content.hashes().data() + (chunk - content.first()) * kHashBytes, id.size(),
                    id.begin());
        auto bytes = repository_.Get(id);
        return bytes.ok() ? std::move(*bytes) : Bytes();
      }
    }
    return chunk == 0 ? file.entry.data() : Bytes();
  }

  Status ReplaceLeftover() {
    const Leftover file = std::move(*leftover_);
    leftover_.reset();
    KVFS_ASSIGN_OR_RETURN(const bool is_partial, IsPartialCopy(file));
    if (!is_partial) {
      return LeaveAlone(file.path);
    }
    const int directory = levels_.back().fd.get();
    if (unlinkat(directory, file.entry.name().c_str(), 0) != 0) {
      return ErrnoStatus("cannot replace " + Shown(file.path), errno);
    }
    KVFS_RETURN_IF_ERROR(Make(file.entry, directory, file.path));
    for (const backup::Content& content : file.contents) {
      KVFS_RETURN_IF_ERROR(WriteChunks(content));
    }
    // Further names of the file still lead to the incomplete one.
    if (file.entry.linked() != 0) {
      replaced_.insert(file.inode);
    }
    return Status::Ok();
  }

  // The mtime is set last of all.
  static bool IsDone(const struct stat& there, const backup::Entry& entry) {
    return (there.st_mode & S_IFMT) == (entry.mode() & S_IFMT) &&
           there.st_mtim.tv_sec == entry.mtime().seconds() &&
           there.st_mtim.tv_nsec == static_cast<long>(entry.mtime().nanos()) &&
           (!S_ISREG(entry.mode()) || static_cast<uint64_t>(there.st_size) == entry.size());
  }

  // Has `create` make the entry under the name that it is given.
  Status CreateName(const backup::Entry& entry, int directory, const std::string& path,
                    const std::function<Status(const std::string&)>& create) {
    if (!entry.is_local()) {
      return create(entry.name());
    }
    const std::string& staged = request_.local_staging_name;
    if (remove(Reached(staged).c_str()) != 0 && errno != ENOENT) {  // of an interrupted run
      return ErrnoStatus("cannot create " + Shown(path), errno);
    }
    KVFS_RETURN_IF_ERROR(create(staged));
    if (renameat(directory, staged.c_str(), directory, entry.name().c_str()) != 0) {
      return ErrnoStatus("cannot create " + Shown(path), errno);
    }
    return Status::Ok();
  }

  Status MakeDirectory(const backup::Entry& entry, int directory, const std::string& path) {
    const auto checked = [&](int result) {
      return result == 0 ? Status::Ok() : ErrnoStatus("cannot create " + Shown(path), errno);
    };
    if (faccessat(directory, entry.name().c_str(), F_OK, AT_SYMLINK_NOFOLLOW) == 0) {
      return checked(fchmodat(directory, entry.name().c_str(), S_IRWXU, 0));
    }
    return CreateName(entry, directory, path, [&](const std::string& name) {
      return checked(mkdirat(directory, name.c_str(), S_IRWXU));
    });
  }

  Status LinkTo(const std::string& first, int directory, const backup::Entry& entry,
                const std::string& path, bool exists) {
    if (exists && unlinkat(directory, entry.name().c_str(), 0) != 0) {
      return ErrnoStatus("cannot replace " + Shown(path), errno);
    }
    return CreateName(entry, directory, path, [&](const std::string& name) {
      // From the topmost directory on: the first name may be longer than one path can be only where
      // this one is, too.
      if (linkat(levels_.front().fd.get(), first.c_str() + 1, directory, name.c_str(), 0) != 0) {
        return ErrnoStatus("cannot link " + Shown(path) + " to " + Shown(first), errno);
      }
      return Status::Ok();
    });
  }

  Status EnterDirectory(const backup::Entry& entry, const std::string& path, int directory,
                        const std::string& name) {
    Level level;
    level.fd = UniqueFd(
        openat(directory, name.c_str(),
               O_RDONLY | O_DIRECTORY | O_CLOEXEC | (entry.depth() == 0 ? 0 : O_NOFOLLOW)));
    if (level.fd.get() < 0) {
      return ErrnoStatus("cannot open " + Shown(path), errno);
    }
    level.entry = entry;
    level.path = path;
    levels_.push_back(std::move(level));
    return Status::Ok();
  }

  // Its attributes come when nothing is put into it any more.
  Status LeaveDirectory() {
    const Level level = std::move(levels_.back());
    levels_.pop_back();
    return SetAttributes(level.fd.get(), ".", level.entry, level.path);
  }

  Status Make(const backup::Entry& entry, int directory, const std::string& path) {
    const auto create = [&](const std::string& name) -> Status {
      return Checked(posix_sink::Create(directory, name, entry, &file_), "create", path);
    };
    KVFS_RETURN_IF_ERROR(CreateName(entry, directory, path, create));
    if (!S_ISREG(entry.mode())) {
      return SetAttributes(directory, entry.name(), entry, path);
    }
    file_entry_ = entry;
    file_path_ = path;
    counts_.bytes += entry.size();
    return WriteAt(0, entry.data());
  }

  Status WriteAt(uint64_t offset, ByteView bytes) {
    return Checked(posix_sink::Write(file_.get(), offset, bytes), "write", file_path_);
  }

  Status WriteChunks(const backup::Content& content) {
    if (leftover_.has_value()) {
      leftover_->contents.push_back(content);
      return Status::Ok();
    }
    if (file_.get() < 0) {
      return Status::Ok();  // of a file that was there
    }
    Sha256Digest id;
    for (size_t at = 0; at + id.size() <= content.hashes().size(); at += id.size()) {
      std::copy_n(content.hashes().begin() + static_cast<ptrdiff_t>(at), id.size(), id.begin());
      const uint64_t chunk = content.first() + at / id.size();
      if (id == Sha256Digest{} || chunk >= file_entry_.size() / kBackupChunkBytes + 1) {
        continue;
      }
      if (request_.is_cancelled != nullptr && *request_.is_cancelled) {
        return Status::Unavailable("interrupted; run the same command again to resume");
      }
      const auto bytes = repository_.Get(id);
      if (!bytes.ok()) {
        NoteDamage(Shown(file_path_));
        continue;
      }
      KVFS_RETURN_IF_ERROR(WriteAt(chunk * kBackupChunkBytes, *bytes));
    }
    return Status::Ok();
  }

  Status FinishFile() {
    if (leftover_.has_value()) {
      KVFS_RETURN_IF_ERROR(ReplaceLeftover());
    }
    if (file_.get() < 0) {
      return Status::Ok();
    }
    // Closed first: what close publishes has times of its own.
    const int closed = posix_sink::Close(std::exchange(file_, UniqueFd()), file_entry_.size());
    KVFS_RETURN_IF_ERROR(Checked(closed, "write", file_path_));
    return SetAttributes(levels_.back().fd.get(), file_entry_.name(), file_entry_, file_path_);
  }

  const LoadRequest& request_;
  const Repository& repository_;
  std::string marker_;
  std::vector<Level> levels_;
  UniqueFd file_;  // the one that content is written to; none: it has been there
  backup::Entry file_entry_;
  std::string file_path_;
  std::map<uint64_t, std::string> linked_;  // the first name of each
  std::optional<Leftover> leftover_;
  std::set<ino_t> replaced_;  // incomplete files with several names that were written anew
  LoadCounts counts_;
};

}  // namespace

Result<LoadCounts> Load(const LoadRequest& request, const Repository& repository) {
  KVFS_RETURN_IF_ERROR(Repository::CheckName(request.name));
  if (access(repository.FramesPath(request.name).c_str(), F_OK) != 0) {
    return Status::NotFound("there is no backup " + request.name + " in " + repository.path());
  }
  return Loader(request, repository).Run();
}

}  // namespace kvfs::tools
