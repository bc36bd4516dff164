#include "tools/admin/commands/files/trash_commands.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <filesystem>
#include <set>
#include <tuple>
#include <vector>

#include "fs/subtrees/trash_hour.h"
#include "fs/subtrees/trash_version.h"
#include "kvcore/base/plural.h"
#include "tools/admin/commands/common/standard_error.h"
#include "tools/admin/connect/ask.h"
#include "tools/admin/connect/locate.h"
#include "tools/admin/render/print.h"
#include "tools/common/cli/size.h"
#include "tools/common/cli/table.h"
#include "tools/common/cli/terminal.h"
#include "tools/common/os/paths.h"

namespace kvfs::tools {
namespace {

namespace stdfs = std::filesystem;
using nlohmann::json;

struct KeptFile {
  std::string hour;      // in which it was deleted
  std::string path;      // where it was, from the mount point; "~2" and so on behind later versions
  std::string original;  // without that
  int version = 1;
  std::string kept_at;
  uint64_t size = 0;
};

struct Place {
  std::string mountpoint;
  std::string inside;  // "/" or what is asked for

  std::string trash() const { return mountpoint + "/.trash"; }
};

Result<Place> PlaceOf(const std::string& path) {
  KVFS_ASSIGN_OR_RETURN(const std::string canonical, CanonicalPath(path));
  Place place;
  place.mountpoint = MountPointOf(canonical);
  place.inside = PathInMount(canonical);
  KVFS_RETURN_IF_ERROR(StoreOfFile(place.mountpoint).status());
  return place;
}

// A file of this name that was deleted for the Nth time within the hour ends in "~N".
void ReadVersion(KeptFile* file) {
  const size_t tilde = file->path.rfind('~');
  file->original = file->path;
  if (!fs::HasVersionSuffix(file->path)) {
    return;
  }
  const std::string first = file->kept_at.substr(0, file->kept_at.rfind('~'));
  // Otherwise a mount before 0.3 may have kept a file that was called so.
  if (fs::HasVersionSuffix(first) || access(first.c_str(), F_OK) == 0) {
    file->original = file->path.substr(0, tilde);
    file->version = std::stoi(file->path.substr(tilde + 1));
  }
}

// Returns the directories that the mount made in the trash. Follows no symbolic link, because one
// could lead to files that were never deleted.
Result<std::vector<stdfs::path>> HourDirectories(const Place& place) {
  std::vector<stdfs::path> hours;
  std::error_code error;
  if (!stdfs::is_directory(stdfs::symlink_status(place.trash(), error))) {
    return hours;
  }
  for (auto at = stdfs::directory_iterator(place.trash(), error);
       !error && at != stdfs::directory_iterator(); at.increment(error)) {
    if (fs::IsTrashHour(at->path().filename().string()) &&
        stdfs::is_directory(at->symlink_status(error))) {
      hours.push_back(at->path());
    }
  }
  if (error) {
    return Status::IoError("cannot read " + place.trash() + ": " + error.message());
  }
  return hours;
}

// Removes `top` and the directories below it, as far as they hold no files.
void RemoveEmptyDirectories(const stdfs::path& top) {
  std::vector<stdfs::path> directories{top};
  std::error_code error;
  for (auto at = stdfs::recursive_directory_iterator(top, error);
       !error && at != stdfs::recursive_directory_iterator(); at.increment(error)) {
    if (stdfs::is_directory(at->symlink_status(error))) {
      directories.push_back(at->path());
    }
  }
  std::for_each(directories.rbegin(), directories.rend(),
                [](const stdfs::path& directory) { rmdir(directory.c_str()); });
}

// The latest first.
Result<std::vector<KeptFile>> Find(const Place& place) {
  std::vector<KeptFile> found;
  std::error_code error;
  KVFS_ASSIGN_OR_RETURN(const auto hours, HourDirectories(place));
  for (const stdfs::path& hour : hours) {
    const std::string top = hour.string();
    for (auto at = stdfs::recursive_directory_iterator(top, error);
         !error && at != stdfs::recursive_directory_iterator(); at.increment(error)) {
      if (!stdfs::is_regular_file(at->symlink_status(error))) {
        continue;
      }
      KeptFile file;
      file.hour = hour.filename().string();
      file.kept_at = at->path().string();
      file.path = file.kept_at.substr(top.size());
      file.size = at->file_size(error);
      ReadVersion(&file);
      if (IsWithin(file.original, place.inside)) {
        found.push_back(std::move(file));
      }
    }
  }
  if (error) {
    return Status::IoError("cannot read " + place.trash() + ": " + error.message());
  }
  std::sort(found.begin(), found.end(), [](const KeptFile& a, const KeptFile& b) {
    return std::tie(b.hour, a.original, b.version) < std::tie(a.hour, b.original, a.version);
  });
  return found;
}

// Where the directory has a quota, nothing can be moved into it: there it is a clone.
Status MoveBack(const Place& place, const KeptFile& file) {
  const std::string target = place.mountpoint + file.original;
  // Another program or mount may have made the file since the caller looked.
  if (renameat2(AT_FDCWD, file.kept_at.c_str(), AT_FDCWD, target.c_str(), RENAME_NOREPLACE) == 0) {
    return Status::Ok();
  }
  if (errno != EXDEV) {
    return ErrnoStatus("cannot move " + file.kept_at + " to " + target, errno);
  }
  KVFS_ASSIGN_OR_RETURN(const std::string data, StoreOfFile(place.mountpoint));
  ops::AdminRequest request;
  request.mutable_clone()->set_from(PathInMount(file.kept_at));
  request.mutable_clone()->set_to(file.original);
  KVFS_RETURN_IF_ERROR(Ask(data, request).status());
  return unlink(file.kept_at.c_str()) == 0 ? Status::Ok()
                                           : ErrnoStatus("cannot delete " + file.kept_at, errno);
}

}  // namespace

Result<int> TrashListCommand(const AdminFlags& flags, const std::string& path) {
  KVFS_ASSIGN_OR_RETURN(const Place place, PlaceOf(path));
  KVFS_ASSIGN_OR_RETURN(const auto files, Find(place));
  json list = json::array();
  std::vector<std::vector<std::string>> rows;
  uint64_t bytes = 0;
  for (const KeptFile& file : files) {
    bytes += file.size;
    list.push_back({{"hour", file.hour},
                    {"path", place.mountpoint + file.original},
                    {"kept_at", file.kept_at},
                    {"bytes", file.size}});
    rows.push_back({file.hour, FormatSize(file.size), place.mountpoint + file.original});
  }
  if (flags.json) {
    PrintJson({{"files", list}, {"bytes", bytes}});
  } else if (rows.empty()) {
    PrintToStderr("nothing from " + path +
                  " is in the trash; deleted files are kept only by a mount with -o trash=DAYS");
  } else {
    PrintText(FormatTable({"DELETED (UTC)", "SIZE", "FILE"}, rows));
    PrintLine(Plural(rows.size(), "file") + ", " + FormatSize(bytes));
  }
  return kExitOk;
}

Result<int> TrashRestoreCommand(const AdminFlags& flags, const std::string& path) {
  KVFS_ASSIGN_OR_RETURN(const Place place, PlaceOf(path));
  KVFS_ASSIGN_OR_RETURN(const auto files, Find(place));
  if (files.empty()) {
    return Status::NotFound("nothing from " + path +
                            " is in the trash; see `kvfs-admin trash list " + place.mountpoint +
                            "`");
  }
  std::set<std::string> seen;
  json restored = json::array();
  json in_the_way = json::array();
  for (const KeptFile& file : files) {
    if (!seen.insert(file.original).second) {
      continue;  // an older version
    }
    const std::string target = place.mountpoint + file.original;
    struct stat there {};
    if (lstat(target.c_str(), &there) == 0) {
      in_the_way.push_back(target);
      PrintToStderr(target + " already exists and was not replaced; the deleted version stays at " +
                    file.kept_at);
      continue;
    }
    KVFS_RETURN_IF_ERROR(MakeDirectories(target.substr(0, target.rfind('/'))));
    KVFS_RETURN_IF_ERROR(MoveBack(place, file));
    restored.push_back(target);
    if (!flags.json) {
      PrintRaw(target + "\n");
    }
  }
  if (flags.json) {
    PrintJson({{"restored", restored}, {"in_the_way", in_the_way}});
  }
  return in_the_way.empty() ? kExitOk : kExitProblems;
}

Result<int> TrashEmptyCommand(const AdminFlags& flags, const std::string& path) {
  KVFS_ASSIGN_OR_RETURN(const Place place, PlaceOf(path));
  KVFS_ASSIGN_OR_RETURN(const auto files, Find(place));
  uint64_t bytes = 0;
  json removed = json::array();
  for (const KeptFile& file : files) {
    if (unlink(file.kept_at.c_str()) != 0 && errno != ENOENT) {
      return ErrnoStatus("cannot delete " + file.kept_at, errno);
    }
    bytes += file.size;
    removed.push_back(file.kept_at);
    if (!flags.json) {
      PrintLine("removed " + file.kept_at);
    }
  }
  if (place.inside == "/") {
    KVFS_ASSIGN_OR_RETURN(const auto hours, HourDirectories(place));
    std::for_each(hours.begin(), hours.end(), RemoveEmptyDirectories);
  }
  if (flags.json) {
    PrintJson({{"files", files.size()}, {"bytes", bytes}, {"removed", removed}});
  } else {
    PrintLine(Plural(files.size(), "file") + ", " + FormatSize(bytes) + " deleted");
  }
  return kExitOk;
}

}  // namespace kvfs::tools
