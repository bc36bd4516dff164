#include "tools/mount/folder/folder_swap.h"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>

#include <filesystem>
#include <fstream>
#include <thread>

#include "kvcore/base/plural.h"
#include "tools/admin/connect/ask.h"
#include "tools/admin/connect/locate.h"
#include "tools/common/cli/size.h"
#include "tools/common/cli/terminal.h"
#include "tools/common/os/durable_files.h"
#include "tools/common/os/mounts.h"
#include "tools/common/os/paths.h"
#include "tools/import/import_command.h"
#include "tools/mount_daemon/options/folder_mark.h"

namespace kvfs::tools {

namespace {

namespace stdfs = std::filesystem;

// Returns what changes with the entry and is the same for its copy, or "" if there is none.
std::string StampOf(const struct stat& attr) {
  return S_ISDIR(attr.st_mode)
             ? "directory"
             : std::to_string(attr.st_size) + " " + std::to_string(attr.st_mtim.tv_sec) + " " +
                   std::to_string(attr.st_mtim.tv_nsec);
}

std::string StampAt(const std::string& path) {
  struct stat attr{};
  return lstat(path.c_str(), &attr) == 0 ? StampOf(attr) : "";
}

// The log has three fields for each entry, each ended by a zero byte.
void TakeBackOutdated(const ImportJob& job, const std::string& log) {
  std::ifstream in(log);
  std::vector<std::string> outdated;
  for (std::string path, placed, stamp; std::getline(in, path, '\0') &&
                                        std::getline(in, placed, '\0') &&
                                        std::getline(in, stamp, '\0');) {
    // A copy that another machine has changed is no longer ours to remove.
    if (StampAt(job.source + path) != stamp && StampAt(job.destination + placed) == stamp) {
      outdated.push_back(job.destination + placed);
    }
  }
  for (; !outdated.empty(); outdated.pop_back()) {
    std::error_code error;
    stdfs::remove(outdated.back(), error);  // what stays is kept beside the new version
  }
}

}  // namespace

bool PathExists(const std::string& path) {
  struct stat attr{};
  return lstat(path.c_str(), &attr) == 0 || errno == ENOTCONN;
}

Status MoveFolder(const std::string& from, const std::string& to) {
  if (renameat2(AT_FDCWD, from.c_str(), AT_FDCWD, to.c_str(), RENAME_NOREPLACE) != 0 &&
      (errno != EINVAL || PathExists(to) || rename(from.c_str(), to.c_str()) != 0)) {
    return ErrnoStatus("cannot move " + from + " to " + to, errno);
  }
  return SyncParent(to);
}

Result<env::posix::UniqueFd> LockBeside(const std::string& folder) {
  const std::string parent = stdfs::path(folder).parent_path();
  env::posix::UniqueFd lock(open(parent.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (!lock.valid() || access(parent.c_str(), W_OK) != 0) {
    return ErrnoStatus("cannot replace " + folder + " in " + parent, errno);
  }
  if (flock(lock.get(), LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK) {
    return Status::Busy("another `kvfs adopt` or `kvfs leave` is running in " + parent +
                        "; wait for it");
  }
  return lock;
}

Status MakeHidden(const MountPlaces& hidden) {
  KVFS_RETURN_IF_ERROR(MakeDirectories(hidden.mountpoint));
  return BareFolder(hidden.mountpoint).WriteMark({.id = "0", .path = hidden.data_directory});
}

Result<std::string> StoreOfHidden(const std::string& mountpoint) {
  if (MountAt(ReadMounts(), mountpoint).has_value()) {
    return StoreOfFile(mountpoint);
  }
  KVFS_ASSIGN_OR_RETURN(const auto mark, BareFolder(mountpoint).ReadMark());
  return mark.has_value() ? mark->path : "";
}

Status ForEachFile(const std::string& folder,
                   const std::function<Status(const std::string&, uint64_t)>& visit) {
  std::error_code error;
  std::string path = folder;
  // The import reports such a directory, unless it is ignored.
  const auto options = stdfs::directory_options::skip_permission_denied;
  for (stdfs::recursive_directory_iterator entry(folder, options, error), end;
       !error && entry != end; entry.increment(error)) {
    path = entry->path();
    if (struct stat attr{}; lstat(path.c_str(), &attr) == 0 && S_ISREG(attr.st_mode)) {
      constexpr uint64_t kBlockBytes = 512;  // holes take no space
      const uint64_t size = std::min<uint64_t>(attr.st_size, attr.st_blocks * kBlockBytes);
      KVFS_RETURN_IF_ERROR(visit(path.substr(folder.size()), size));
    }
  }
  return error ? ErrnoStatus("cannot list " + path, error.value()) : Status::Ok();
}

Status CheckHoldsNothingOfKvfs(const std::string& folder) {
  return ForEachFile(folder, [&folder](const std::string& path, uint64_t /*size*/) {
    const stdfs::path file = folder + path;
    const std::string directory = file.parent_path();
    const bool is_of_kvfs = (file.filename() == kMarkName && directory != folder) ||
                            (file.filename() == "FORMAT" && PathExists(directory + "/kvfs.log"));
    return is_of_kvfs ? Status::InvalidArgument(directory + " is a folder or a store of kvfs, " +
                                                "which must not be synced; move it out first")
                      : Status::Ok();
  });
}

Status RemoveTree(const std::string& path) {
  std::error_code error;
  const auto open_up = [](const stdfs::path& entry) {
    if (std::error_code refused; is_directory(symlink_status(entry, refused))) {
      permissions(entry, stdfs::perms::owner_all, stdfs::perm_options::add, refused);
    }
  };
  open_up(path);
  if (is_directory(stdfs::symlink_status(path, error))) {
    for (stdfs::recursive_directory_iterator entry(path, error), end; !error && entry != end;
         entry.increment(error)) {
      open_up(entry->path());
    }
  }
  stdfs::remove_all(path, error);
  return error ? ErrnoStatus("cannot remove " + path, error.value()) : Status::Ok();
}

Result<uint64_t> CheckRoomFor(const std::string& folder, const std::string& target) {
  constexpr uint64_t kBytesPerFile = 2048;
  constexpr uint64_t kSpareBytes = 128U << 20;  // a store's reserve and logs
  uint64_t bytes = 0;
  uint64_t needed = kSpareBytes;
  KVFS_RETURN_IF_ERROR(ForEachFile(folder, [&](const std::string& /*path*/, uint64_t size) {
    bytes += size;
    needed += size + size / 32 + kBytesPerFile;
    return Status::Ok();
  }));
  stdfs::path existing(target);
  while (!PathExists(existing)) {
    existing = existing.parent_path();
  }
  std::error_code error;
  if (const uint64_t free = stdfs::space(existing, error).available; !error && free < needed) {
    return Status::NoSpace("the copy of " + folder + " needs about " + FormatSize(needed) + " in " +
                           existing.string() + ", which has " + FormatSize(free) + " free");
  }
  return bytes;
}

Result<ImportTotals> CopyAndVerify(ImportJob job, const std::string& log, uint64_t bytes,
                                   const std::function<Status()>& settle) {
  constexpr int kRuns = 3;
  std::ofstream made(log, std::ios::app);
  job.on_create = [&made](const std::string& path, const std::string& placed,
                          const struct stat& attr) {
    made << path << '\0' << placed << '\0' << StampOf(attr) << '\0' << std::flush;
  };
  ImportTotals first;
  for (int run = 0; run < kRuns; ++run) {
    if (!made.good()) {
      return ErrnoStatus("cannot write " + log, errno);
    }
    TakeBackOutdated(job, log);
    ImportTotals totals;
    KVFS_RETURN_IF_ERROR(
        ImportWithProgress(job, run == 0 ? "copying: " : "verifying: ", bytes, &totals));
    if (totals.failed > 0) {
      return Status::IoError(Plural(totals.failed, "entry", "entries") + " could not be copied");
    }
    if (run == 0) {
      first = totals;
    } else if (totals.copied == 0) {
      return first;
    }
    KVFS_RETURN_IF_ERROR(settle());
  }
  return Status::Busy("the files keep changing; stop the programs that write them");
}

std::string UnusedPath(std::string wanted) {
  while (PathExists(wanted)) {
    wanted += "+";
  }
  return wanted;
}

Status ClearPlace(const std::string& folder) {
  KVFS_RETURN_IF_ERROR(BareFolder(folder).RemoveMark());
  if (rmdir(folder.c_str()) == 0 || errno == ENOENT) {
    return Status::Ok();
  }
  const std::string aside = UnusedPath(folder + ".written-meanwhile");
  KVFS_RETURN_IF_ERROR(MoveFolder(folder, aside));
  PrintLine("a program wrote to " + folder + " while nothing was mounted there; that is now in " +
            aside);
  return Status::Ok();
}

Result<bool> ReachesFullMachine(const std::string& data_directory) {
  ops::AdminRequest request;
  request.mutable_journal();
  KVFS_ASSIGN_OR_RETURN(const auto peers, Ask(data_directory, request));
  request.mutable_cache()->set_action(admin::CacheRequest::PROGRESS);
  KVFS_ASSIGN_OR_RETURN(const auto roles, Ask(data_directory, request));
  if (peers.journal().is_paused()) {
    return Status::Unavailable("sync is paused");
  }
  return std::ranges::any_of(peers.journal().peers(), [&roles](const admin::JournalPeer& peer) {
    return peer.is_reachable() &&
           !std::ranges::contains(roles.cache().thin_nodes(), peer.node_id());
  });
}

void AwaitFullMachine(const std::string& data_directory) {
  const auto deadline = std::chrono::steady_clock::now() + std::chrono::seconds(40);  // of a tunnel
  while (std::chrono::steady_clock::now() < deadline) {
    if (const Result<bool> reaches = ReachesFullMachine(data_directory);
        !reaches.ok() || *reaches) {
      return;
    }
    std::this_thread::sleep_for(std::chrono::milliseconds(50));
  }
}

}  // namespace kvfs::tools
