#include "tools/backup/repository.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <sstream>
#include <tuple>

#include "kvcore/base/coding.h"
#include "kvcore/base/plural.h"
#include "kvcore/env/posix/posix_env.h"
#include "kvcore/env/posix/unique_fd.h"
#include "tools/backup/frames.h"
#include "tools/common/os/paths.h"
#include "tools/common/os/durable_files.h"

namespace kvfs::tools {
namespace {

namespace stdfs = std::filesystem;
using env::posix::UniqueFd;

constexpr char kFormatText[] = "kvfs backups 1\n";
constexpr char kBackupsName[] = "/backups/";
constexpr char kFramesSuffix[] = ".kvfsb";

std::string ReadText(const std::string& path) {
  const Result<std::string> text = ReadWholeFile(path);
  return text.ok() ? *text : "";
}

// Whatever has been written to the filesystem of `path` is on disk then.
Status SyncAll(const std::string& path) {
  const UniqueFd fd(open(path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (fd.get() < 0 || syncfs(fd.get()) != 0) {
    return ErrnoStatus("cannot sync " + path, errno);
  }
  return Status::Ok();
}

Result<Bytes> ReadChunkFile(const std::string& path) {
  const UniqueFd fd(open(path.c_str(), O_RDONLY | O_CLOEXEC));
  if (fd.get() < 0) {
    return ErrnoStatus("cannot open " + path, errno);
  }
  Bytes bytes(kBackupChunkBytes + 1, '\0');
  const ssize_t got = pread(fd.get(), bytes.data(), bytes.size(), 0);
  if (got < 0) {
    return ErrnoStatus("cannot read " + path, errno);
  }
  bytes.resize(static_cast<size_t>(got));
  return bytes;
}

// Calls take(path) for each file of a chunk.
template <typename Take>
Status ForEachChunk(const std::string& repository, Take take) {
  std::error_code error;
  for (auto at = stdfs::recursive_directory_iterator(repository + "/chunks", error);
       !error && at != stdfs::recursive_directory_iterator(); at.increment(error)) {
    if (at->is_regular_file(error)) {
      KVFS_RETURN_IF_ERROR(take(at->path().string()));
    }
  }
  return error ? Status::IoError("cannot read " + repository + "/chunks: " + error.message())
               : Status::Ok();
}

std::string NameOf(const std::string& path) { return path.substr(path.rfind('/') + 1); }

// Calls take(hash) for each chunk that the backup names, holes left out.
template <typename Take>
Status ForEachHash(const std::string& frames_path, Take take) {
  KVFS_ASSIGN_OR_RETURN(FrameReader reader, FrameReader::Open(frames_path));
  const Bytes hole(kHashBytes, '\0');
  backup::Frame frame;
  while (!frame.has_end()) {
    const Status read = reader.Read(&frame);
    if (!read.ok()) {
      return Status::Corruption(frames_path + " is damaged or truncated");
    }
    const std::string& hashes = frame.content().hashes();
    for (size_t at = 0; at + kHashBytes <= hashes.size(); at += kHashBytes) {
      const ByteView hash = ByteView(hashes).substr(at, kHashBytes);
      if (hash != hole) {
        take(hash);
      }
    }
  }
  return Status::Ok();
}

}  // namespace

Result<std::unique_ptr<Repository>> Repository::Open(const std::string& path, bool write) {
  std::unique_ptr<Repository> repository(new Repository(path));
  const std::string format = path + "/FORMAT";
  if (ReadText(format) != kFormatText) {
    std::error_code error;
    const bool exists = stdfs::exists(path, error);
    if (exists && !stdfs::is_empty(path, error)) {
      return Status::InvalidArgument(
          path + " is not empty and is not a backup repository that this version of kvfs can read");
    }
    if (!write) {
      return Status::NotFound("there are no backups in " + path);
    }
    KVFS_RETURN_IF_ERROR(MakeDirectories(path));
    std::ofstream(format) << kFormatText;
    if (ReadText(format) != kFormatText) {
      return Status::IoError("cannot write " + format);
    }
  }
  if (write) {
    KVFS_RETURN_IF_ERROR(MakeDirectories(path + "/chunks"));
    KVFS_RETURN_IF_ERROR(MakeDirectories(path + "/backups"));
    env::posix::PosixFileSystem files;
    KVFS_ASSIGN_OR_RETURN(repository->lock_,
                          files.LockFile(path + "/LOCK", "process " + std::to_string(getpid())));
  }
  return repository;
}

std::string Repository::ChunkPath(const Sha256Digest& id) const {
  const std::string name = ToHex(AsBytes(id));
  return path_ + "/chunks/" + name.substr(0, 2) + "/" + name;
}

bool Repository::Has(const Sha256Digest& id) const {
  return access(ChunkPath(id).c_str(), F_OK) == 0;
}

Status Repository::Put(const Sha256Digest& id, ByteView bytes) {
  const std::string path = ChunkPath(id);
  const std::string unfinished = path_ + "/chunks/unfinished";
  const auto write = [&]() -> int {
    const UniqueFd fd(
        open(unfinished.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, S_IRUSR | S_IWUSR));
    if (fd.get() < 0) {
      return errno;
    }
    size_t written = 0;
    while (written < bytes.size()) {
      const ssize_t done = ::write(fd.get(), bytes.data() + written, bytes.size() - written);
      if (done < 0 && errno != EINTR) {
        return errno;
      }
      written += done > 0 ? static_cast<size_t>(done) : 0;
    }
    return 0;
  };
  if (const int error = write(); error != 0) {
    return ErrnoStatus("cannot write " + unfinished, error);
  }
  if (rename(unfinished.c_str(), path.c_str()) != 0) {
    if (errno == ENOENT) {
      KVFS_RETURN_IF_ERROR(MakeDirectories(path.substr(0, path.rfind('/'))));
    }
    if (rename(unfinished.c_str(), path.c_str()) != 0) {
      return ErrnoStatus("cannot write " + path, errno);
    }
  }
  return Status::Ok();
}

Result<Bytes> Repository::Get(const Sha256Digest& id) const {
  KVFS_ASSIGN_OR_RETURN(Bytes bytes, ReadChunkFile(ChunkPath(id)));
  if (Sha256(bytes) != id) {
    return Status::Corruption(ChunkPath(id) + " is damaged: checksum mismatch");
  }
  return bytes;
}

// RUNNING names the boot of the machine: as long as that is the same, what was written is there.
Result<bool> Repository::BeginWriting() {
  const std::string marker = path_ + "/RUNNING";
  const std::string boot = ReadText("/proc/sys/kernel/random/boot_id");
  const std::string before = ReadText(marker);
  const bool has_crashed = !before.empty() && before != boot;
  if (has_crashed) {
    struct stat since {};
    if (stat(marker.c_str(), &since) != 0) {
      return ErrnoStatus("cannot access " + marker, errno);
    }
    KVFS_RETURN_IF_ERROR(ForEachChunk(path_, [&](const std::string& path) {
      struct stat attr {};
      if (stat(path.c_str(), &attr) != 0 || attr.st_mtim.tv_sec < since.st_mtim.tv_sec) {
        return Status::Ok();
      }
      const auto bytes = ReadChunkFile(path);
      if (!bytes.ok() || ToHex(AsBytes(Sha256(*bytes))) != NameOf(path)) {
        unlink(path.c_str());
      }
      return Status::Ok();
    }));
    unlink(UnfinishedPath().c_str());
  }
  if (before.empty() || has_crashed) {
    std::ofstream(marker) << boot;
    KVFS_RETURN_IF_ERROR(SyncAll(path_));
  }
  return !before.empty() && !has_crashed;
}

Status Repository::FinishWriting() {
  KVFS_RETURN_IF_ERROR(SyncAll(path_));
  if (unlink((path_ + "/RUNNING").c_str()) != 0 && errno != ENOENT) {
    return ErrnoStatus("cannot remove " + path_ + "/RUNNING", errno);
  }
  return Status::Ok();
}

std::vector<std::string> Repository::Names() const {
  std::vector<std::string> names;
  std::error_code error;
  for (const auto& entry : stdfs::directory_iterator(path_ + "/backups", error)) {
    const std::string name = entry.path().filename().string();
    if (name.ends_with(kFramesSuffix)) {
      names.push_back(name.substr(0, name.size() - (sizeof kFramesSuffix - 1)));
    }
  }
  std::sort(names.begin(), names.end());
  return names;
}

std::string Repository::Latest() const {
  // Copying a repository changes the mtimes, so they only order backups of the same second.
  std::string latest;
  std::tuple<int64_t, int64_t, int64_t> latest_time{};
  for (const std::string& name : Names()) {
    struct stat attr {};
    if (stat(FramesPath(name).c_str(), &attr) != 0) {
      continue;
    }
    auto reader = FrameReader::Open(FramesPath(name));
    backup::Frame frame;
    const bool has_header = reader.ok() && reader->Read(&frame).ok() && frame.has_header();
    const std::tuple<int64_t, int64_t, int64_t> time{
        has_header ? frame.header().taken_seconds() : attr.st_mtim.tv_sec, attr.st_mtim.tv_sec,
        attr.st_mtim.tv_nsec};
    if (time >= latest_time) {
      latest = name;
      latest_time = time;
    }
  }
  return latest;
}

Status Repository::CheckName(const std::string& name) {
  constexpr size_t kLongest = 200;
  if (name.empty() || name.size() > kLongest || name.front() == '.' ||
      name.find('/') != std::string::npos || name.find('\0') != std::string::npos) {
    return Status::InvalidArgument("invalid backup name '" + name + "'; a name has 1 to " +
                                   std::to_string(kLongest) +
                                   " bytes, contains no '/' and does not start with '.'");
  }
  return Status::Ok();
}

std::string Repository::FramesPath(const std::string& name) const {
  return path_ + kBackupsName + name + kFramesSuffix;
}

std::string Repository::UnfinishedPath() const {
  return path_ + kBackupsName + std::string("unfinished");
}

Result<uint64_t> Repository::Remove(const std::string& name) {
  KVFS_RETURN_IF_ERROR(CheckName(name));
  const std::vector<std::string> names = Names();
  if (std::find(names.begin(), names.end(), name) == names.end()) {
    return Status::NotFound("there is no backup " + name + " in " + path_);
  }
  // Eight bytes of each name: where two agree in them one chunk too many stays.
  std::vector<uint64_t> needed;
  std::string unreadable;
  for (const std::string& other : names) {
    const auto need = [&](ByteView hash) { needed.push_back(DecodeFixed64(hash.data())); };
    if (other != name && !ForEachHash(FramesPath(other), need).ok()) {
      unreadable = other;
    }
  }
  if (!unreadable.empty() && ForEachHash(FramesPath(name), [](ByteView) {}).ok()) {
    return Status::Corruption("the backup " + unreadable + " is damaged, so " + name +
                              " may be the only good copy. Nothing was removed. Remove " +
                              unreadable + " first.");
  }
  if (unlink(FramesPath(name).c_str()) != 0) {
    return ErrnoStatus("cannot remove " + FramesPath(name), errno);
  }
  if (!unreadable.empty()) {
    return uint64_t{0};
  }
  // A crash must not bring the backup back without its chunks.
  KVFS_RETURN_IF_ERROR(SyncAll(path_));
  return Prune(std::move(needed));
}

Result<uint64_t> Repository::Prune(std::vector<uint64_t> needed) {
  std::sort(needed.begin(), needed.end());
  needed.erase(std::unique(needed.begin(), needed.end()), needed.end());
  uint64_t freed = 0;
  KVFS_RETURN_IF_ERROR(ForEachChunk(path_, [&](const std::string& path) {
    const std::string name = NameOf(path);
    uint64_t head = 0;
    char* const bytes = reinterpret_cast<char*>(&head);
    for (size_t i = 0; i < sizeof head && 2 * i + 1 < name.size(); ++i) {
      bytes[i] = static_cast<char>(std::strtoul(name.substr(2 * i, 2).c_str(), nullptr, 16));
    }
    struct stat attr {};
    if (!std::binary_search(needed.begin(), needed.end(), head) && stat(path.c_str(), &attr) == 0) {
      if (unlink(path.c_str()) != 0) {
        return ErrnoStatus("cannot remove " + path, errno);
      }
      freed += static_cast<uint64_t>(attr.st_size);
    }
    return Status::Ok();
  }));
  return freed;
}

Result<Repository::Checked> Repository::Verify(
    const std::function<bool(const Checked&)>& go_on) const {
  Checked checked;
  KVFS_RETURN_IF_ERROR(ForEachChunk(path_, [&](const std::string& /*path*/) {
    ++checked.all_chunks;
    return Status::Ok();
  }));
  KVFS_RETURN_IF_ERROR(ForEachChunk(path_, [&](const std::string& path) {
    if (NameOf(path) == "unfinished") {
      return Status::Ok();
    }
    const auto bytes = ReadChunkFile(path);
    if (!bytes.ok()) {
      checked.problems.push_back({path, bytes.error().message()});
    } else if (ToHex(AsBytes(Sha256(*bytes))) != NameOf(path)) {
      checked.problems.push_back({path, "checksum mismatch"});
    } else {
      checked.bytes += bytes->size();
    }
    ++checked.chunks;
    return go_on && !go_on(checked) ? Status::Unavailable("interrupted") : Status::Ok();
  }));
  for (const std::string& name : Names()) {
    uint64_t missing = 0;
    const Status read = ForEachHash(FramesPath(name), [&](ByteView hash) {
      Sha256Digest id;
      std::copy(hash.begin(), hash.end(), id.begin());
      missing += Has(id) ? 0 : 1;
    });
    if (!read.ok()) {
      checked.problems.push_back({FramesPath(name), "the file list is damaged or truncated"});
    } else if (missing > 0) {
      checked.problems.push_back(
          {FramesPath(name), Plural(missing, "chunk is", "chunks are") + " missing"});
    }
    ++checked.backups;
  }
  return checked;
}

}  // namespace kvfs::tools
