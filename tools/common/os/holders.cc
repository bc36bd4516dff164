#include "tools/common/os/holders.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>

#include <algorithm>
#include <charconv>
#include <filesystem>
#include <fstream>
#include <map>
#include <set>
#include <sstream>

#include "tools/common/os/paths.h"

namespace kvfs::tools {
namespace {

namespace stdfs = std::filesystem;

constexpr std::string_view kWorkingDirectory = "working directory ";

// Something that a process holds.
struct Use {
  pid_t pid = 0;
  std::string_view kind;
  ino_t inode = 0;
  std::string path;  // as the process sees it, or below the tree
};

std::string TargetOf(const stdfs::path& link) {
  std::error_code error;
  return stdfs::read_symlink(link, error);
}

stdfs::path DirectoryOf(pid_t pid) { return "/proc/" + std::to_string(pid); }

// A process may end at any time, so errors only end the list.
std::vector<stdfs::path> EntriesOf(const stdfs::path& directory) {
  std::vector<stdfs::path> entries;
  std::error_code error;
  for (stdfs::directory_iterator entry(directory, error), end; !error && entry != end;
       entry.increment(error)) {
    entries.push_back(entry->path());
  }
  return entries;
}

std::vector<pid_t> ListProcesses() {
  std::vector<pid_t> pids;
  for (const stdfs::path& entry : EntriesOf("/proc")) {
    const std::string name = entry.filename();
    if (pid_t pid = 0;
        std::from_chars(name.data(), name.data() + name.size(), pid).ec == std::errc()) {
      pids.push_back(pid);
    }
  }
  return pids;
}

// Collects what processes hold on some devices.
class UseList {
 public:
  explicit UseList(std::set<dev_t> devices) : devices_(std::move(devices)) {}

  void AddFilesOf(pid_t pid) {
    const stdfs::path process = DirectoryOf(pid);
    AddLink(pid, kWorkingDirectory, process / "cwd");
    AddLink(pid, "root directory ", process / "root");
    AddLink(pid, "program ", process / "exe");
    for (const stdfs::path& descriptor : EntriesOf(process / "fd")) {
      AddLink(pid, "file ", descriptor);
    }
    AddMappings(pid);
  }

  void AddMountsOf(pid_t pid) {
    for (const MountEntry& mount : ReadMountsOf(pid)) {
      if (devices_.contains(mount.device())) {
        AddLink(pid, "bind mount of ", (DirectoryOf(pid) / "root") += mount.mountpoint);
      }
    }
  }

  const std::vector<Use>& uses() const { return uses_; }

 private:
  void AddLink(pid_t pid, std::string_view kind, const stdfs::path& link) {
    struct statx attr{};
    if (statx(AT_FDCWD, link.c_str(), AT_STATX_DONT_SYNC | AT_NO_AUTOMOUNT, STATX_INO, &attr) ==
            0 &&
        devices_.contains(makedev(attr.stx_dev_major, attr.stx_dev_minor))) {
      uses_.push_back({pid, kind, attr.stx_ino, TargetOf(link)});
    }
  }

  void AddMappings(pid_t pid) {
    std::ifstream maps(DirectoryOf(pid) / "maps");
    for (std::string line; std::getline(maps, line);) {
      std::istringstream fields(line);
      std::string skipped;
      std::string path;
      unsigned high = 0;
      unsigned low = 0;
      char colon = 0;
      ino_t inode = 0;
      fields >> skipped >> skipped >> skipped >> std::hex >> high >> colon >> low >> std::dec >>
          inode >> std::ws;
      if (std::getline(fields, path) && devices_.contains(makedev(high, low))) {
        uses_.push_back({pid, "mapped file ", inode, path});
      }
    }
  }

  const std::set<dev_t> devices_;
  std::vector<Use> uses_;
};

std::string RelativeTo(const std::string& top, const std::string& path) {
  if (!IsWithin(path, top)) {
    return path;
  }
  return path.size() > top.size() ? path.substr(top.size() + 1) : ".";
}

// Returns the first use of each process.
std::vector<Holder> HoldersOf(const std::vector<Use>& uses, const std::string& top) {
  std::vector<Holder> holders;
  for (const Use& use : uses) {
    if (holders.empty() || holders.back().pid != use.pid) {
      std::string command;
      std::getline(std::ifstream(DirectoryOf(use.pid) / "comm"), command);
      holders.push_back({use.pid, command, std::string(use.kind) + RelativeTo(top, use.path),
                         use.kind == kWorkingDirectory});
    }
  }
  return holders;
}

}  // namespace

std::vector<Holder> FindHolders(const std::string& path) {
  struct stat attr{};
  const auto mount = MountOf(ReadMounts(), path);
  if (lstat(path.c_str(), &attr) != 0) {
    return {};
  }
  // On btrfs, mappings and mounts show another device than stat(2).
  UseList list({attr.st_dev, mount.has_value() ? mount->device() : attr.st_dev});
  std::set<std::string> namespaces;
  for (const pid_t pid : ListProcesses()) {
    list.AddFilesOf(pid);
    if (namespaces.insert(TargetOf(DirectoryOf(pid) / "ns/mnt")).second) {
      list.AddMountsOf(pid);
    }
  }
  std::map<ino_t, std::string> paths;
  for (const Use& use : list.uses()) {
    paths[use.inode];
  }
  const auto note = [&](const std::string& entry) {
    if (lstat(entry.c_str(), &attr) == 0 && paths.contains(attr.st_ino)) {
      paths[attr.st_ino] = entry;
    }
  };
  note(path);
  std::error_code error;
  for (stdfs::recursive_directory_iterator
           entry(path, stdfs::directory_options::skip_permission_denied, error),
       end;
       !error && entry != end; entry.increment(error)) {
    note(entry->path());
  }
  std::vector<Use> uses;
  for (Use use : list.uses()) {
    if (use.path = paths[use.inode]; !use.path.empty()) {
      uses.push_back(use);
    }
  }
  return HoldersOf(uses, path);
}

std::vector<Holder> FindHolders(const MountEntry& mount, Namespaces searched) {
  UseList list({mount.device()});
  std::map<std::string, bool> is_searched{{TargetOf("/proc/self/ns/mnt"), false}};
  for (const pid_t pid : ListProcesses()) {
    const auto [known, is_new] = is_searched.try_emplace(TargetOf(DirectoryOf(pid) / "ns/mnt"));
    if (is_new) {
      known->second = std::ranges::contains(ReadMountsOf(pid), mount.device(), &MountEntry::device);
    }
    if (searched == Namespaces::kAll || known->second) {
      list.AddFilesOf(pid);
    }
  }
  return HoldersOf(list.uses(), mount.mountpoint);
}

}  // namespace kvfs::tools
