#include "tools/common/os/paths.h"

#include <pwd.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <string_view>

#include "tools/common/os/durable_files.h"

namespace kvfs::tools {
namespace {

namespace stdfs = std::filesystem;

Result<std::string> FromError(const std::string& path, const std::error_code& error) {
  return Status::IoError(path + ": " + error.message());
}

// The kernel takes a directory for deleted once another machine's change has invalidated its name,
// as a union does. getcwd(3) then fails, although the path still leads to the directory.
stdfs::path WorkingDirectory(std::error_code* error) {
  stdfs::path directory = stdfs::current_path(*error);
  if (*error != std::errc::no_such_file_or_directory) {
    return directory;
  }
  constexpr std::string_view kMark = " (deleted)";
  std::error_code unreadable;
  const std::string link = stdfs::read_symlink("/proc/self/cwd", unreadable);
  if (link.starts_with('/') && link.ends_with(kMark)) {
    error->clear();
    directory = link.substr(0, link.size() - kMark.size());
  }
  return directory;
}

}  // namespace

Result<std::string> DefaultDataDirectory(uid_t uid) {
  if (uid == 0) {
    return std::string("/var/lib/kvfs");
  }
  const char* data_home = std::getenv("XDG_DATA_HOME");
  if (data_home != nullptr && data_home[0] == '/') {
    return std::string(data_home) + "/kvfs";
  }
  const char* home = std::getenv("HOME");
  if (home == nullptr || home[0] != '/') {
    return Status::InvalidArgument(
        "neither XDG_DATA_HOME nor HOME is set; pass the data directory with --data DIR");
  }
  return std::string(home) + "/.local/share/kvfs";
}

std::string ExpandHome(const std::string& path) {
  if (!path.starts_with('~') || access(path.c_str(), F_OK) == 0) {
    return path;
  }
  const size_t slash = std::min(path.find('/'), path.size());
  const std::string user = path.substr(1, slash - 1);
  const char* const home = std::getenv("HOME");
  if (user.empty() && home != nullptr && home[0] == '/') {
    return home + path.substr(slash);
  }
  passwd entry{};
  passwd* found = nullptr;
  std::array<char, 4096> buffer{};
  if (user.empty()) {
    getpwuid_r(geteuid(), &entry, buffer.data(), buffer.size(), &found);
  } else {
    getpwnam_r(user.c_str(), &entry, buffer.data(), buffer.size(), &found);
  }
  return found == nullptr ? path : entry.pw_dir + path.substr(slash);
}

Result<std::string> AbsolutePath(const std::string& path) {
  std::error_code error;
  const stdfs::path absolute =
      path.starts_with('/') ? stdfs::path(path) : WorkingDirectory(&error) / path;
  if (error) {
    return FromError(path, error);
  }
  return absolute.lexically_normal().string();
}

Result<std::string> CanonicalPath(const std::string& path) {
  if (path.empty()) {
    return Status::InvalidArgument("the path is empty");
  }
  KVFS_ASSIGN_OR_RETURN(stdfs::path absolute, AbsolutePath(ExpandHome(path)));
  std::error_code error;
  if (absolute.filename().empty() && absolute != absolute.root_path()) {
    absolute = absolute.parent_path();  // a trailing slash
  }
  if (absolute == absolute.root_path()) {
    return absolute.string();
  }
  stdfs::path parent = stdfs::weakly_canonical(absolute.parent_path(), error);
  if (error) {
    return FromError(path, error);
  }
  return (parent / absolute.filename()).string();
}

Result<std::string> ResolvedPath(const std::string& path) {
  KVFS_ASSIGN_OR_RETURN(std::string absolute, CanonicalPath(path));
  std::error_code error;
  stdfs::path resolved = stdfs::weakly_canonical(absolute, error);
  if (error) {
    return FromError(path, error);
  }
  return resolved.string();
}

bool IsWithin(const std::string& path, const std::string& directory) {
  if (directory == "/") {
    return true;
  }
  return path.starts_with(directory) &&
         (path.size() == directory.size() || path[directory.size()] == '/');
}

std::string EscapedPath(const std::string& path) {
  std::string name;
  for (const char c : path.substr(path.starts_with('/') ? 1 : 0)) {
    name += c == '/' ? "-" : c == '-' ? "%2d" : c == '%' ? "%25" : std::string(1, c);
  }
  return name.empty() ? "-" : name;
}

Status MakeDirectories(const std::string& path) {
  for (size_t end = path.find('/', 1);; end = path.find('/', end + 1)) {
    const std::string part = path.substr(0, end);
    if (mkdir(part.c_str(), 0700) == 0) {
      KVFS_RETURN_IF_ERROR(SyncParent(part));
    } else if (errno != EEXIST) {
      const int error = errno;
      struct stat attr {};
      if (stat(part.c_str(), &attr) != 0) {  // it may exist on a read-only disk
        return ErrnoStatus("cannot create the directory " + part, error);
      }
    }
    if (end == std::string::npos) {
      break;
    }
  }
  struct stat attr {};
  if (stat(path.c_str(), &attr) != 0) {
    return ErrnoStatus("cannot access " + path, errno);
  }
  if (!S_ISDIR(attr.st_mode)) {
    return Status::InvalidArgument(path + " is not a directory");
  }
  return Status::Ok();
}

Status CheckCanMakeDirectory(const std::string& path) {
  KVFS_ASSIGN_OR_RETURN(stdfs::path existing, ResolvedPath(path));
  struct stat attr {};
  while (stat(existing.c_str(), &attr) != 0 && existing != existing.root_path()) {
    existing = existing.parent_path();
  }
  if (!S_ISDIR(attr.st_mode)) {
    return Status::InvalidArgument(existing.string() + " is not a directory");
  }
  return access(existing.c_str(), W_OK | X_OK) == 0
             ? Status::Ok()
             : ErrnoStatus("cannot write to " + existing.string(), errno);
}

Status ErrnoStatus(const std::string& what, int error) {
  const Code code = error == ENOENT   ? Code::kNotFound
                    : error == ENOSPC ? Code::kNoSpace
                    : error == EROFS  ? Code::kReadOnly
                    : error == EBUSY  ? Code::kBusy
                                      : Code::kIoError;
  return Status(code, what + ": " + std::strerror(error));
}

}  // namespace kvfs::tools
