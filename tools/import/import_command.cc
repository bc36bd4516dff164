#include "tools/import/import_command.h"

#include <unistd.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <filesystem>
#include <fstream>

#include "fs/local/local_numbers.h"
#include "fs/subtrees/trash.h"
#include "fs/subtrees/trash_hour.h"
#include "kvcore/base/plural.h"
#include "tools/admin/connect/ask.h"
#include "tools/admin/connect/locate.h"
#include "tools/admin/render/print.h"
#include "tools/common/cli/size.h"
#include "tools/common/cli/terminal.h"
#include "tools/common/os/interrupts.h"
#include "tools/common/os/mounts.h"
#include "tools/common/os/paths.h"
#include "tools/import/home_survey.h"
#include "tools/import/tree_import.h"

namespace kvfs::tools {
namespace {

namespace stdfs = std::filesystem;
using std::chrono::steady_clock;

constexpr std::chrono::milliseconds kProgressInterval{100};

// Returns "/a/b" if `path` lies below `directory`, and else an empty string.
std::string PathBelow(const std::string& directory, const std::string& path) {
  const std::string prefix = directory == "/" ? directory : directory + "/";
  return path.starts_with(prefix) ? path.substr(prefix.size() - 1) : "";
}

std::string MachineId(const std::string& data_directory) {
  std::string machine;
  std::getline(std::ifstream("/etc/machine-id"), machine);
  std::array<char, 256> host{};
  gethostname(host.data(), host.size() - 1);
  return std::to_string(std::hash<std::string>()(machine + host.data() + data_directory));
}

Result<std::string> StoreOfDestination(const std::string& destination) {
  std::error_code error;
  return StoreOfFile(stdfs::exists(destination, error)
                         ? destination
                         : stdfs::path(destination).parent_path().string());
}

// Adds the directory `name`, or only kvfs's entries in it if the user has some there too.
void AddOwnEntries(const std::string& mountpoint, std::string_view name,
                   const std::function<bool(std::string_view)>& is_own,
                   std::set<std::string>* paths) {
  const std::string directory = "/" + std::string(name);
  bool has_others = false;
  std::error_code error;
  for (stdfs::directory_iterator entry(mountpoint + directory, error), end; !error && entry != end;
       entry.increment(error)) {
    if (const stdfs::path found = entry->path().filename(); is_own(found.native())) {
      paths->insert(directory / found);
    } else {
      has_others = true;
    }
  }
  if (!has_others && error != std::errc::not_a_directory) {
    paths->insert(directory);
  }
}

// The list of conflicts is shared, so it must not name such a copy.
std::string LocalConflictName(const stdfs::path& holder) {
  constexpr size_t kMaxStemBytes = 200;
  const std::string stem = holder.filename().string().substr(0, kMaxStemBytes) + ".conflict-local-";
  for (int number = 1;; ++number) {
    std::string name = stem + std::to_string(number);
    if (struct stat attr{}; lstat((holder.parent_path() / name).c_str(), &attr) != 0) {
      return name;
    }
  }
}

// The mount would obey a list only once it has been copied, which may be after its files.
Status ObeyListsOfSource(const std::string& data, ImportJob* job) {
  const Result<bool> is_local_first = IsLocalFirst(data);  // only the mount's owner may ask
  if (is_local_first.ok() && !*is_local_first) {
    return Status::Ok();
  }
  const bool is_root = job->destination == MountPointOf(job->destination);
  KVFS_ASSIGN_OR_RETURN(const FolderLists lists, ReadFolderLists(job->source, is_root));
  if (!lists.is_empty()) {
    for (const HomeSurvey::Item& item : SurveyHome(job->source, lists.rules).items) {
      job->home.insert(item.paths.begin(), item.paths.end());
    }
  }
  return Status::Ok();
}

void PrintTotals(const ImportFlags& flags, const ImportJob& job, const ImportTotals& totals) {
  std::vector<std::string> conflicts;
  conflicts.reserve(totals.conflicts.size());
  for (const std::string& path : totals.conflicts) {
    conflicts.push_back(job.destination + path);
  }
  if (totals.incomplete > 0) {
    PrintError("kvfs import", "no permission to keep the owner or all attributes of " +
                                  Plural(totals.incomplete, "file") + "; only root can");
  }
  if (flags.json) {
    PrintJson({{"dry_run", flags.dry_run},
               {"copied", totals.copied},
               {"bytes", totals.bytes},
               {"unchanged", totals.unchanged},
               {"failed", totals.failed},
               {"conflicts", conflicts}});
    return;
  }
  for (const std::string& path : conflicts) {
    PrintLine("differs: " + path);
  }
  PrintLine((flags.dry_run ? "would import " : "imported ") + Plural(totals.copied, "file") + " (" +
            FormatSize(totals.bytes) + "); " + std::to_string(totals.unchanged) + " already there" +
            (totals.failed == 0 ? "" : "; " + std::to_string(totals.failed) + " left out"));
  if (!conflicts.empty() && !flags.dry_run) {
    PrintLine("kept both versions of " + Plural(conflicts.size(), "file") +
              "; see `kvfs conflicts`");
  }
}

}  // namespace

bool IsMachineLocal(const std::string& path) {
  struct stat attr{};
  return lstat(path.c_str(), &attr) == 0 && fs::IsLocalIno(attr.st_ino);
}

std::set<std::string> EntriesOfKvfs(const std::string& mountpoint) {
  ops::AdminRequest request;
  request.mutable_snapshots();
  const Result<std::string> data = StoreOfFile(mountpoint);
  const auto listed = data.ok() ? Ask(*data, request) : data.status();
  const auto is_snapshot = [&listed](std::string_view name) {
    // Only the owner of the mount may ask, and nobody else may read them.
    return !listed.ok() || std::ranges::any_of(listed->snapshots().snapshots(), [name](auto& one) {
      return one.name() == name && one.is_whole();
    });
  };
  std::set<std::string> paths;
  AddOwnEntries(mountpoint, fs::kTrashName, fs::IsTrashHour, &paths);
  AddOwnEntries(mountpoint, fs::kSnapshotsName, is_snapshot, &paths);
  return paths;
}

Result<ImportJob> PlanImportInto(const std::string& destination) {
  ImportJob job{.destination = destination};
  KVFS_ASSIGN_OR_RETURN(const std::string data, StoreOfDestination(destination));
  job.machine_id = MachineId(data);
  const std::string inside = destination.substr(MountPointOf(destination).size());
  job.record_conflict = [data, destination, inside](
                            const std::string& path,
                            const std::string& rival) -> Result<std::string> {
    const stdfs::path holder = destination + path;
    if (IsMachineLocal(holder.parent_path() / rival)) {
      return LocalConflictName(holder);
    }
    ops::AdminRequest request;
    request.mutable_conflicts()->set_path(inside + path);
    request.mutable_conflicts()->set_rival(rival);
    KVFS_ASSIGN_OR_RETURN(const auto response, Ask(data, request));
    return response.conflicts().rival_name();
  };
  return job;
}

Result<ImportJob> PlanImport(const ImportFlags& flags) {
  KVFS_ASSIGN_OR_RETURN(const std::string source, ResolvedPath(flags.source));
  KVFS_ASSIGN_OR_RETURN(const std::string destination, ResolvedPath(flags.destination));
  std::error_code error;
  if (!stdfs::is_directory(source, error)) {
    return error
               ? ErrnoStatus("cannot read " + flags.source, error.value())
               : Status::InvalidArgument(flags.source + " is not a directory; copy it with cp -a");
  }
  if (stdfs::exists(destination, error) && !stdfs::is_directory(destination, error)) {
    return Status::InvalidArgument(flags.destination + " is not a directory");
  }
  KVFS_ASSIGN_OR_RETURN(const std::string data, StoreOfDestination(destination));
  const std::string mountpoint = MountPointOf(destination);
  const bool holds_mount = !PathBelow(source, mountpoint).empty();
  if (source == destination || !PathBelow(destination, source).empty() ||
      (!holds_mount && !PathBelow(source, destination).empty())) {
    return Status::InvalidArgument(flags.source + " and " + flags.destination +
                                   " overlap; choose a destination outside the source");
  }
  KVFS_ASSIGN_OR_RETURN(ImportJob job, PlanImportInto(destination));
  job.source = source;
  job.is_dry_run = flags.dry_run;
  job.report_failure = [source](const std::string& path, const std::string& cause) {
    PrintError("kvfs import", source + path + ": " + cause);
  };
  // As in `kvfs import ~ ~/kvfs`.
  job.excluded = {PathBelow(source, mountpoint), PathBelow(source, data)};
  if (const auto mount = MountAt(ReadMounts(), source); mount && mount->is_kvfs()) {
    job.excluded.merge(EntriesOfKvfs(source));
  }
  return job;
}

Status ImportWithProgress(ImportJob job, const std::string& label, uint64_t expected_bytes,
                          ImportTotals* totals) {
  const Interrupts interrupts;
  ProgressLine line;
  const auto began = steady_clock::now();
  auto shown = began;
  job.progress = [&](const ImportTotals& so_far, uint64_t bytes_read) {
    if (const auto now = steady_clock::now(); now - shown >= kProgressInterval) {
      shown = now;
      const std::chrono::duration<double> took = now - began;
      line.Show(label + Plural(so_far.copied + so_far.unchanged, "file") + ", " +
                FormatSize(bytes_read) + ", " +
                ProgressText(std::min(bytes_read, expected_bytes), expected_bytes, bytes_read,
                             took.count()));
    }
    return !interrupts.Came();
  };
  Status status = ImportTree(job, totals);
  line.Clear();
  return status;
}

Result<int> ImportCommand(const ImportFlags& flags) {
  KVFS_ASSIGN_OR_RETURN(ImportJob job, PlanImport(flags));
  KVFS_ASSIGN_OR_RETURN(const std::string data, StoreOfDestination(job.destination));
  KVFS_RETURN_IF_ERROR(ObeyListsOfSource(data, &job));
  ImportTotals totals;
  const Status status = ImportWithProgress(job, "", 0, &totals);
  if (status.ok() || totals.copied > 0) {
    PrintTotals(flags, job, totals);
  }
  KVFS_RETURN_IF_ERROR(status);
  return totals.failed == 0 ? kExitOk : kExitProblems;
}

}  // namespace kvfs::tools
