#include "tools/mount/folder/strays.h"

#include <algorithm>
#include <filesystem>

#include "kvcore/base/plural.h"
#include "tools/common/cli/terminal.h"
#include "tools/common/os/holders.h"
#include "tools/common/os/paths.h"
#include "tools/import/import_command.h"
#include "tools/mount/folder/folder_swap.h"
#include "tools/mount_daemon/options/store_places.h"

namespace kvfs::tools {

Result<std::optional<Strays>> Strays::Find(const MountPlaces& places) {
  const std::string& folder = places.mountpoint;
  if (!IsMarkedFor(folder, places.data_directory)) {
    return std::optional<Strays>();
  }
  BareFolder bare(folder);
  KVFS_ASSIGN_OR_RETURN(std::vector<std::string> names, bare.Strays());
  if (names.empty()) {
    return std::optional<Strays>();
  }
  std::ranges::sort(names);
  for (const MountEntry& mount : ReadMounts()) {
    if (mount.mountpoint != folder && IsWithin(mount.mountpoint, folder)) {
      return Status::Busy("another filesystem is mounted at " + mount.mountpoint);
    }
  }
  {
    const BareFolder::Entry entry(bare);
    // The import reports what cannot be read.
    if (Status checked = CheckHoldsNothingOfKvfs(folder);
        checked.code() == Code::kInvalidArgument) {
      return checked;
    }
    for (const Holder& holder : FindHolders(folder)) {
      if (holder.pid != getpid() && !holder.is_working_directory) {
        return Status::Busy(holder.command + " (pid " + std::to_string(holder.pid) +
                            ") is using the " + holder.what);
      }
    }
  }
  return std::optional(Strays(folder, std::move(bare), std::move(names)));
}

Status Strays::BringIn() const {
  const BareFolder::Entry entry(bare_);
  KVFS_ASSIGN_OR_RETURN(ImportJob job, PlanImportInto(folder_));
  job.source = bare_.Handle() + "/.";
  std::error_code error;
  for (std::filesystem::directory_iterator found(job.source, error), end; !error && found != end;
       found.increment(error)) {
    if (const std::string name = found->path().filename();
        !std::ranges::binary_search(names_, name)) {
      job.excluded.insert("/" + name);
    }
  }
  job.takes_top_attributes = false;
  std::set<std::string> failed;
  job.report_failure = [&](const std::string& path, const std::string& cause) {
    PrintError("kvfs mount", folder_ + path + ": " + cause);
    failed.insert(path.substr(1, path.find('/', 1) - 1));
  };
  ImportTotals totals;
  KVFS_RETURN_IF_ERROR(ImportWithProgress(job, "bringing in: ", 0, &totals));
  for (const std::string& name : names_) {
    if (!failed.contains(name)) {
      // The user cannot empty a directory of root's, but can rename it.
      const std::string done = UnusedPath(job.source + "/" + kMarkName + ".imported");
      KVFS_RETURN_IF_ERROR(MoveFolder(job.source + "/" + name, done));
      std::filesystem::remove_all(done, error);
    }
  }
  PrintError("kvfs mount", "brought in " + Plural(totals.copied, "file") + " from the time when " +
                               folder_ + " was not mounted" +
                               (totals.conflicts.empty() ? "" : "; see `kvfs conflicts`"));
  return failed.empty()
             ? Status::Ok()
             : Status::IoError(Plural(totals.failed, "entry", "entries") + " could not be copied");
}

}  // namespace kvfs::tools
